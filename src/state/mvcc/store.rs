//! The store: writes, and reads of the newest records.

use super::count::Counts;
use super::history::History;
use super::index::Index;
use super::landmarks::Landmarks;
use super::mutant_breaks_history;
use super::size::Size;
use crate::types::limits::EMPTY_STORE_BYTES;
use crate::types::{
    Disposal, Event, Hold, KeyRange, KeyValue, KeyValueFields, RangeRequest, Revision, Steps,
};

/// A change made by a write.
#[derive(Clone, Debug)]
pub struct Change {
    /// The new record.
    pub record: KeyValue,
    /// The live record that it replaced.
    pub replaced: Option<KeyValue>,
}

/// The changes of one command. All get the same main revision (etcd:T11) and sub-revisions in this
/// order.
#[derive(Debug, Default)]
pub struct Write {
    /// The changes so far.
    pub changes: Vec<Change>,
    /// `None` if ranges are read at once.
    pub(super) deferred: Option<Vec<DeferredRange>>,
}

impl Write {
    /// Forgets everything, after the store was reset.
    pub fn clear(&mut self) {
        self.changes.clear();
        self.deferred.iter_mut().for_each(Vec::clear);
    }
}

/// A range inside a transaction that is read later, and the store as the transaction saw it there.
#[derive(Clone, Debug)]
pub struct DeferredRange {
    pub(super) store: Store,
    pub(super) request: RangeRequest,
    /// The newest visible revision.
    pub(super) newest: i64,
}

/// The multi-version store. See the [module documentation](super).
#[derive(Clone, Debug)]
pub struct Store {
    /// Invariant: each record is also in `history`, which has no newer record of its key.
    pub(super) index: Index,
    /// Invariant: has all records from `compact_revision` on.
    pub(super) history: History,
    pub(super) landmarks: Landmarks,
    /// The main revision of the last write, 1 in an empty store.
    pub(super) revision: i64,
    /// The oldest readable revision, -1 before the first compaction. Invariant:
    /// `compact_revision <= revision`.
    pub(super) compact_revision: i64,
    /// Physical compaction has examined all records before this revision.
    pub(super) removal_cursor: Revision,
    pub(super) size: Size,
    pub(super) counts: Counts,
    /// Keeps the values of these records for all copies of the store. No part of the replicated state.
    pub(crate) hold: Hold,
    /// Frees old copies. No part of the replicated state either.
    pub(crate) disposal: Disposal,
}

impl Default for Store {
    fn default() -> Self {
        Store {
            index: Index::default(),
            history: History::default(),
            landmarks: Landmarks::default(),
            revision: 1,
            compact_revision: -1,
            removal_cursor: Revision::default(),
            size: Size::new(-1),
            counts: Counts::default(),
            hold: Hold::default(),
            disposal: Disposal::default(),
        }
    }
}

/// Writes. A command calls `put` and `delete` any number of times, then `commit`.
impl Store {
    /// Puts `key` (etcd:P7, etcd:R21).
    pub fn put(&mut self, write: &mut Write, key: &[u8], value: &[u8], lease: i64) {
        let revision = self.next_revision(write);
        let newest = self.index.get(key);
        let replaced = newest.filter(|record| !record.is_tombstone()).cloned();
        let previous = newest.map_or(Revision::default(), |record| self.link_to(record));
        let (create_revision, version) = match &replaced {
            Some(record) => (record.fields().create_revision, record.fields().version.saturating_add(1)),
            None => (revision.main, 1),
        };
        mutant!(VersionSurvivesDelete if version == 1 && newest.is_some() => let version = 2);
        let fields = KeyValueFields {
            create_revision,
            mod_revision: revision.main,
            sub: revision.sub,
            version,
            lease,
            previous: previous.main,
            previous_sub: previous.sub,
        };
        self.add(write, KeyValue::new(fields, key, value), replaced);
    }

    /// Deletes `key` if it is live.
    pub fn delete(&mut self, write: &mut Write, key: &[u8]) {
        if let Some(live) = self.get(key).cloned() {
            self.delete_live(write, live);
        }
    }

    /// Deletes the key of `live`, which is its newest record.
    pub(crate) fn delete_live(&mut self, write: &mut Write, live: KeyValue) {
        assert!(!live.is_tombstone(), "only a live key is deleted");
        let tombstone = KeyValue::tombstone(live.key(), self.next_revision(write), live.revision());
        self.add(write, tombstone, Some(live));
    }

    /// Makes reads of `key` alone find nothing. Only for a copy that is thrown away, because ranges still count it.
    pub(crate) fn hide(&mut self, key: &[u8]) {
        self.index.remove(key);
    }

    /// Continues at the later `revision`, and compacts all before it. Returns the record that stands there. No client
    /// can see it, because its key is empty.
    pub(crate) fn skip_to(&mut self, revision: i64) -> KeyValue {
        assert!(revision > self.revision, "revisions only grow");
        let marker = KeyValue::tombstone(b"", Revision { main: revision, sub: 0 }, Revision::default());
        let mut write = Write::default();
        self.revision = revision - 1;
        self.add(&mut write, marker.clone(), None);
        self.commit(&write);
        self.compact(revision).expect("the newest revision is not compacted");
        marker
    }

    /// Makes this copy one outside a member, which keeps nothing of the member's. Returns the disposal that it had.
    pub(crate) fn detach(&mut self) -> Disposal {
        self.hold = Hold::default();
        std::mem::take(&mut self.disposal)
    }

