//! Holds back a committed entry for which this member has no memory. The member then falls behind, as with a full disk.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::execute::Stage;
use super::replica::{Replica, ReplicaState};
use super::type_config::{Entry, EntryPayload, Proposal};
use crate::runtime::{Runtime, yield_to_io};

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
    fn take_memory(&self, replica: &ReplicaState, entry: &Entry, stage: &Stage) -> bool {
        let EntryPayload::Normal(Proposal(encoded)) = &entry.payload else { return true };
        match stage {
            Stage::Decoded(envelope, _) => {
                self.sink.take_memory_for(&replica.state, envelope, encoded, replica.is_removing)
            }
            _ => self.sink.take_memory(&replica.state, encoded, replica.is_removing),
        }
    }

    /// The same for any entry. The estimate for a long one examines its keys, so it is made on another thread.
    async fn take_memory_for_any(&self, entry: &Entry, stage: &Stage) -> bool {
        let (EntryPayload::Normal(Proposal(encoded)), true) = (&entry.payload, stage.is_long()) else {
            return self.take_memory(&self.lock(), entry, stage);
        };
        let (sink, encoded) = (self.sink.clone(), encoded.clone());
        let (state, is_removing) = {
            let replica = self.lock();
            (replica.state.clone(), replica.is_removing)
        };
        let taken = R::spawn_blocking("apply", move || sink.take_memory(&state, &encoded, is_removing)).await;
        taken.unwrap_or_else(|_| R::crash(&format!("applying log entry {} panicked", entry.log_id.index)))
    }

    /// Decodes the entry that is applied next, and takes its memory. `None` if that needs [`Replica::wait_for_memory`].
    pub(super) fn admit(&self, replica: &ReplicaState, entry: &Entry) -> Option<Stage> {
        Some(Stage::of(entry, &replica.state))
            .filter(|it| !it.is_long() && self.take_memory(replica, entry, it))
    }

    /// The same, but waits until it succeeds. Errors: the member has stopped.
    pub(super) async fn wait_for_memory(&self, entry: &Entry) -> io::Result<Stage> {
        let stage = Stage::of(entry, &self.lock().state);
        if self.take_memory_for_any(entry, &stage).await {
            return Ok(stage);
        }
        // Usually the last reading is only outdated.
        self.sink.read_memory().await;
        let mut readings = 0_u32;
        while !self.take_memory_for_any(entry, &stage).await {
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
        Ok(stage)
    }
}
