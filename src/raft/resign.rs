//! Makes a leader hand over if it cannot serve although a quorum hears it.
//!
//! Its heartbeats would keep the followers from electing another. That happens when their replies take longer than the
//! leader's lease. A leader that gets no replies at all withholds its heartbeats instead (`peer/quorum`).
//!
//! Tested by the scenario `lasting-faults`.

use std::convert::Infallible;
use std::sync::Arc;

use super::RaftMember;
use crate::runtime::{Runtime, select};

/// Periods of half an election timeout without service after which a leader hands over. Counting them leaves out the
/// time for which the process was paused.
const PERIODS: u32 = 4;
/// Further periods while the leader's own backlog may be what delays the replies. It drains, because no writes are
/// accepted, whereas a successor would begin to send it again.
const BACKLOG_PERIODS: u32 = 60;

impl<R: Runtime> RaftMember<R> {
    /// Watches each term in which this member leads. Runs until its task is dropped.
    pub async fn watch_own_terms(self: Arc<Self>) {
        loop {
            let term = self.leadership.elected().await;
            select(self.leadership.deposed(term), self.resign_when_unable()).await;
        }
    }

    async fn resign_when_unable(&self) -> Infallible {
        let (limit, mut periods, mut excused) = (self.leadership.election_timeout, 0, 0);
        loop {
            if self.leadership.serves_within(limit / 2).await {
                (periods, excused) = (0, 0);
                R::sleep(limit / 2).await;
            } else if excused < BACKLOG_PERIODS && self.peers.is_backlogged(limit) {
                (periods, excused) = (0, excused + 1);
            } else if self.peers.reaches_quorum(limit) {
                periods += 1;
                if periods == PERIODS && !mutant!(UnableLeaderStays) {
                    sometimes!("a leader that cannot serve hands over");
                    tracing::warn!(
                        "replies from a quorum arrive too late for this leader to serve, so it transfers its \
                         leadership; check the network, or raise --election-timeout on all members"
                    );
                    self.begin_transfer().await;
                }
            }
        }
    }
}
