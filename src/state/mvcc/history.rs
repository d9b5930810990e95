//! All records by revision.
//!
//! Main revisions are consecutive, and so are the sub-revisions of each. So most records are in an array slot of 8 bytes:
//! a *chunk* has the first records of [`CHUNK`] revisions, or as many further records of one revision. Short revisions and
//! compaction leave empty slots; a chunk with few records moves them to a sparse ordered map.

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
    /// By [`Slot::series`].
    series: [Series; 2],
    /// Invariant: no record is both here and in a chunk.
    sparse: OrdMap<Revision, KeyValue>,
    len: usize,
    /// Invariant: the sum of [`resident_bytes`] over the records.
    resident_bytes: u64,
}

/// Chunks by the revision of their first slot.
#[derive(Clone, Debug, Default)]
struct Series {
    closed: OrdMap<Revision, Arc<Chunk>>,
    /// The last chunk. It is outside the map, so that a write copies none of its nodes.
    open: Option<(Revision, Arc<Chunk>)>,
}

/// The place of a record.
#[derive(Clone, Copy)]
struct Slot {
    /// 0 for the first record of a revision, 1 for the others.
    series: usize,
    chunk: Revision,
    at: usize,
}

impl Slot {
    fn of(Revision { main, sub }: Revision) -> Slot {
        if sub == 0 {
            let at = main.rem_euclid(CHUNK as i64);
            return Slot { series: 0, chunk: Revision { main: main - at, sub }, at: at as usize };
        }
        let at = sub % CHUNK as u32;
        Slot { series: 1, chunk: Revision { main, sub: sub - at }, at: at as usize }
    }
}

impl Series {
    fn get(&self, start: Revision) -> Option<&Chunk> {
        match &self.open {
            Some((open, chunk)) if *open == start => Some(chunk),
            _ => self.closed.get(&start).map(|chunk| &**chunk),
        }
    }

    fn get_mut(&mut self, start: Revision) -> Option<&mut Chunk> {
        match &mut self.open {
            Some((open, chunk)) if *open == start => Some(Arc::make_mut(chunk)),
            _ => self.closed.get_mut(&start).map(Arc::make_mut),
        }
    }

    /// The records from revision `from` on, of which none is in a chunk before `start`.
    fn from(&self, start: Revision, from: Revision) -> impl Iterator<Item = (Revision, &KeyValue)> {
        let chunks = self.closed.range(start..).map(|(_, chunk)| chunk);
        let chunks = chunks.chain(self.open.iter().filter(move |it| it.0 >= start).map(|(_, chunk)| chunk));
        let records = chunks.flat_map(|chunk| chunk.iter().flatten());
        records.map(|record| (record.revision(), record)).skip_while(move |(revision, _)| *revision < from)
    }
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

    /// Adds `record`. Only records that come in revision order get a slot.
    pub fn push(&mut self, record: KeyValue) {
        self.len += 1;
        self.resident_bytes += resident_bytes(&record);
        let slot = Slot::of(record.revision());
        if let Some((start, chunk)) = self.series[slot.series].open.take_if(|(open, _)| *open < slot.chunk) {
            match is_sparse(&chunk) {
                true => self.dissolve(&chunk),
                false => drop(self.series[slot.series].closed.insert(start, chunk)),
            }
        }
        match self.series[slot.series].open.get_or_insert_with(|| (slot.chunk, Arc::default())) {
            (open, chunk) if *open == slot.chunk => Arc::make_mut(chunk)[slot.at] = Some(record),
            _ => drop(self.sparse.insert(record.revision(), record)),
        }
    }

    /// The record at `revision`, unless it was removed.
    pub fn get(&self, revision: Revision) -> Option<&KeyValue> {
        self.finder().get(revision)
    }

