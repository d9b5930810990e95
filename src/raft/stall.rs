//! Notices a disk that hangs, or does not return a value. The others commit without this member, so nothing else would
//! tell.

use std::sync::Arc;
use std::time::Duration;

use super::RaftMember;
use crate::runtime::{Runtime, lock};

/// An operation of the log hangs after this many election timeouts, and no sooner than [`MIN_LIMIT`].
const ELECTION_TIMEOUTS: u32 = 3;
const MIN_LIMIT: Duration = Duration::from_secs(3);
/// Looks at the log within that time. Counting them leaves out the time for which the process was paused.
const LOOKS: u32 = 6;
/// Looks between two lines in the log.
const LOOKS_PER_REPORT: u32 = 20;

impl<R: Runtime> RaftMember<R> {
    /// Whether the log waits for a disk that hangs.
    pub fn is_stalled(&self) -> bool {
        let stalled = *lock(&self.stalled_since);
        stalled.is_some() && stalled == self.wal.waits_since()
    }

    /// Reports a disk that hangs. `placement` gives leadership away if another disk is better. Runs until its task is dropped.
    pub async fn watch_disk(self: Arc<Self>) {
        let limit = MIN_LIMIT.max(self.leadership.election_timeout * ELECTION_TIMEOUTS);
        let (mut seen, mut looks, mut looks_without_value) = (None, 0, 0);
        loop {
            R::sleep(limit / LOOKS).await;
            let lacks_value = self.replica.lacks_value();
            looks_without_value = if lacks_value { looks_without_value % LOOKS_PER_REPORT + 1 } else { 0 };
            if looks_without_value == LOOKS {
                // A leader that applies nothing expires no lease and renews none.
                self.begin_transfer().await;
            }
            let pending = self.wal.waits_since();
            if std::mem::replace(&mut seen, pending) != pending {
                if looks >= LOOKS {
                    tracing::info!("the disk is responding again");
                }
                looks = 0;
            }
            let Some(since) = pending else { continue };
            looks += 1;
            if looks < LOOKS {
                continue;
            }
            *lock(&self.stalled_since) = pending;
            if (looks - LOOKS).is_multiple_of(LOOKS_PER_REPORT) {
                let pending_ms = (R::now() - since).as_millis();
                tracing::error!(
                    pending_ms,
                    "a log sync is stalled, so this member cannot persist anything; check its disk"
                );
                sometimes!("a leader's disk hangs", self.leadership.is_leader());
            }
        }
    }
}
