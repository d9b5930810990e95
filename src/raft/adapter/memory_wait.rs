//! Holds back a committed entry for which this member has no memory. The member then falls behind, as with a full disk.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::execute::Stage;
use super::replica::{Replica, ReplicaState};
use super::type_config::{Entry, EntryPayload, Proposal};
use crate::codec::decode_logged;
use crate::runtime::{Runtime, yield_to_io};
use crate::state::Logged;

/// Time between two readings of the memory.
const PAUSE: Duration = Duration::from_millis(100);
/// Readings after which the member counts as lacking memory. Until then responses and buffers may be freed.
const PATIENCE: u32 = 5;
/// Readings between two lines in the log.
const READINGS_PER_REPORT: u32 = 300;
/// Compacted records that are examined before other tasks run.
const REMOVAL_STEP: usize = 4096;

/// The reason with which a member without memory refuses. It is delayed, because the leader tries again at once.
pub(in crate::raft) async fn no_memory<R: Runtime>() -> String {
    R::sleep(Duration::from_millis(500)).await;
    "the member is out of memory".to_owned()
}

impl<R: Runtime> Replica<R> {
    /// Whether an entry has been waiting for a while.
    pub fn lacks_memory(&self) -> bool {
        self.failed_readings.load(Ordering::Relaxed) >= PATIENCE
    }

    /// Whether an entry waits at all. Further ones would use up what is left.
    pub fn refuses_entries(&self) -> bool {
        self.failed_readings.load(Ordering::Relaxed) > 0
    }

    /// Takes memory for the entry that is applied next. False if the entry must wait.
    fn take_memory(&self, replica: &ReplicaState, entry: &Entry) -> bool {
        match &entry.payload {
            EntryPayload::Normal(proposal) => {
                self.sink.take_memory(&replica.state, &proposal.0, replica.is_removing)
            }
            EntryPayload::Blank | EntryPayload::Membership(..) | EntryPayload::Unread => true,
        }
    }

    /// The same, but keeps the envelope that it decodes. `None` if the entry must wait.
    pub(super) fn admit(&self, replica: &ReplicaState, entry: &Entry) -> Option<Stage> {
        if let EntryPayload::Normal(Proposal(encoded)) = &entry.payload
            && let Ok(Logged::V3(envelope)) = decode_logged(encoded)
        {
            let fits = self.sink.take_memory_for(&replica.state, &envelope, encoded, replica.is_removing);
            return fits.then_some(Stage::Decoded(envelope));
        }
        self.take_memory(replica, entry).then_some(Stage::Encoded)
    }

    /// Waits until [`Replica::take_memory`] succeeds. Errors: the member has stopped.
    pub(super) async fn wait_for_memory(&self, entry: &Entry) -> io::Result<()> {
        if self.take_memory(&self.lock(), entry) {
            return Ok(());
        }
        // Usually the last reading is only outdated.
        self.sink.read_memory().await;
        let mut readings = 0_u32;
        while !self.take_memory(&self.lock(), entry) {
            if self.applied.is_closed() {
                return Err(io::Error::other("the member has stopped while it waited for memory"));
            }
            if self.lock().is_removing {
                while self.remove_compacted(knob!(REMOVAL_STEP, 8)) {
                    yield_to_io::<R>().await;
                }
                continue;
            }
            self.save_for_memory();
            self.failed_readings.store(readings, Ordering::Relaxed);
            if readings % READINGS_PER_REPORT == PATIENCE {
                tracing::error!(
                    index = entry.log_id.index,
                    "there is not enough memory to apply the next log entry, so this member has stopped following \
                     the cluster; give it more memory"
                );
            }
            if readings > 0 {
                R::sleep(PAUSE).await;
            }
            self.sink.read_memory().await;
            readings += 1;
        }
        if self.failed_readings.swap(0, Ordering::Relaxed) >= PATIENCE {
            tracing::info!("memory is available again, so this member follows the cluster");
        }
        Ok(())
    }
}
