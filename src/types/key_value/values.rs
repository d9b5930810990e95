//! The ways to a record's value, which may be on the disk. Each verifies what it returns.

use std::sync::Arc;
use std::{fmt, io};

use triomphe::ThinArc;

use super::large::{Place, RELEASED, SharedBytes, Summary, Value};
use super::{Header, KeyValue, PackId};

/// Where values may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reads {
    /// Only from memory. For the threads of Raft and of connections.
    Cached,
    /// From the disk too.
    Blocking,
}

/// Whether the disk or the file system reports the bytes as corrupt.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    /// ext4, XFS and btrfs return these two for a wrong checksum or structure.
    const EBADMSG: i32 = 74;
    const EUCLEAN: i32 = 117;
    matches!(error.raw_os_error(), Some(EIO | EBADMSG | EUCLEAN))
}

/// A record whose value is not at hand.
#[derive(Debug)]
pub(crate) struct Unread {
    pub record: KeyValue,
    /// `WouldBlock` if it is not in memory, and `InvalidData` if its checksum is wrong.
    pub error: io::Error,
}

impl Unread {
    /// The key in quotes, cut to a length that fits into a header.
    pub fn quoted_key(&self) -> String {
        let (shown, rest) = self.record.key().split_at(self.record.key().len().min(200));
        format!("\"{}\"{}", shown.escape_ascii(), if rest.is_empty() { "" } else { "..." })
    }

    /// Whether the record is compacted, and the reader's hold was revoked.
    pub fn is_released(&self) -> bool {
        self.error.kind() == RELEASED
    }

    /// Whether another read of the same bytes would fail too.
    pub fn is_damage(&self) -> bool {
        matches!(self.error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
            || is_unreadable(&self.error)
    }
}

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, revision) = (self.quoted_key(), self.record.revision().main);
        let place = self.record.place();
        let file = place.as_ref().map_or("its file", |place| place.file.path());
        write!(f, "the value of key {key} at revision {revision} cannot be read from {file}: {}", self.error)
    }
}

/// Reading.
impl KeyValue {
    /// The value; empty in a tombstone.
    ///
    /// A large value in a member's state may be on the disk. This call then blocks to read it, and the value stays in
    /// memory as long as the record.
    ///
    /// # Panics
    ///
    /// If that read fails. It may if the record is compacted, and the view, scan or event that it came from is dropped.
    /// Also if the record has changed in memory, like [`KeyValue::verify`].
    pub fn value(&self) -> &[u8] {
        self.verify();
        let Some(large) = self.large() else { return self.data().1 };
        large.kept.get_or_init(|| {
            let is_saved = || large.slot().place.is_some();
            assert!(!cfg!(mutants) || !is_saved(), "the server keeps no saved value in memory for good");
            self.read_or_panic().into_shared()
        })
    }

    /// The value of a record without a large one, for a caller that has [verified](KeyValue::verify_head) it already.
    pub(crate) fn inline_value(&self) -> &[u8] {
        assert!(self.large().is_none(), "the value is part of the record");
        self.data().1
    }

    /// For released functions that cannot fail. Blocks.
    pub(crate) fn read_or_panic(&self) -> Value<'_> {
        self.fetch(Reads::Blocking).unwrap_or_else(|unread| panic!("{unread}"))
    }

    /// The value, if it is in memory. Counts as a use of the cache.
    pub(crate) fn cached(&self) -> Option<Value<'_>> {
        self.verify_head();
        let Some(large) = self.large() else { return Some(Value::Borrowed(self.data().1)) };
        let value = large.kept.get().cloned().or_else(|| {
            let mut slot = large.slot();
            let value = slot.value.clone()?;
            slot.is_used = true;
            slot.place.iter().for_each(|place| place.file.note_hit());
            Some(value)
        })?;
        self.require(large.summary.matches(&value));
        Some(Value::Shared(value))
    }

    /// The value. Leaves the cache as it is.
    pub(crate) fn fetch(&self, reads: Reads) -> Result<Value<'_>, Unread> {
        self.verify_head();
        let Some(large) = self.large() else { return Ok(Value::Borrowed(self.data().1)) };
        if let Some(value) = large.in_memory() {
            self.require(large.summary.matches(&value));
            return Ok(value);
        }
        let unread = |error| Unread { record: self.clone(), error };
        if reads == Reads::Cached {
            return Err(unread(io::ErrorKind::WouldBlock.into()));
        }
        let value = self.read_unverified().map_err(unread)?;
        if !large.summary.matches(&value) {
            return Err(unread(io::Error::new(io::ErrorKind::InvalidData, "its checksum is wrong")));
        }
        Ok(Value::Shared(SharedBytes::new(value)))
    }

    /// What the disk has in place of a saved value. Blocks.
    pub(crate) fn read_unverified(&self) -> io::Result<Box<[u8]>> {
        let mut value = vec![0; self.value_len()].into_boxed_slice();
        loop {
            let Place { file, offset } = self.place().ok_or(RELEASED)?;
            let read = file.read(offset, &mut value);
            // A rewrite may have moved the value and removed its table in the meantime.
            if read.is_ok() || self.place().is_none_or(|now| Arc::ptr_eq(&now.file, &file)) {
                return read.map(|()| value);
            }
        }
    }

    /// Continues the CRC-32C `crc` over the value, without reading a large one.
    pub(crate) fn append_value_to(&self, crc: u32) -> u32 {
        static ZEROS: [u8; 8192] = [0; 8192];
        let Some(Summary { length, checksum, .. }) = self.summary() else {
            return crc32c::crc32c_append(crc, self.data().1);
        };
        // A CRC is linear: `crc` adds to the value's own checksum what it turns into over as many zeros. The library
        // inverts its argument and its result, and its own `crc32c_combine` takes many times longer.
        let parts =
            (0..length as usize).step_by(ZEROS.len()).map(|at| (length as usize - at).min(ZEROS.len()));
        checksum ^ !parts.fold(!crc, |crc, bytes| crc32c::crc32c_append(crc, &ZEROS[..bytes]))
    }

    /// `None` if the value is inline.
    pub(crate) fn summary(&self) -> Option<Summary> {
        self.large().map(|large| large.summary)
    }

    /// Whether the value is in memory for as long as the record.
    pub(crate) fn is_loaded(&self) -> bool {
        self.large().is_none_or(|large| large.kept.get().is_some())
    }

    /// Whether the value is only on the disk at this moment.
    pub(crate) fn is_cold(&self) -> bool {
        self.large().is_some_and(|large| large.in_memory().is_none())
    }

    /// Whether `value` is the record's, by its checksum and its hash in the digest.
    pub(crate) fn has_value(&self, value: &[u8]) -> bool {
        let digest = || super::digest(self.fields(), self.key(), value);
        self.summary().is_none_or(|summary| summary.matches(value)) && self.digest() == digest()
    }

    /// The record with `value`, which is its own, in memory for good. A large one is copied, so that the value is freed
    /// with the copy.
    pub(crate) fn loaded(&self, value: Value<'_>) -> KeyValue {
        assert_eq!(value.len(), self.value_len(), "a record is loaded with its own value");
        let Header::Large { layout, checksum, large } = &self.0.header.header else { return self.clone() };
        let large = Box::new(large.loaded(value.into_shared()));
        let header = Header::Large { layout: *layout, checksum: *checksum, large };
        KeyValue(ThinArc::from_header_and_slice(header, &self.0.slice))
    }

    /// [`KeyValue::fetch`] and [`KeyValue::loaded`].
    pub(crate) fn load(&self, reads: Reads) -> Result<KeyValue, Unread> {
        if self.is_loaded() { Ok(self.clone()) } else { Ok(self.loaded(self.fetch(reads)?)) }
    }
}

