//! What keeps a member from leading. Campaigns, vitals and handovers all ask [`Health::obstacle_to_leading`].
//!
//! Each condition has one writer: the log, the store, or the watch in this file, which notices waits that last too
//! long. The others commit without a member whose disk hangs, so nothing else would tell.

use std::sync::Arc;
use std::time::Duration;

use super::RaftMember;
use crate::runtime::{Instant, Runtime, lock};

/// A wait lasts too long after this many election timeouts, and no sooner than [`MIN_LIMIT`].
const ELECTION_TIMEOUTS: u32 = 3;
const MIN_LIMIT: Duration = Duration::from_secs(3);
/// Looks within that time. Counting them leaves out the time for which the process was paused.
const LOOKS: u32 = 6;
/// Looks between two lines in the log.
const LOOKS_PER_REPORT: u32 = 20;

/// The condition of a member's disk and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    pub is_log_full: bool,
    /// The log waits for a disk that hangs.
    pub is_log_stalled: bool,
    /// A committed entry or a snapshot waits for memory.
    pub lacks_memory: bool,
    pub snapshot_lacks_space: bool,
    /// Apply has long been waiting for a value that neither the disk nor another member supplies.
    pub lacks_value: bool,
}

/// Why a member would not serve as the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It would hold what it cannot write in memory.
    FullLog,
    /// It applies nothing, so it expires no lease and renews none.
    StuckApply,
    StalledLog,
}

impl Health {
    pub fn obstacle_to_leading(self) -> Option<Obstacle> {
        if self.is_log_full {
            Some(Obstacle::FullLog)
        } else if self.lacks_memory || self.snapshot_lacks_space || self.lacks_value {
            Some(Obstacle::StuckApply)
        } else {
            self.is_log_stalled.then_some(Obstacle::StalledLog)
        }
    }

    /// See `Vitals::is_blocked`. A stalled log shows in the time of its fsync instead.
    pub fn is_blocked(self) -> bool {
        self.obstacle_to_leading().is_some_and(|obstacle| obstacle != Obstacle::StalledLog)
    }
}

/// The waits that have lasted too long.
#[derive(Clone, Copy, Default)]
pub(super) struct LongWaits {
    /// The beginning of the last operation of the log that was found hanging.
    log: Option<Instant>,
    value: bool,
}

impl<R: Runtime> RaftMember<R> {
    pub(super) fn health(&self) -> Health {
        let has_waited_for_value = lock(&self.long_waits).value;
        Health {
            is_log_full: self.wal.is_full(),
            is_log_stalled: self.is_stalled(),
            lacks_memory: self.lacks_memory(),
            snapshot_lacks_space: self.store.snapshot_lacks_space(),
            lacks_value: has_waited_for_value && self.store.lacks_value(),
        }
    }

    pub(super) fn is_stalled(&self) -> bool {
        let stalled = lock(&self.long_waits).log;
        stalled.is_some() && stalled == self.wal.waits_since()
    }

    pub(super) fn lacks_memory(&self) -> bool {
        self.store.lacks_memory() || self.lacks_memory_for_snapshot()
    }

    /// Keeps `long_waits` current, and reports a disk that hangs. Runs until its task is dropped.
    pub(super) async fn watch_disk(self: Arc<Self>) {
        let limit = MIN_LIMIT.max(self.leadership.election_timeout * ELECTION_TIMEOUTS);
        let (mut seen, mut looks, mut looks_without_value) = (None, 0, 0);
        loop {
            R::sleep(limit / LOOKS).await;
            looks_without_value =
                if self.store.lacks_value() { LOOKS.min(looks_without_value + 1) } else { 0 };
            lock(&self.long_waits).value = looks_without_value == LOOKS;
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
            lock(&self.long_waits).log = pending;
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
