//! Gives up a snapshot whose keys and small values do not fit into memory beside the state that it would replace.

use std::time::Duration;

use super::RaftMember;
use crate::runtime::{Runtime, lock};

/// What may arrive between two readings of the memory.
const STEP_BYTES: u64 = 1 << 20;
/// What a record or lease takes in the indexes, which are built after the last piece.
const INDEX_BYTES: u64 = 96;
/// Time until a snapshot is tried again. Memory may have been added, or the leader's store may have shrunk.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The reason with which a member without memory refuses. It is delayed, because the leader tries again at once.
pub(super) async fn no_memory<R: Runtime>() -> String {
    R::sleep(Duration::from_millis(500)).await;
    "the member is out of memory".to_owned()
}

/// The memory of a snapshot that is being received.
#[derive(Default)]
pub(super) struct SnapshotMemory {
    /// The size up to which the last reading has found room.
    granted_bytes: u64,
}

impl SnapshotMemory {
    /// Takes memory for `items` records and leases, of which `held` bytes are in memory. False if they do not fit.
    pub async fn take<R: Runtime>(&mut self, member: &RaftMember<R>, held: u64, items: u64) -> bool {
        let (needed, sink) = (held + items * INDEX_BYTES, &member.store.sink);
        if needed <= self.granted_bytes.max(STEP_BYTES) {
            return true;
        }
        self.granted_bytes = needed + STEP_BYTES;
        let more = self.granted_bytes - held;
        sink.read_memory().await;
        let fits = sink.fits_snapshot(held, more);
        if !fits {
            *lock(&member.snapshot_given_up) = Some(R::now());
            tracing::error!(
                received_bytes = held,
                "there is not enough memory for the leader's snapshot beside this member's own data, so this member \
                 cannot catch up; give it more memory, or replace it (docs/operate/space.md, \"Low memory\")"
            );
        }
        fits
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Whether another snapshot would only waste the leader's bandwidth.
    pub(super) fn lacks_memory_for_snapshot(&self) -> bool {
        lock(&self.snapshot_given_up).is_some_and(|at| R::now() - at < RETRY_INTERVAL)
    }
}
