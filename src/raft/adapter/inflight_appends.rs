//! The unanswered appends of one replication stream.
//!
//! openraft 0.10.0-alpha.37 finds the time at which it sent an append by the append's last log position.
//! An append without entries, sent to report a newer commit, has the same last position as the append
//! before it. openraft therefore takes the reply to the older append for a reply to the newer one as
//! well, and extends the leader's lease by the newer one's time. A leader that was paused between the two
//! could then believe it still had a quorum, and serve stale reads.
//!
//! The stream leaves such a reply out. The reply to the newer append confirms the same and more.
//!
//! Tested by the script `stale-read-after-pause`.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::runtime::lock;

/// Last log positions of the unanswered appends, oldest first. Clones share one queue.
#[derive(Clone, Debug)]
pub struct InflightAppends<Position>(Arc<Mutex<VecDeque<Position>>>);

impl<Position: PartialOrd> InflightAppends<Position> {
    pub fn new() -> Self {
        InflightAppends(Arc::default())
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Position>> {
        lock(&self.0)
    }

    /// Notes that an append was sent whose last position is `last`.
    pub fn sent(&self, last: Position) {
        self.lock().push_back(last);
    }

    /// Notes the reply to the oldest append: the follower's log matches up to `matched`. Returns whether
    /// openraft would take the reply for one to the next append as well.
    pub fn replied(&self, matched: Option<&Position>) -> bool {
        let mut inflight = self.lock();
        inflight.pop_front();
        matched.is_some_and(|matched| inflight.front().is_some_and(|next| next <= matched))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_left_out_if_it_covers_the_next_append() {
        let inflight = InflightAppends::new();
        [5, 5, 7, 7].into_iter().for_each(|last| inflight.sent(last));
        // The second append has no entries, so the first reply covers it.
        assert!(inflight.replied(Some(&5)));
        assert!(!inflight.replied(Some(&5)));
        assert!(inflight.replied(Some(&7)));
        assert!(!inflight.replied(Some(&7)));
    }

    #[test]
    fn a_failure_covers_no_other_append() {
        let inflight = InflightAppends::new();
        [8, 8].into_iter().for_each(|last| inflight.sent(last));
        assert!(!inflight.replied(None));
        assert!(!inflight.replied(Some(&8)));
        assert!(!inflight.replied(Some(&8)));
    }
}
