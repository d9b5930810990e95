//! All records by revision.
//!
//! Main revisions are consecutive, and most have a single record. So the first record of a revision
//! (`sub` 0) is in an array slot of 8 bytes. Arrays of [`CHUNK`] slots are in an ordered map. All
//! other records are in a sparse ordered map. Compaction leaves empty slots; a chunk with few records
//! left moves them to the sparse map.

use std::sync::Arc;

use im::OrdMap;

use crate::types::limits::RECORD_OVERHEAD_BYTES;
use crate::types::{KeyValue, Revision};

/// Slots of a chunk. Few in unit tests, so that they cover chunk borders.
const CHUNK: usize = if cfg!(test) { 8 } else { 32 };
/// A chunk with at most this many records moves them to the sparse map.
const SPARSE: usize = CHUNK / 4;

type Chunk = [Option<KeyValue>; CHUNK];

/// Records by revision. See the [module documentation](self).
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Chunks by `main / CHUNK`.
    chunks: OrdMap<i64, Arc<Chunk>>,
    /// Invariant: no record is both here and in a chunk.
    sparse: OrdMap<Revision, KeyValue>,
    len: usize,
    /// Invariant: the sum of [`resident_bytes`] over the records.
    resident_bytes: u64,
}

impl History {
    /// Number of records.
    pub fn len(&self) -> usize {
        self.len
    }

    /// The memory that the records take whatever the cache holds.
    pub fn resident_bytes(&self) -> u64 {
        self.resident_bytes
    }

    /// Adds `record`. Records must be added in revision order.
    pub fn push(&mut self, record: KeyValue) {
        self.len += 1;
        self.resident_bytes += resident_bytes(&record);
        let revision = record.revision();
        if revision.sub != 0 {
            self.sparse.insert(revision, record);
            return;
        }
        let (number, slot) = slot_of(revision.main);
        if let Some(chunk) = self.chunks.get_mut(&number) {
            Arc::make_mut(chunk)[slot] = Some(record);
            return;
        }
        if let Some(newest) = self.chunks.get_max().map(|(number, _)| *number) {
            self.dissolve_if_sparse(newest);
        }
        let mut chunk = Chunk::default();
        chunk[slot] = Some(record);
        self.chunks.insert(number, Arc::new(chunk));
    }

    /// The record at `revision`, unless it was removed.
    pub fn get(&self, revision: Revision) -> Option<&KeyValue> {
        if revision.sub == 0 {
            let (number, slot) = slot_of(revision.main);
            if let Some(record) = self.chunks.get(&number).and_then(|chunk| chunk[slot].as_ref()) {
                return Some(record);
            }
        }
        self.sparse.get(&revision)
    }

    /// Removes and returns the record at `revision`.
    pub fn remove(&mut self, revision: Revision) -> Option<KeyValue> {
        let record = self.take(revision)?;
        self.len -= 1;
        self.resident_bytes -= resident_bytes(&record);
        Some(record)
    }

    fn take(&mut self, revision: Revision) -> Option<KeyValue> {
        let (number, slot) = slot_of(revision.main);
        let in_chunk =
            revision.sub == 0 && self.chunks.get(&number).is_some_and(|chunk| chunk[slot].is_some());
        if !in_chunk {
            return self.sparse.remove(&revision);
        }
        let record = self.chunks.get_mut(&number).and_then(|chunk| Arc::make_mut(chunk)[slot].take());
        let is_newest = self.chunks.get_max().is_some_and(|(newest, _)| *newest == number);
        if !is_newest {
            self.dissolve_if_sparse(number);
        }
        record
    }

    /// Moves the records of chunk `number` to the sparse map if there are few.
    fn dissolve_if_sparse(&mut self, number: i64) {
        let records = self.chunks.get(&number).map_or(0, |chunk| chunk.iter().flatten().count());
        if records > SPARSE {
            return;
        }
        if let Some(chunk) = self.chunks.remove(&number) {
            let kept = records;
            mutant!(HistoryChunkLosesRecord if records > 1 => let kept = records - 1);
            for record in chunk.iter().flatten().take(kept) {
                self.sparse.insert(record.revision(), record.clone());
            }
        }
    }

    /// The records from revision `from` on, in revision order.
    pub fn from(&self, from: Revision) -> impl Iterator<Item = &KeyValue> {
        let (number, _) = slot_of(from.main);
        let mut dense = self
            .chunks
            .range(number..)
            .flat_map(|(_, chunk)| chunk.iter().flatten())
            .skip_while(move |record| record.revision() < from)
            .peekable();
        let mut sparse = self.sparse.range(from..).map(|(_, record)| record).peekable();
        std::iter::from_fn(move || match (dense.peek(), sparse.peek()) {
            (Some(left), Some(right)) if right.revision() < left.revision() => sparse.next(),
            (Some(_), _) => dense.next(),
            (None, _) => sparse.next(),
        })
    }
}

/// The same as [`History::push`] for each record, but every chunk enters the map only once.
impl FromIterator<KeyValue> for History {
    fn from_iter<I: IntoIterator<Item = KeyValue>>(records: I) -> History {
        let (mut history, mut newest) = (History::default(), None::<(i64, Chunk)>);
        for record in records {
            let revision = record.revision();
            if revision.sub != 0 {
                history.push(record);
                continue;
            }
            history.len += 1;
            history.resident_bytes += resident_bytes(&record);
            let (number, slot) = slot_of(revision.main);
            match newest.take_if(|(newest, _)| *newest != number) {
                Some((_, chunk)) if chunk.iter().flatten().count() <= SPARSE => {
                    history.sparse.extend(chunk.into_iter().flatten().map(|it| (it.revision(), it)));
                }
                Some((full, chunk)) => drop(history.chunks.insert(full, Arc::new(chunk))),
                None => {}
            }
            newest.get_or_insert_with(|| (number, Chunk::default())).1[slot] = Some(record);
        }
        history.chunks.extend(newest.map(|(number, chunk)| (number, Arc::new(chunk))));
        history
    }
}

/// The memory that a record takes whatever the cache holds.
pub(crate) fn resident_bytes(record: &KeyValue) -> u64 {
    let value = if record.summary().is_some() { RECORD_OVERHEAD_BYTES } else { record.value_len() as u64 };
    RECORD_OVERHEAD_BYTES + record.key().len() as u64 + value
}

/// The chunk number and slot of a main revision.
fn slot_of(main: i64) -> (i64, usize) {
    let chunk = CHUNK as i64;
    (main.div_euclid(chunk), main.rem_euclid(chunk) as usize)
}