    pub fn finder(&self) -> Finder<'_> {
        Finder { history: self, last: [None; 2] }
    }

    /// Removes and returns the record at `revision`.
    pub fn remove(&mut self, revision: Revision) -> Option<KeyValue> {
        let record = self.take(Slot::of(revision)).or_else(|| self.sparse.remove(&revision))?;
        self.len -= 1;
        self.resident_bytes -= resident_bytes(&record);
        Some(record)
    }

    fn take(&mut self, slot: Slot) -> Option<KeyValue> {
        let series = &mut self.series[slot.series];
        // A miss copies nothing.
        series.get(slot.chunk)?[slot.at].as_ref()?;
        let chunk = series.get_mut(slot.chunk)?;
        let record = chunk[slot.at].take();
        if is_sparse(chunk)
            && let Some(chunk) = series.closed.remove(&slot.chunk)
        {
            self.dissolve(&chunk);
        }
        record
    }

    /// Moves the records of `chunk` to the sparse map.
    fn dissolve(&mut self, chunk: &Chunk) {
        let kept = chunk.iter().flatten().count();
        for record in chunk.iter().flatten().take(kept) {
            self.sparse.insert(record.revision(), record.clone());
        }
    }

    /// The records from revision `from` on, in revision order.
    pub fn from(&self, from: Revision) -> impl Iterator<Item = &KeyValue> {
        let [firsts, others] = [0, from.sub.max(1)].map(|sub| {
            let slot = Slot::of(Revision { sub, ..from });
            self.series[slot.series].from(slot.chunk, from)
        });
        let sparse = self.sparse.range(from..).map(|(revision, record)| (*revision, record));
        merged(firsts, merged(others, sparse)).map(|(_, record)| record)
    }
}

impl FromIterator<KeyValue> for History {
    fn from_iter<I: IntoIterator<Item = KeyValue>>(records: I) -> History {
        let mut history = History::default();
        records.into_iter().for_each(|record| history.push(record));
        history
    }
}

/// Looks up many records. Neighbouring keys are often written together, and then need no search.
pub struct Finder<'a> {
    history: &'a History,
    /// The chunk that was last looked for in each series.
    last: [Option<(Revision, Option<&'a Chunk>)>; 2],
}

impl<'a> Finder<'a> {
    /// The record at `revision`, unless it was removed.
    pub fn get(&mut self, revision: Revision) -> Option<&'a KeyValue> {
        let (history, slot) = (self.history, Slot::of(revision));
        let last = &mut self.last[slot.series];
        last.take_if(|(start, _)| *start != slot.chunk);
        let (_, chunk) =
            *last.get_or_insert_with(|| (slot.chunk, history.series[slot.series].get(slot.chunk)));
        chunk.and_then(|chunk| chunk[slot.at].as_ref()).or_else(|| history.sparse.get(&revision))
    }
}

fn is_sparse(chunk: &Chunk) -> bool {
    chunk.iter().flatten().count() <= SPARSE
}

fn merged<'a>(
    left: impl Iterator<Item = (Revision, &'a KeyValue)>,
    right: impl Iterator<Item = (Revision, &'a KeyValue)>,
) -> impl Iterator<Item = (Revision, &'a KeyValue)> {
    let (mut left, mut right) = (left.peekable(), right.peekable());
    std::iter::from_fn(move || {
        let bound = right.peek().map(|(revision, _)| *revision);
        left.next_if(|(revision, _)| bound.is_none_or(|bound| *revision < bound)).or_else(|| right.next())
    })
}

/// The memory that a record takes whatever the cache holds.
pub(crate) fn resident_bytes(record: &KeyValue) -> u64 {
    let value = if record.summary().is_some() { RECORD_OVERHEAD_BYTES } else { record.value_len() as u64 };
    RECORD_OVERHEAD_BYTES + record.key().len() as u64 + value
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn agrees_with_a_set(lengths in vec(prop_oneof![1..3_u32, 1..30_u32], 1..24), removed in vec(0..400_usize, 0..300)) {
            let subs = |(main, length)| (0..length).map(move |sub| Revision { main, sub });
            let all: Vec<Revision> = (2..).zip(lengths).flat_map(subs).collect();
            let mut history: History =
                all.iter().map(|at| KeyValue::tombstone(b"key", *at, Revision::default())).collect();
            let mut model: BTreeSet<Revision> = all.iter().copied().collect();
            for at in removed.into_iter().map(|at| all[at % all.len()]) {
                prop_assert_eq!(history.remove(at).map(|it| it.revision()), model.take(&at));
            }
            let mut finder = history.finder();
            for at in all {
                prop_assert_eq!(finder.get(at).map(KeyValue::revision), model.get(&at).copied());
                let found = history.from(at).map(KeyValue::revision);
                prop_assert!(found.take(2 * CHUNK).eq(model.range(at..).copied().take(2 * CHUNK)));
            }
            prop_assert_eq!(history.len(), model.len());
        }
    }
}
