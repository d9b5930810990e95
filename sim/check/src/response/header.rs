//! `cluster:response-header`: a header names the cluster and the member that was asked, with a revision and
//! a term that are not older than those of the member when the request was sent (etcd:M4, etcd:M5).
//!
//! `kv:monotonic-session`: a member never shows a client an older revision than in an earlier response,
//! even if it has restarted in between.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::Observation;
use etched_proto::etcdserverpb::ResponseHeader;

use crate::violation::{Checked, violation};

/// The meaning of the revision in a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeaderRevision {
    /// The member's revision when it served the request.
    Current,
    /// Another one, which the check of the response judges: of a lock, or of a repeated write.
    Other,
    /// 0, in the Cluster service.
    Zero,
}

/// A member as its observations show it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MemberState {
    /// The member's id in the etcd API.
    id: u64,
    starts: u64,
    /// The term at the last start.
    first_term: u64,
    pub term: u64,
    /// The newest revision that readers see, since the last start.
    revision: i64,
    /// Number of applied entries.
    pub applied: u64,
    /// Number of applied entries that readers see.
    published: u64,
}

/// The member to which a client sends a request, with its state at that time.
#[derive(Clone, Copy, Debug)]
pub struct Recipient {
    client: u64,
    node: u32,
    /// `None` if the member has not started yet or takes no part in the cluster.
    member: Option<MemberState>,
    /// The newest revision that the member has shown to this client.
    shown: i64,
}

impl Recipient {
    /// Whether the recipient has started and belongs to the cluster.
    pub fn is_member(&self) -> bool {
        self.member.is_some()
    }
}

/// The checker; see the head of this file.
#[derive(Debug, Default)]
pub struct Headers {
    /// That of the first response.
    pub(crate) cluster_id: Option<u64>,
    /// By node.
    members: BTreeMap<u32, MemberState>,
    /// All member ids that each node has had.
    ids: BTreeSet<(u32, u64)>,
    /// The leader's id by term.
    leaders: BTreeMap<u64, u64>,
    /// Number of committed entries.
    committed: u64,
    /// By client and node: the member's id, and the newest revision in one of its responses.
    shown: BTreeMap<(u64, u32), (u64, i64)>,
}

impl Headers {
    pub fn observe(&mut self, node: u32, observation: &Observation) {
        let member = self.members.entry(node).or_default();
        match observation {
            Observation::Recovered { member: id, vote, .. } => {
                self.ids.insert((node, *id));
                let (starts, term) = (member.starts + 1, vote.map_or(0, |vote| vote.term));
                *member = MemberState { id: *id, starts, first_term: term, term, ..MemberState::default() };
            }
            Observation::RoleChanged { term, leader, .. } => {
                member.term = member.term.max(*term);
                self.leaders.extend(leader.map(|leader| (*term, leader)));
            }
            // The task that reports roles may be stalled.
            Observation::VoteSaved(vote) if vote.committed => {
                self.leaders.extend(vote.voted_for.map(|id| (vote.term, id)))
            }
            Observation::Committed(position) => self.committed = self.committed.max(position.index + 1),
            Observation::Applied { position, .. } | Observation::SnapshotInstalled { position, .. } => {
                member.applied = position.index + 1;
            }
            Observation::Published { revision } => {
                (member.revision, member.published) = (*revision, member.applied);
            }
            _ => {}
        }
    }

    /// The names of the members by their ids.
    pub fn member_ids(&self) -> impl Iterator<Item = (u32, u64)> {
        self.members.iter().map(|(node, member)| (*node, member.id)).filter(|(_, id)| *id != 0)
    }

    /// Number of entries that are committed.
    pub(super) fn committed(&self) -> u64 {
        self.committed
    }

    /// The id of the leader of `term`.
    pub(super) fn leader_of(&self, term: u64) -> Option<u64> {
        self.leaders.get(&term).copied()
    }

    /// Client number `client` is about to send a request to `node`.
    pub fn recipient(&self, client: u64, node: u32) -> Recipient {
        let member = self.members.get(&node).copied().filter(|member| member.id != 0);
        let shown =
            self.shown.get(&(client, node)).filter(|(id, _)| Some(*id) == member.map(|member| member.id));
        Recipient { client, node, member, shown: shown.map_or(0, |(_, revision)| *revision) }
    }

    /// The recipient with what holds for the process that responded. If the member has restarted since the
    /// request, that is the old or the new process, which began with the term alone.
    pub fn process_of(&self, recipient: &Recipient) -> Recipient {
        let now = self.members.get(&recipient.node).copied().unwrap_or_default();
        match recipient.member {
            Some(before) if before.starts != now.starts => {
                let term = before.term.min(now.first_term);
                let member = MemberState { id: now.id, starts: now.starts, term, ..MemberState::default() };
                Recipient { member: Some(member), shown: 0, ..*recipient }
            }
            _ => *recipient,
        }
    }

