//! A key or a directory, and its time to live.

use std::sync::Arc;

use super::path::Path;
use crate::types::limits::LEASE_GRACE_MS;
use crate::types::{Digest, Hasher, Subject};

/// The memory of a node or an event besides its path and values. Counts against the quota.
pub(super) const OVERHEAD_BYTES: u64 = 256;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// `None` for a directory.
    pub value: Option<Arc<[u8]>>,
    pub created: u64,
    pub modified: u64,
    pub expiry: Option<Expiry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    /// Unix time by the clock of the member that took the write. Clients see it, but `timer` decides.
    pub wall_ns: i64,
    pub timer: Timer,
}

/// In the order in which they need attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// etcd's log has only the wall time. The leader turns it into a time to live.
    Imported,
    /// The next tick of the lease clock starts it. The last one may be long ago.
    Pending { ttl_ms: u64 },
    /// Ends when the lease clock reaches this.
    Running { deadline: u64 },
}

impl Expiry {
    /// The milliseconds that are left at `clock`, if they are known.
    pub fn remaining_ms(self, clock: u64) -> Option<u64> {
        match self.timer {
            Timer::Imported => None,
            Timer::Pending { ttl_ms } => Some(ttl_ms),
            Timer::Running { deadline } => {
                Some(deadline.saturating_sub(clock).saturating_sub(LEASE_GRACE_MS))
            }
        }
    }

    /// A timer that lasts from `now_ns` until the wall time.
    pub fn pending_from(self, now_ns: i64) -> Timer {
        let left_ns = u64::try_from(self.wall_ns.saturating_sub(now_ns)).unwrap_or(0);
        Timer::Pending { ttl_ms: left_ns.div_ceil(1_000_000) }
    }
}

/// A node in a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Shown {
    pub value: Option<Arc<[u8]>>,
    pub is_directory: bool,
    pub created: u64,
    pub modified: u64,
    pub expiration_ns: Option<i64>,
    pub ttl_s: u64,
}

impl Node {
    pub(super) fn directory(index: u64) -> Node {
        Node { value: None, created: index, modified: index, expiry: None }
    }

    pub fn is_directory(&self) -> bool {
        self.value.is_none()
    }

    /// What clients see at `clock`.
    pub fn shown(&self, clock: u64) -> Shown {
        Shown {
            value: self.value.clone(),
            is_directory: self.is_directory(),
            created: self.created,
            modified: self.modified,
            expiration_ns: self.expiry.map(|expiry| expiry.wall_ns),
            ttl_s: self.expiry.and_then(|expiry| expiry.remaining_ms(clock)).unwrap_or(0).div_ceil(1000),
        }
    }

    pub(super) fn bytes(&self, path: &Path) -> u64 {
        OVERHEAD_BYTES + (path.as_bytes().len() + self.value.as_ref().map_or(0, |value| value.len())) as u64
    }

    pub(super) fn digest(&self, path: &Path) -> Digest {
        let mut hasher = Hasher::new(Subject::V2Node);
        hasher.bytes(path.as_bytes());
        hasher.bytes(self.value.as_deref().unwrap_or_default());
        let timer = match self.expiry.map(|expiry| expiry.timer) {
            None => [0, 0],
            Some(Timer::Imported) => [1, 0],
            Some(Timer::Pending { ttl_ms }) => [2, ttl_ms],
            Some(Timer::Running { deadline }) => [3, deadline],
        };
        [self.is_directory().into(), self.created, self.modified]
            .into_iter()
            .chain(timer)
            .for_each(|it| hasher.word(it));
        hasher.number(self.expiry.map_or(0, |expiry| expiry.wall_ns));
        hasher.finish()
    }
}
