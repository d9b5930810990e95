//! The packs that were decompressed last, so that a scan decompresses each only once.
//!
//! A block covers a range of revisions, and its packs are sorted by key. So a reader in revision order needs all packs of
//! one block at a time, and a reader in key order needs one pack of each block.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Beyond this size, which holds a whole block, packs go as soon as they are among the oldest and mostly read. So a scan in
/// revision order does not fill the cache with packs that it has left behind.
const EAGER_BYTES: u64 = 10 << 20;

/// The values of a pack.
pub(super) struct Unpacked {
    bytes: Vec<u8>,
    /// Whether it was read since the cache last looked.
    is_used: AtomicBool,
    read_bytes: AtomicUsize,
}

impl Unpacked {
    pub fn new(bytes: Vec<u8>) -> Self {
        Unpacked { bytes, is_used: AtomicBool::new(false), read_bytes: AtomicUsize::new(0) }
    }

    pub fn copy_to(&self, offset: u64, buffer: &mut [u8]) {
        self.is_used.store(true, Ordering::Relaxed);
        self.read_bytes.fetch_add(buffer.len(), Ordering::Relaxed);
        buffer.copy_from_slice(&self.bytes[offset as usize..][..buffer.len()]);
    }

    fn is_mostly_read(&self) -> bool {
        self.read_bytes.load(Ordering::Relaxed) > self.bytes.len() / 2
    }

    fn take_use(&self) -> bool {
        self.is_used.swap(false, Ordering::Relaxed)
    }
}

/// Without any capacity it still keeps the last pack, which a batch of reads may need again at once.
#[derive(Default)]
pub(crate) struct PackCache {
    /// In the order of their arrival.
    packs: Mutex<VecDeque<Arc<Unpacked>>>,
    /// Invariant: the size of `packs`. Changes only under their lock.
    bytes: AtomicU64,
    capacity: AtomicU64,
    decompressions: AtomicU64,
}

impl PackCache {
    fn packs(&self) -> MutexGuard<'_, VecDeque<Arc<Unpacked>>> {
        self.packs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_capacity(&self, bytes: u64) {
        self.capacity.store(bytes, Ordering::Relaxed);
        self.shrink_to(&mut self.packs(), bytes);
    }

    pub(super) fn admit(&self, pack: Arc<Unpacked>) {
        let (mut packs, bytes) = (self.packs(), pack.bytes.len() as u64);
        self.shrink_to(&mut packs, self.capacity.load(Ordering::Relaxed).saturating_sub(bytes));
        while self.bytes() > EAGER_BYTES
            && let Some(at) = packs.iter().take(packs.len() / 8).position(|pack| pack.is_mostly_read())
            && let Some(old) = packs.remove(at)
        {
            self.bytes.fetch_sub(old.bytes.len() as u64, Ordering::Relaxed);
        }
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        packs.push_back(pack);
    }

    fn shrink_to(&self, packs: &mut VecDeque<Arc<Unpacked>>, bytes: u64) {
        while self.bytes() > bytes {
            let oldest = packs.pop_front().expect("the bytes are those of the packs");
            self.bytes.fetch_sub(oldest.bytes.len() as u64, Ordering::Relaxed);
        }
    }

    /// Drops the packs that nobody has read since the last call.
    pub fn forget_unused(&self) {
        let mut packs = self.packs();
        packs.retain(|pack| pack.take_use());
        self.bytes.store(packs.iter().map(|pack| pack.bytes.len() as u64).sum(), Ordering::Relaxed);
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn note_decompression(&self) {
        self.decompressions.fetch_add(1, Ordering::Relaxed);
    }

    pub fn decompressions(&self) -> u64 {
        self.decompressions.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of a cache of 32 MiB that has got twice as much in packs, of each of which `read_bytes` were read.
    fn bytes_after(read_bytes: usize) -> u64 {
        let cache = PackCache::default();
        cache.set_capacity(32 << 20);
        for _ in 0..1024 {
            let pack = Unpacked::new(vec![0; 1 << 16]);
            pack.copy_to(0, &mut vec![0; read_bytes]);
            cache.admit(Arc::new(pack));
        }
        cache.bytes()
    }

    #[test]
    fn only_packs_that_are_still_needed_fill_the_cache() {
        assert_eq!([bytes_after(4000), bytes_after(60_000)], [32 << 20, EAGER_BYTES + (1 << 16)]);
    }
}