    /// `recipient` responded with `header`. `newest` is the newest committed revision.
    pub fn received(
        &mut self,
        recipient: &Recipient,
        header: Option<&ResponseHeader>,
        kind: HeaderRevision,
        newest: i64,
    ) -> Checked {
        let sent_to = recipient;
        let recipient = &self.process_of(sent_to);
        let Recipient { node, .. } = *recipient;
        let Some(member) = recipient.member else { return Ok(()) };
        let Some(header) = header else {
            violation!("cluster:response-header", "a response of n{node} has no header");
        };
        let cluster_id = *self.cluster_id.get_or_insert(header.cluster_id);
        // A member that was replaced meanwhile has a new id.
        if header.member_id != member.id && !self.ids.contains(&(node, header.member_id)) {
            violation!(
                "cluster:response-header",
                "a response of n{node} has the member id of {:x}",
                header.member_id
            );
        }
        if header.cluster_id != cluster_id || cluster_id == 0 {
            violation!(
                "cluster:response-header",
                "a response of n{node} has the cluster id {:x}, not {cluster_id:x}",
                header.cluster_id
            );
        }
        if header.raft_term < member.term {
            violation!(
                "cluster:response-header",
                "a response of n{node} has term {}, but n{node} was in term {} before the request",
                header.raft_term,
                member.term
            );
        }
        match kind {
            HeaderRevision::Current => {
                check_revision(recipient, member.revision, header.revision, newest)?;
                self.remember(sent_to, header.revision);
            }
            HeaderRevision::Zero if header.revision != 0 => violation!(
                "cluster:response-header",
                "a response of n{node} has revision {} where etcd has none",
                header.revision
            ),
            HeaderRevision::Zero | HeaderRevision::Other => {}
        }
        Ok(())
    }

    /// Remembers the revision that a member showed, unless the member has been replaced since.
    fn remember(&mut self, sent_to: &Recipient, revision: i64) {
        let id = sent_to.member.map(|member| member.id);
        if self.members.get(&sent_to.node).map(|now| now.id) != id {
            return;
        }
        let shown = self.shown.entry((sent_to.client, sent_to.node)).or_default();
        *shown = (id.unwrap_or(0), if Some(shown.0) == id { shown.1.max(revision) } else { revision });
    }
}

fn check_revision(recipient: &Recipient, published: i64, revision: i64, newest: i64) -> Checked {
    let Recipient { client, node, shown, .. } = *recipient;
    if revision < shown {
        violation!(
            "kv:monotonic-session",
            "n{node} responded to c{client} with revision {revision}, but with {shown} before"
        );
    }
    if revision < published || revision > newest {
        violation!(
            "cluster:response-header",
            "a response of n{node} has revision {revision}; n{node} showed {published} before the request, and \
             {newest} is the newest committed"
        );
    }
    Ok(())
}

impl Recipient {
    /// The member's node.
    pub fn node(&self) -> u32 {
        self.node
    }

    pub(super) fn member(&self) -> Option<MemberState> {
        self.member
    }

    /// The newest revision that the member had shown before the request.
    pub fn revision(&self) -> i64 {
        self.shown.max(self.member.map_or(0, |member| member.revision))
    }

    /// Number of log entries whose effects the response reflects at least.
    pub fn published_entries(&self) -> u64 {
        self.member.map_or(0, |member| member.published)
    }

    /// The next response on the same stream has no older revision than `header`.
    pub fn advance(&mut self, header: Option<&ResponseHeader>) {
        self.shown = self.shown.max(header.map_or(0, |header| header.revision));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use HeaderRevision::{Current, Other, Zero};

    fn headers() -> Headers {
        let mut headers = Headers::default();
        start(&mut headers);
        headers.observe(
            1,
            &Observation::RoleChanged { term: 3, role: etched::runtime::Role::Follower, leader: None },
        );
        headers.observe(1, &Observation::Published { revision: 7 });
        headers
    }

    fn start(headers: &mut Headers) {
        let (applied, last_log, vote) = (None, None, None);
        headers.observe(
            1,
            &Observation::Recovered { member: 0xa1, incarnation: 1, applied, digest: 0, last_log, vote },
        );
    }

    fn header(revision: i64) -> ResponseHeader {
        ResponseHeader { cluster_id: 5, member_id: 0xa1, revision, raft_term: 3 }
    }

    #[test]
    fn each_field_of_a_header_is_checked() {
        let mut headers = headers();
        let recipient = headers.recipient(4, 1);
        let mut result = |header: Option<ResponseHeader>, kind| {
            headers.received(&recipient, header.as_ref(), kind, 9).err().map(|violation| violation.checker)
        };
        let broken = Some("cluster:response-header");
        assert_eq!(result(Some(header(7)), Current), None);
        assert_eq!(result(None, Current), broken);
        assert_eq!(result(Some(ResponseHeader { member_id: 0xa2, ..header(7) }), Current), broken);
        assert_eq!(result(Some(ResponseHeader { cluster_id: 6, ..header(7) }), Current), broken);
        assert_eq!(result(Some(ResponseHeader { raft_term: 2, ..header(7) }), Other), broken);
        assert_eq!(result(Some(header(6)), Current), broken, "older than what the member had published");
        assert_eq!(result(Some(header(10)), Current), broken, "not committed");
        assert_eq!((result(Some(header(6)), Other), result(Some(header(0)), Zero)), (None, None));
        assert_eq!(result(Some(header(6)), Zero), broken);
    }

    #[test]
    fn a_session_never_goes_back() {
        let mut headers = headers();
        let before = headers.recipient(4, 1);
        headers.received(&before, Some(&header(9)), Current, 9).expect("right");
        let later = headers.recipient(4, 1);
        let violation = headers.received(&later, Some(&header(8)), Current, 9).expect_err("older");
        assert_eq!(violation.checker, "kv:monotonic-session");
        let other_client = headers.recipient(5, 1);
        assert_eq!(headers.received(&other_client, Some(&header(8)), Current, 9), Ok(()));
        start(&mut headers);
        let restarted = headers.recipient(4, 1);
        let violation = headers.received(&restarted, Some(&header(8)), Current, 9).expect_err("older");
        assert_eq!(violation.checker, "kv:monotonic-session");
    }
}