/// Moving a large value between memory and disk. None of it changes what the record is.
impl KeyValue {
    /// Where the value is saved.
    pub(crate) fn place(&self) -> Option<Place> {
        self.large()?.slot().place.clone()
    }

    /// The pack that has the saved value.
    pub(crate) fn pack_id(&self) -> Option<PackId> {
        Some(self.large()?.slot().place.as_ref()?.file.as_pack()?.id)
    }

    /// Notes that the value is at `place`. True if that is its first place and it is in memory: the caller must then
    /// pass the record to the cache, or evict the value.
    pub(crate) fn settle(&self, place: Place) -> bool {
        let mut slot = self.large().expect("only a large value has a place").slot();
        let before = slot.place.replace(place);
        if before.is_some() && std::mem::take(&mut slot.is_pinned) {
            slot.value = None;
        }
        before.is_none() && slot.value.is_some()
    }

    /// Takes the value of `loaded`, a loaded copy of this saved record. True if it was not in memory: the caller must
    /// then pass the record to the cache.
    pub(crate) fn fill(&self, loaded: &KeyValue) -> bool {
        let value = self.value_of_copy(loaded);
        let mut slot = self.large().expect("it has a loaded copy").slot();
        let is_missing = slot.value.is_none() && slot.place.is_some();
        if is_missing {
            (slot.value, slot.is_used) = (Some(value), false);
        }
        is_missing
    }

    /// Keeps the value of `loaded`, a loaded copy of this record, in memory until it moves or is released.
    pub(crate) fn keep(&self, loaded: &KeyValue) {
        let value = self.value_of_copy(loaded);
        let mut slot = self.large().expect("it has a loaded copy").slot();
        (slot.value, slot.is_pinned) = (Some(value), true);
    }

    /// Whether a large value is in memory that the cache will never evict.
    pub(crate) fn is_resident(&self) -> bool {
        self.large().map(|large| large.slot()).is_some_and(|slot| slot.is_pinned || slot.place.is_none())
    }

    /// Frees the memory of a large value that nobody needs any more, saved or not.
    pub(crate) fn release(&self) {
        let mut slot = self.large().expect("only a large value is released").slot();
        (slot.value, slot.is_pinned) = (None, false);
    }

    fn value_of_copy(&self, loaded: &KeyValue) -> SharedBytes {
        assert_eq!(self.summary(), loaded.summary(), "a record takes only its own value");
        loaded.large().and_then(|large| large.kept.get()).expect("the copy is large and loaded").clone()
    }

    /// Whether [`KeyValue::cached`] has returned the value since the last call.
    pub(crate) fn take_use(&self) -> bool {
        self.large().is_some_and(|large| std::mem::take(&mut large.slot().is_used))
    }

    /// Frees the memory of a saved value.
    pub(crate) fn evict(&self) {
        let mut slot = self.large().expect("only a large value is evicted").slot();
        assert!(slot.place.is_some(), "a value is saved before it is evicted");
        let value = if slot.is_pinned { None } else { slot.value.take() };
        drop(slot);
        drop(value);
    }
}
