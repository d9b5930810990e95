//! A *pack*: large values that are compressed together. It is the unit of reading, of damage, and of copying to peers
//! and backups.
//!
//! To the records in it, a pack is a file of its own, so all readers treat packed values like others.

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use super::ValueFile;
use super::pack_cache::Unpacked;
use crate::types::Revision;
use crate::types::compression::{Corrupt, decompress};

/// What the index of a block says of a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackSummary {
    pub stored_bytes: u32,
    pub plain_bytes: u32,
    /// CRC-32C of the stored bytes.
    pub checksum: u32,
}

impl PackSummary {
    pub fn verify(self, stored: &[u8]) -> Result<(), Corrupt> {
        match crc32c::crc32c(stored) {
            computed if computed == self.checksum => Ok(()),
            _ => Err(Corrupt("its checksum is wrong".to_owned())),
        }
    }

    /// The values in `stored`, one after the other.
    pub fn unpack(self, stored: &[u8]) -> Result<Vec<u8>, Corrupt> {
        self.verify(stored).and_then(|()| decompress(stored, self.plain_bytes as usize))
    }
}

/// Tells packs apart, and orders them as their tables do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackId {
    /// The last revision in its block.
    pub block_end: Revision,
    /// In its file.
    pub offset: u64,
    pub summary: PackSummary,
}

pub(crate) struct Pack {
    pub id: PackId,
    pub file: Arc<dyn ValueFile>,
    /// Owned by the file's cache.
    unpacked: Mutex<Weak<Unpacked>>,
}

impl Pack {
    pub fn new(file: Arc<dyn ValueFile>, id: PackId) -> Self {
        Pack { id, file, unpacked: Mutex::default() }
    }

    /// Its bytes in its file.
    pub fn extent(&self) -> Range<u64> {
        self.id.offset..self.id.offset + u64::from(self.id.summary.stored_bytes)
    }

    /// Its compressed bytes, not verified. Blocks.
    pub fn read_stored(&self) -> io::Result<Vec<u8>> {
        let mut stored = vec![0; self.id.summary.stored_bytes as usize];
        self.file.read(self.id.offset, &mut stored).map(|()| stored)
    }

    /// Whether reading it needs no decompression now.
    pub fn is_cached(&self) -> bool {
        self.cached().is_some()
    }

    fn cached(&self) -> Option<Arc<Unpacked>> {
        self.unpacked.lock().unwrap_or_else(PoisonError::into_inner).upgrade()
    }

    fn unpack_to(&self, stored: &[u8], offset: u64, buffer: &mut [u8]) -> Result<(), Corrupt> {
        sometimes!("a pack is decompressed");
        let unpacked = Arc::new(Unpacked::new(self.id.summary.unpack(stored)?));
        unpacked.copy_to(offset, buffer);
        let Some(cache) = self.file.pack_cache() else { return Ok(()) };
        cache.note_decompression();
        // Otherwise the reader has all of its values.
        if buffer.len() < self.id.summary.plain_bytes as usize {
            *self.unpacked.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&unpacked);
            cache.admit(unpacked);
        }
        Ok(())
    }
}

/// Offsets count decompressed bytes. The index is checked to have none outside the pack.
impl ValueFile for Pack {
    fn path(&self) -> &str {
        self.file.path()
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        match self.cached() {
            Some(unpacked) => unpacked.copy_to(offset, buffer),
            None => self.unpack_to(&self.read_stored()?, offset, buffer)?,
        }
        Ok(())
    }

    fn read_if_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        if let Some(unpacked) = self.cached() {
            unpacked.copy_to(offset, buffer);
            return true;
        }
        let mut stored = vec![0; self.id.summary.stored_bytes as usize];
        self.file.read_if_cached(self.id.offset, &mut stored)
            && self.unpack_to(&stored, offset, buffer).is_ok()
    }

    fn note_hit(&self) {
        self.file.note_hit();
    }

    fn note_damage(&self) {
        self.file.note_damage();
    }

    fn as_pack(&self) -> Option<&Pack> {
        Some(self)
    }
}
