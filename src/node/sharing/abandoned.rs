//! Writes whose clients have given up. They stay in the queue of a slow link or disk, while their clients send more.

use std::sync::Arc;

use bytes::Bytes;

use super::account::guarded;
use crate::runtime::sync::atomic::{AtomicU64, Ordering};
use crate::types::Error;

/// The abandoned writes that are still in memory.
#[derive(Debug)]
pub(crate) struct AbandonedWrites {
    bytes: Arc<AtomicU64>,
    max_bytes: u64,
}

/// A request's handle of its encoded write.
pub(crate) struct TrackedWrite {
    bytes: u64,
    part: Arc<Part>,
}

/// What one write adds to the total, until it is freed.
struct Part {
    total: Arc<AtomicU64>,
    bytes: AtomicU64,
}

impl AbandonedWrites {
    pub fn new(max_bytes: usize) -> Self {
        AbandonedWrites { bytes: Arc::new(AtomicU64::new(0)), max_bytes: max_bytes as u64 }
    }

    /// Follows `encoded` until it is freed. Errors: TooManyRequests.
    pub fn track(&self, encoded: &mut Bytes) -> Result<TrackedWrite, Error> {
        if self.bytes.load(Ordering::Relaxed) > self.max_bytes {
            return Err(Error::TooManyRequests);
        }
        let part = Arc::new(Part { total: self.bytes.clone(), bytes: AtomicU64::new(0) });
        *encoded = guarded(std::mem::take(encoded), part.clone());
        Ok(TrackedWrite { bytes: encoded.len() as u64, part })
    }
}

impl TrackedWrite {
    pub fn abandon(self) {
        self.part.total.fetch_add(self.bytes, Ordering::Relaxed);
        self.part.bytes.store(self.bytes, Ordering::Relaxed);
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        let bytes = self.bytes.load(Ordering::Relaxed);
        assert!(bytes == 0 || self.total.fetch_sub(bytes, Ordering::Relaxed) >= bytes, "it was counted");
    }
}