    /// Ends `write`. Advances the store's revision if anything changed (etcd:T11, etcd:D1).
    pub fn commit(&mut self, write: &Write) {
        self.revision = self.revision_in(write);
        for change in &write.changes {
            self.size.add(&change.record, change.replaced.as_ref());
        }
        debug_assert!(self.compact_revision <= self.revision || mutant_breaks_history());
    }

    /// The revision that a read inside `write` sees: the next one as soon as something changed.
    pub fn revision_in(&self, write: &Write) -> i64 {
        self.revision + i64::from(!write.changes.is_empty())
    }

    fn next_revision(&self, write: &Write) -> Revision {
        let main = self.revision.checked_add(1).expect("revisions do not run out");
        let sub = u32::try_from(write.changes.len()).expect("a transaction has fewer than 2^32 changes");
        Revision { main, sub }
    }

    /// The `previous` field of the record after `record`. None if `record` is a compacted tombstone, even
    /// if it is still in memory: the field must not depend on the progress of physical compaction.
    fn link_to(&self, record: &KeyValue) -> Revision {
        let is_compacted = record.is_tombstone() && record.revision().main < self.compact_revision;
        if is_compacted { Revision::default() } else { record.revision() }
    }

    fn add(&mut self, write: &mut Write, record: KeyValue, replaced: Option<KeyValue>) {
        self.index.put(record.clone());
        self.history.push(record.clone());
        self.landmarks.add(&record);
        self.counts.add(&self.index, &self.history);
        write.changes.push(Change { record, replaced });
    }
}

/// Reads.
impl Store {
    /// The main revision of the last write, 1 in an empty store.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The oldest readable revision; -1 before the first compaction, as in etcd.
    pub fn compact_revision(&self) -> i64 {
        self.compact_revision
    }

    /// Logical size of the live records and the readable history (etcd:CC5). The same on all members.
    pub fn size_bytes(&self) -> u64 {
        EMPTY_STORE_BYTES + self.size.bytes()
    }

    /// The memory of the records without large values.
    pub(crate) fn resident_bytes(&self) -> u64 {
        EMPTY_STORE_BYTES + self.history.resident_bytes()
    }

    /// Number of records in memory.
    pub(crate) fn record_count(&self) -> usize {
        self.history.len()
    }

    /// The record at `revision`, unless it was removed.
    pub(crate) fn record_at(&self, revision: Revision) -> Option<&KeyValue> {
        self.history.get(revision)
    }

    /// Number of keys, deleted ones included until they are compacted.
    pub fn key_count(&self) -> usize {
        self.index.len()
    }

    /// Number of live keys.
    pub(crate) fn live_key_count(&self) -> usize {
        self.index.live()
    }

    /// The live record of `key`.
    pub fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        self.index.get(key).filter(|record| !record.is_tombstone())
    }

    /// The live records of the keys in `range`, in key order.
    pub fn live<'a>(&'a self, range: &KeyRange) -> impl Iterator<Item = &'a KeyValue> + use<'a> {
        self.index.range(range).filter(|record| !record.is_tombstone())
    }

    /// The newest records of the keys in `range`, in key order. Tombstones are records too.
    pub(crate) fn newest<'a>(&'a self, range: &KeyRange) -> impl Iterator<Item = &'a KeyValue> + use<'a> {
        self.index.range(range)
    }

    /// All live records, in key order.
    pub fn all_live(&self) -> impl Iterator<Item = &KeyValue> {
        self.index.iter().filter(|record| !record.is_tombstone())
    }

    /// The event of `record`. Its previous record is the live one at the revision before, unless that
    /// is compacted (etcd:W17).
    pub fn event(&self, record: &KeyValue) -> Event {
        let revision_before = record.revision().main - 1;
        let has_previous = !record.is_create() && revision_before >= self.compact_revision;
        let previous = record.previous().filter(|_| has_previous);
        let prev_kv = previous
            .and_then(|previous| self.history.get(previous))
            .and_then(|previous| self.at(revision_before).live(previous, &mut Steps::unlimited()));
        Event { kv: record.clone(), prev_kv: prev_kv.cloned() }
    }

    /// The records from main revision `from` on, in revision order. Begins at the compact revision if
    /// that is later (etcd:W7, etcd:W10).
    pub fn changes(&self, from: i64) -> impl Iterator<Item = &KeyValue> {
        self.physical_records(from.max(self.compact_revision))
    }

    /// All records in memory from main revision `from` on, in revision order. Includes compacted
    /// records that are not removed yet.
    pub fn physical_records(&self, from: i64) -> impl Iterator<Item = &KeyValue> {
        self.physical_records_from(Revision { main: from, sub: 0 })
    }

    /// Like [`Store::physical_records`], from any revision on.
    pub fn physical_records_from(&self, from: Revision) -> impl Iterator<Item = &KeyValue> {
        self.history.from(from)
    }

    /// Checks the invariants of the fields.
    #[cfg(any(test, mutants))]
    pub(crate) fn check_invariants(&self) {
        let resident_bytes = self.physical_records(0).map(super::resident_bytes).sum::<u64>();
        assert_eq!(self.history.resident_bytes(), resident_bytes);
        assert_eq!(self.history.len(), self.physical_records(0).count());
        assert_eq!(self.size.bytes(), self.records().map(super::size::record_bytes).sum::<u64>());
        assert!(self.compact_revision <= self.revision);
        let mut newest = std::collections::BTreeMap::new();
        for record in self.physical_records(0) {
            assert!(record.revision().main <= self.revision);
            newest.insert(record.key(), record);
        }
        assert!(self.index.iter().eq(newest.into_values()));
        assert_eq!(self.live_key_count(), self.all_live().count());
    }
}
