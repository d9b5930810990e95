//! `election:current-leader`: the response has the leader of a revision that is not older than any
//! operation completed before the query. "No leader" is right if there was none at some time since then.

use etched_proto::mvccpb::KeyValue;

use super::leader_at;
use crate::history::History;
use crate::operation::Point;
use crate::violation::{Checked, violation};

/// A query for the leader of an election.
#[derive(Clone, Debug)]
pub struct LeaderQuery {
    name: Vec<u8>,
    /// The latest point of the operations completed before the query.
    completed: Point,
}

impl LeaderQuery {
    /// A query that is sent now.
    pub fn new(history: &History, name: &[u8]) -> Self {
        LeaderQuery { name: name.to_vec(), completed: history.completed_point() }
    }
}

pub(super) fn check(history: &History, query: &LeaderQuery, response: Option<(&KeyValue, i64)>) -> Checked {
    let model = history.model();
    let LeaderQuery { name, completed } = query;
    let Some((kv, revision)) = response else {
        let first = completed.revision();
        let is_vacant = |revision| leader_at(model, name, revision).is_none();
        let mut later = model.changes(first + 1, model.revision());
        if is_vacant(first) || later.any(|(revision, _)| is_vacant(revision)) {
            return Ok(());
        }
        violation!("election:current-leader", "the response names no leader of {}", name.escape_ascii());
    };
    if Point::of_read(revision) < *completed || revision > model.revision() {
        violation!(
            "election:current-leader",
            "the leader of {} is that of revision {revision}, but revision {} had completed before the query",
            name.escape_ascii(),
            completed.revision()
        );
    }
    let leader = leader_at(model, name, revision);
    if leader.as_ref() != Some(kv) {
        violation!(
            "election:current-leader",
            "the response names {kv:?} leader at revision {revision}; it is {leader:?}"
        );
    }
    Ok(())
}
