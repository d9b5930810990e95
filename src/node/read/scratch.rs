//! The memory that sorts and large transactions need while they run. It decides how many run at a time on a machine with
//! many cores and little memory.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const MIB: usize = 1 << 20;
/// A reference to a record in a growing list, and in the buffer of a sort.
const KEY_BYTES: usize = 32;
/// The large values that a sort by value holds.
const VALUES_MIB: usize = 8;

pub(in crate::node) struct Scratch {
    free_mib: Arc<Semaphore>,
    total_mib: u32,
}

impl Scratch {
    pub fn new(bytes: usize) -> Scratch {
        let total_mib = (bytes / MIB).clamp(1, MIB);
        Scratch { free_mib: Arc::new(Semaphore::new(total_mib)), total_mib: total_mib as u32 }
    }

    /// Waits for the memory to sort all of a store with `keys`, or until nothing else runs.
    pub async fn take(&self, keys: usize) -> OwnedSemaphorePermit {
        let needed_mib = u32::try_from(keys * KEY_BYTES / MIB + VALUES_MIB).unwrap_or(u32::MAX);
        let taken = self.free_mib.clone().acquire_many_owned(needed_mib.min(self.total_mib));
        taken.await.expect("the semaphore stays open")
    }
}
