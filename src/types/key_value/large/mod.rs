//! A large value: in memory until it is saved, then on the disk and perhaps in the cache.
//!
//! Where the bytes are is no part of the replicated state. All views share a record, so they all follow when its value
//! moves. After compaction has removed the record, only a hold (`types/hold`) keeps the value.

mod pack;
mod pack_cache;

pub(crate) use pack::{Pack, PackId, PackSummary};
pub(crate) use pack_cache::PackCache;

use std::io;
use std::ops::{Deref, Range};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use super::Revision;
use crate::types::Digest;

/// The box has exactly the value's size. Allocators round sizes up, and values of exactly 8 or 10 KiB are more frequent
/// than slightly longer ones.
pub(super) type SharedBytes = triomphe::Arc<Box<[u8]>>;

/// The error of reading a compacted value that no hold has kept.
pub(crate) const RELEASED: io::ErrorKind = io::ErrorKind::NotFound;

/// The bytes of a value, which stay in memory while this exists.
#[derive(Clone)]
pub(crate) enum Value<'a> {
    Borrowed(&'a [u8]),
    Shared(SharedBytes),
}

impl Value<'_> {
    pub fn into_owned(self) -> Value<'static> {
        Value::Shared(self.into_shared())
    }

    pub(super) fn into_shared(self) -> SharedBytes {
        match self {
            Value::Borrowed(bytes) => SharedBytes::new(bytes.into()),
            Value::Shared(bytes) => bytes,
        }
    }
}

impl Deref for Value<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Value::Borrowed(bytes) => bytes,
            Value::Shared(bytes) => bytes,
        }
    }
}

/// A file with values. A reference to a member's table keeps neither its space nor a descriptor.
pub(crate) trait ValueFile: Send + Sync {
    /// For messages.
    fn path(&self) -> &str;
    /// Fills `buffer` from `offset`. Blocks. Errors: [`RELEASED`] if the file was given up.
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// The same if that needs no waiting, and false otherwise.
    fn read_if_cached(&self, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }
    /// These bytes will be read soon. Blocks, but does not wait for them.
    fn read_ahead(&self, _bytes: Range<u64>) {}
    /// One of its values was found in the cache.
    fn note_hit(&self) {}
    /// One of its values is corrupt, and there is a good copy.
    fn note_damage(&self) {}
    /// Where its packs stay for a while after they are decompressed.
    fn pack_cache(&self) -> Option<&PackCache> {
        None
    }
    fn as_pack(&self) -> Option<&Pack> {
        None
    }
}

/// Where a value is stored.
#[derive(Clone)]
pub(crate) struct Place {
    pub file: Arc<dyn ValueFile>,
    pub offset: u64,
}

impl Place {
    /// Sorts values as they lie in the tables. `revision` is that of this one's record.
    pub(super) fn order(&self, revision: Revision) -> (Revision, u64, u64) {
        self.file
            .as_pack()
            .map_or((revision, 0, 0), |pack| (pack.id.block_end, pack.id.offset + 1, self.offset))
    }
}

/// What is known of a large value without its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub length: u32,
    /// CRC-32C of the value.
    pub checksum: u32,
    /// The hash of the whole record in the state's digest. In halves, because a `u128` would pad the record.
    pub hash: [u64; 2],
}

impl Summary {
    pub(super) fn of(value: &[u8], digest: Digest) -> Summary {
        let length = u32::try_from(value.len()).expect("values are bounded by the request size");
        Summary { length, checksum: crc32c::crc32c(value), hash: [(digest >> 64) as u64, digest as u64] }
    }

    pub(super) fn digest(self) -> Digest {
        Digest::from(self.hash[0]) << 64 | Digest::from(self.hash[1])
    }

    /// Whether `value` has this length and checksum.
    pub fn matches(self, value: &[u8]) -> bool {
        value.len() == self.length as usize && crc32c::crc32c(value) == self.checksum
    }

    pub(super) fn checksum_of_itself(self) -> u32 {
        let words = [u64::from(self.length) << 32 | u64::from(self.checksum), self.hash[0], self.hash[1]];
        crc32c::crc32c(words.map(u64::to_ne_bytes).as_flattened())
    }
}

/// Boxed in its record, so that it does not enlarge the header of small ones.
pub(super) struct Large {
    pub mod_revision: i64,
    pub summary: Summary,
    /// The value, if it stays in memory as long as the record.
    pub kept: OnceLock<SharedBytes>,
    slot: Mutex<Slot>,
}

/// Invariant: has a value or a place, unless [`Large::kept`] is set or the value is released.
#[derive(Clone, Default)]
pub(super) struct Slot {
    pub value: Option<SharedBytes>,
    pub place: Option<Place>,
    /// Whether the value was used since the cache last looked.
    pub is_used: bool,
    /// Whether the value must not be evicted, because its place cannot be read.
    pub is_pinned: bool,
}

impl Large {
    pub fn new(mod_revision: i64, summary: Summary, slot: Slot) -> Large {
        Large { mod_revision, summary, kept: OnceLock::new(), slot: Mutex::new(slot) }
    }

    pub fn unsaved(mod_revision: i64, summary: Summary, value: &[u8]) -> Large {
        let value = Some(SharedBytes::new(value.into()));
        Large::new(mod_revision, summary, Slot { value, ..Slot::default() })
    }

    pub fn stored(mod_revision: i64, summary: Summary, place: Place) -> Large {
        Large::new(mod_revision, summary, Slot { place: Some(place), ..Slot::default() })
    }

    /// A copy that has `value` for good, and no file.
    pub fn loaded(&self, value: SharedBytes) -> Large {
        Large { kept: value.into(), ..Large::new(self.mod_revision, self.summary, Slot::default()) }
    }

    /// No other lock is taken while this one is held.
    pub fn slot(&self) -> MutexGuard<'_, Slot> {
        self.slot.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The value if it is in memory, not verified.
    pub fn in_memory(&self) -> Option<Value<'_>> {
        self.kept.get().cloned().or_else(|| self.slot().value.clone()).map(Value::Shared)
    }
}
