//! Whether this member is in contact with a quorum.
//!
//! openraft never demotes a leader that has lost its quorum. Its heartbeats would make the members that it still reaches
//! report a leader and refuse to vote for another. So such a leader sends pings instead, until a quorum answers.
//! openraft's own `quorum_loss_probe_interval` resumes heartbeats periodically, which would keep watches open.
//!
//! Tested by the scripts `leader-without-replies` and `follower-in-minority`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Peers;
use crate::codec::peer::Purpose;
use crate::runtime::{Instant, Runtime, lock};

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
