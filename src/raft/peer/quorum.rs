//! Whether this member is in contact with a quorum.
//!
//! openraft never demotes a leader that has lost its quorum. Its heartbeats would make the members that it still reaches
//! report a leader and refuse to vote for another. So such a leader sends pings instead, until a quorum answers.
//! openraft's own `quorum_loss_probe_interval` resumes heartbeats periodically, which would keep watches open.
//!
//! Tested by the scripts `leader-without-replies` and `follower-in-minority`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Objection, Peers, Standing};
use crate::runtime::{Instant, Runtime, lock};
use crate::store::codec::peer::Purpose;

/// The voters, and when each member last acknowledged an append.
#[derive(Default)]
pub(super) struct Quorum {
    /// A quorum is a majority of each set. A joint membership has two.
    voters: Vec<BTreeSet<u64>>,
    acknowledged: BTreeMap<u64, Instant>,
}

impl<R: Runtime> Peers<R> {
    /// Notes the voters of a new membership.
    pub fn set_voters(&self, voters: &[BTreeSet<u64>]) {
        let mut quorum = lock(&self.quorum);
        quorum.acknowledged.retain(|id, _| voters.iter().any(|set| set.contains(id)));
        quorum.voters = voters.to_vec();
    }

    /// Notes that `member` has acknowledged all log entries below `index` to this member, its leader.
    pub fn acknowledged(&self, member: u64, index: u64) {
        self.roster.acknowledged(member, index);
        lock(&self.quorum).acknowledged.insert(member, R::now());
    }

    /// Waits until the other members have refused this one for good.
    pub async fn must_end(&self) -> Objection {
        let mut objections = self.roster.objections.subscribe();
        loop {
            let current = objections.borrow_and_update().clone();
            let voters = lock(&self.quorum).voters.iter().flatten().copied().collect();
            let is_accepting = |id: &u64| !current.contains_key(id) && self.connected_since(*id).is_some();
            let accepting =
                self.others().into_iter().filter(is_accepting).chain([self.local.member_id]).collect();
            let standing =
                Standing { voters, accepting, objections: current, is_blank: self.roster.is_blank() };
            if let Some(objection) = standing.verdict() {
                return objection;
            }
            sometimes!("a member goes on although another refuses it", !standing.objections.is_empty());
            // Each probe repeats an objection. Waiting cannot fail: the roster holds the sender.
            let _ = objections.changed().await;
        }
    }

    /// Whether a quorum has acknowledged an append within `limit`, or answers all control messages in that time. A
    /// member whose disk hangs answers pings, but does not count: it still owes the reply to a heartbeat.
    pub fn reaches_quorum(&self, limit: Duration) -> bool {
        let (quorum, links, now) = (lock(&self.quorum), lock(&self.links), R::now());
        let is_reached = |id: u64| {
            id == self.local.member_id
                || quorum.acknowledged.get(&id).is_some_and(|at| now - *at < limit)
                || links.get(&(id, Purpose::Control)).is_some_and(|(_, link)| link.is_responsive(now, limit))
        };
        quorum.voters.iter().all(|set| 2 * set.iter().filter(|id| is_reached(**id)).count() > set.len())
    }
}
