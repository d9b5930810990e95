//! Compares the answers of members with what a step expects.

use std::collections::BTreeMap;

use etched_testkit::Response;
use sim_check::Outcome;
use sim_workloads::scenario::script::{Branch, ExpectedFields, ExpectedLeader, ExpectedOutcome};
use sim_world::NodeId;

use super::question::Answer;

/// A term and its leader.
pub(super) type Reign = (u64, NodeId);

/// One test of an expectation.
pub(super) struct Attempt {
    pub is_met: bool,
    /// What happened.
    pub text: String,
}

impl Attempt {
    pub fn of_request(expected: &ExpectedOutcome, call: &str, answer: &Answer) -> Attempt {
        let mut text = format!("{call}: {answer}");
        let is_met = match (expected, answer) {
            (ExpectedOutcome::Response(fields), Answer::Ended(Outcome::Response(response))) => {
                if let (Some(_), Response::Range(range)) = (fields.lease, response) {
                    text.extend(range.kvs.iter().take(3).map(|kv| format!(", lease {}", kv.lease)));
                }
                has_fields(response, fields)
            }
            (ExpectedOutcome::Error(part), Answer::Ended(Outcome::Failure(failure))) => {
                text += &format!(" ({:?})", failure.code);
                failure.to_string().contains(part)
            }
            (ExpectedOutcome::Response(_), Answer::Renewed { .. }) => true,
            (_, Answer::Renewed { .. } | Answer::Ended(Outcome::Response(_))) => false,
            _ => *expected == ExpectedOutcome::Failure,
        };
        Attempt { is_met, text }
    }
}

fn has_fields(response: &Response, fields: &ExpectedFields) -> bool {
    let (records, count, branch) = match response {
        Response::Range(range) => (&range.kvs[..], range.count, None),
        Response::DeleteRange(delete) => (&[][..], delete.deleted, None),
        Response::Txn(txn) => (&[][..], 0, Some(if txn.succeeded { Branch::Then } else { Branch::Else })),
        _ => (&[][..], 0, None),
    };
    let has_value = |value: &String| records.iter().all(|kv| kv.value == value.as_bytes());
    let lacks_record = records.is_empty() && (fields.value.is_some() || fields.lease.is_some());
    !lacks_record
        && fields.value.as_ref().is_none_or(has_value)
        && fields.lease.is_none_or(|lease| records.iter().all(|kv| kv.lease == lease))
        && fields.count.is_none_or(|expected| i64::from(expected) == count)
        && fields.revision.is_none_or(|revision| revision == response.revision())
        && fields.branch.is_none_or(|expected| Some(expected) == branch)
}

/// The statuses that have arrived from a cluster of `size` members.
pub(super) struct Poll {
    pub size: u32,
    pub answers: BTreeMap<NodeId, Answer>,
}

impl Poll {
    /// The member that claims to lead and that a majority follows. A deposed leader may claim it too.
    pub fn leader(&self) -> Option<Reign> {
        let views = self.answers.iter().filter_map(|(node, answer)| match answer {
            Answer::Status(view) => Some((*node, *view)),
            _ => None,
        });
        views.clone().filter(|(_, view)| view.leader == view.member).find_map(|(node, own)| {
            let agreeing =
                views.clone().filter(|(_, view)| (view.leader, view.term) == (own.leader, own.term));
            (2 * agreeing.count() > self.size as usize).then_some((own.term, node))
        })
    }

    /// `named` is the member that `expected` names, and `before` the leader before the last fault.
    pub fn judge(&self, expected: &ExpectedLeader, named: Option<NodeId>, before: Option<Reign>) -> Attempt {
        let (leader, node_of) = (self.leader(), |reign: Option<Reign>| reign.map(|(_, node)| node));
        // A member that demands a user says nothing about its leader.
        let is_refusal = |answer: &Answer| match answer {
            Answer::Ended(Outcome::Failure(failure)) => failure.code != tonic::Code::Unavailable,
            _ => false,
        };
        let is_met = match expected {
            ExpectedLeader::None => leader.is_none() && !self.answers.values().any(is_refusal),
            _ if leader.is_none() => false,
            ExpectedLeader::Any => true,
            ExpectedLeader::Same => leader == before,
            ExpectedLeader::New => node_of(leader) != node_of(before),
            ExpectedLeader::Named(_) => node_of(leader) == named,
        };
        let views: Vec<String> = self.answers.iter().map(|(node, it)| format!("{node}: {it}")).collect();
        let mut text = match leader {
            Some((term, node)) => format!("{node} leads in term {term}"),
            None => format!("no member leads a majority ({})", views.join(", ")),
        };
        if matches!(expected, ExpectedLeader::Same | ExpectedLeader::New) && leader != before {
            text += &before.map_or("; none led before the fault".to_owned(), |(term, node)| {
                format!("; {node} led in term {term}")
            });
        }
        Attempt { is_met, text }
    }
}
