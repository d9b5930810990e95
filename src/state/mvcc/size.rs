//! The logical size of the store: live records, and the history that can still be read (etcd:CC5).
//!
//! A compaction reduces the size at once, although each member removes the dead records from memory in its own time.
//! So all members have the same size. Every record adds its bytes when it is written. For each revision after the
//! compact revision, [`Size`] knows how many of them a compaction to that revision frees:
//! - a replaced record is dead from the compact revision on at which it was replaced, or one revision later if it had
//!   that revision itself;
//! - a tombstone is dead one revision after its own.

use std::sync::Arc;

use im::OrdMap;

use crate::types::KeyValue;
use crate::types::limits::RECORD_OVERHEAD_BYTES;

/// Revisions of a block. Few in unit tests, so that they cover the borders of blocks.
const BLOCK: usize = if cfg!(test) { 4 } else { 64 };

/// See the head of this file. A clone copies a few pointers.
#[derive(Clone, Debug)]
pub struct Size {
    /// Bytes of all records that were written, dead ones included.
    written: u64,
    compact_revision: i64,
    /// The part of `written` that is dead at the compact revision.
    compacted: u64,
    /// The main revision of the last record.
    revision: i64,
    /// The part of `written` that is dead after a compaction to `revision`.
    dead: u64,
    /// Bytes that are dead one revision later.
    dead_next: u64,
    /// The values of `dead` at earlier revisions from `compact_revision` on, in blocks by `revision / BLOCK`.
    blocks: OrdMap<i64, Arc<[u64; BLOCK]>>,
    /// The block of `revision`, which is not in `blocks` yet.
    newest: Arc<[u64; BLOCK]>,
}

impl Size {
    /// The size of a store without records.
    pub fn new(compact_revision: i64) -> Self {
        Size {
            written: 0,
            compact_revision,
            compacted: 0,
            revision: 0,
            dead: 0,
            dead_next: 0,
            blocks: OrdMap::new(),
            newest: Arc::new([0; BLOCK]),
        }
    }

    /// The size.
    pub fn bytes(&self) -> u64 {
        self.written.saturating_sub(self.compacted)
    }

    /// Counts a record, which may replace a live one. Records must come in revision order.
    pub fn add(&mut self, record: &KeyValue, replaced: Option<&KeyValue>) {
        self.add_replacing(
            record,
            replaced.map(|replaced| (replaced.revision().main, record_bytes(replaced))),
        );
    }

    /// The same with only the main revision and the [`record_bytes`] of the replaced record.
    pub fn add_replacing(&mut self, record: &KeyValue, replaced: Option<(i64, u64)>) {
        let revision = record.revision().main;
        if revision != self.revision {
            self.dead += std::mem::take(&mut self.dead_next);
            self.begin(revision);
        }
        let bytes = record_bytes(record);
        self.written += bytes;
        if record.is_tombstone() {
            self.dead_next += bytes;
        }
        if let Some((replaced_revision, replaced_bytes)) = replaced {
            let dead = if replaced_revision < revision { &mut self.dead } else { &mut self.dead_next };
            *dead += replaced_bytes;
        }
        Arc::make_mut(&mut self.newest)[slot_of(revision).1] = self.dead;
    }

    /// Goes on to `revision`.
    fn begin(&mut self, revision: i64) {
        let (last, _) = slot_of(self.revision);
        if slot_of(revision).0 != last {
            let block = std::mem::replace(&mut self.newest, Arc::new([0; BLOCK]));
            if last >= slot_of(self.compact_revision).0 {
                self.blocks.insert(last, block);
            }
        }
        self.revision = revision;
    }

    /// The store was compacted to `revision`, which has a record or is before the first one.
    pub fn compact(&mut self, revision: i64) {
        self.compact_revision = revision;
        mutant!(CompactedRecordsCount => return);
        let (number, slot) = slot_of(revision);
        self.compacted = match self.blocks.get(&number) {
            Some(block) => block[slot],
            None if number == slot_of(self.revision).0 => self.newest[slot],
            None => 0,
        };
    }

    /// Frees the memory for revisions before `revision` that are compacted.
    pub fn forget_before(&mut self, revision: i64) {
        let (number, _) = slot_of(revision.min(self.compact_revision));
        while let Some(oldest) = self.blocks.get_min().map(|(oldest, _)| *oldest).filter(|it| *it < number) {
            self.blocks.remove(&oldest);
        }
    }
}

/// The block of a main revision, and the slot in it.
fn slot_of(revision: i64) -> (i64, usize) {
    let block = BLOCK as i64;
    (revision.div_euclid(block), revision.rem_euclid(block) as usize)
}

pub(super) fn record_bytes(record: &KeyValue) -> u64 {
    RECORD_OVERHEAD_BYTES + record.data_bytes() as u64
}
