//! Copies the live records of tables to new ones: to replace a corrupt table, to return the space of removed records, to
//! merge small tables, and to change their encoding after an upgrade or for a downgrade. Saves go on meanwhile, and the
//! first one afterwards switches to the new tables.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use super::error::CheckpointError;
use super::layout::Table;
use super::tables::{Rewritten, Tables};
use super::writer::{LARGE_STEP_BYTES, SMALL_STEP_BYTES, TableWriter};
use crate::runtime::Runtime;
use crate::types::{KeyValue, Revision, Value};

/// Garbage is left alone up to this part of the live bytes...
const GARBAGE_PART: u64 = 8;
/// ... and up to this part of a table.
const TABLE_PART: u64 = 8;

/// Which tables are worth rewriting besides corrupt ones and those with another encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Thoroughness {
    /// Those with the most garbage, while there is much, and small neighbours.
    Usual,
    /// Also all with any garbage whose number is below this one.
    AllBelow(u64),
}

/// A rewrite in progress. Dropping it gives it up.
pub(crate) struct Rewrite<R: Runtime> {
    sources: Vec<u64>,
    /// All records of a view in this range are in the sources.
    pub revisions: RangeInclusive<Revision>,
    /// Whether it should not pause: a table is corrupt, or garbage grows faster than it goes.
    pub is_urgent: bool,
    generation: u64,
    writer: TableWriter<R>,
}

impl<R: Runtime> Rewrite<R> {
    pub fn sources(&self) -> &[u64] {
        &self.sources
    }

    /// Appends a record with its value. Blocks.
    pub fn push(&mut self, record: &KeyValue, value: Value<'_>) -> Result<(), CheckpointError> {
        self.writer_for(record).push(record, value)
    }

    /// The same with bytes that only have the length of its value.
    pub fn push_corrupt(&mut self, record: &KeyValue, value: &[u8]) -> Result<(), CheckpointError> {
        self.writer_for(record).push_corrupt(record, value)
    }

    fn writer_for(&mut self, record: &KeyValue) -> &mut TableWriter<R> {
        assert!(self.revisions.contains(&record.revision()), "a rewrite takes the records of its sources");
        &mut self.writer
    }

    /// Makes the new tables durable. Blocks.
    pub fn finish(mut self) -> Result<Finished, CheckpointError> {
        let (tables, placed) = (self.writer.finish()?, Arc::new(std::mem::take(&mut self.writer.placed)));
        Ok(Finished {
            rewritten: Rewritten { sources: self.sources, tables, placed },
            generation: self.generation,
        })
    }
}

/// The tables of a rewrite, for [`Tables::adopt`].
pub(crate) struct Finished {
    rewritten: Rewritten,
    generation: u64,
}

impl<R: Runtime> Tables<R> {
    /// Above the numbers of all tables that exist now.
    pub fn next_number(&self) -> u64 {
        self.folder.next_number()
    }

    /// For a rewrite of all of them.
    #[cfg(test)]
    pub fn thorough(&self) -> Thoroughness {
        Thoroughness::AllBelow(self.next_number())
    }

    /// Begins the most useful rewrite, without the tables `skipped`. There must be no other in progress, and its view
    /// must be taken before the checkpoint changes.
    pub fn begin_rewrite(&mut self, thoroughness: Thoroughness, skipped: &[u64]) -> Option<Rewrite<R>> {
        if self.rewritten.is_some() {
            return None;
        }
        let spared_revision = self.folder.activity.garbage.spared_revision();
        let is_spared = |table: &&Table| {
            table.revisions().start().main <= spared_revision && !table.claim.open.is_damaged()
        };
        let spared = self.layout.tables.iter().filter(is_spared).map(Table::number);
        let skipped: Vec<u64> = spared.chain(skipped.iter().copied()).collect();
        let sources = &self.layout.tables[self.choose(thoroughness, &skipped)?];
        let (first, last) = sources.first().zip(sources.last())?;
        let (live, garbage) = self.folder.activity.live_and_garbage_bytes();
        let is_urgent = first.claim.open.is_damaged() || garbage > live / 5;
        let rewrite = Rewrite {
            sources: sources.iter().map(Table::number).collect(),
            revisions: *first.revisions().start()..=*last.revisions().end(),
            is_urgent,
            generation: self.generation,
            writer: TableWriter::new(
                self.folder.clone(),
                None,
                self.encoding?,
                if is_urgent { LARGE_STEP_BYTES } else { SMALL_STEP_BYTES },
            ),
        };
        assert!(
            !rewrite.sources.iter().any(|it| skipped.contains(it)),
            "a rewrite leaves skipped tables alone"
        );
        self.appendable.take_if(|number| rewrite.sources.contains(number));
        Some(rewrite)
    }

    fn choose(&self, thoroughness: Thoroughness, skipped: &[u64]) -> Option<Range<usize>> {
        let tables =
            || self.layout.tables.iter().enumerate().filter(|(_, table)| !skipped.contains(&table.number()));
        let table_bytes = self.folder.table_bytes();
        let [live, garbage] =
            [Table::live_bytes, Table::garbage_bytes].map(|it| self.layout.uncompressed(it));
        let has_much = garbage > (live / GARBAGE_PART).max(table_bytes / TABLE_PART);
        let is_wasteful = |table: &Table| match thoroughness {
            Thoroughness::AllBelow(number) => table.number() < number && table.garbage_bytes() > 0,
            // Skipped tables may hold the garbage, and others would be copied for next to nothing.
            Thoroughness::Usual => has_much && table.garbage_bytes() > table.live_bytes() / GARBAGE_PART,
        };
        let damaged = tables().find(|(_, table)| table.claim.open.is_damaged());
        let wasteful = tables().filter(|(_, table)| is_wasteful(table));
        let emptiest = || {
            wasteful.min_by_key(|(_, table)| u128::from(table.live_bytes()) * 1024 / u128::from(table.length))
        };
        let unconverted = || {
            let found = tables().find(|(_, table)| self.encoding.is_some_and(|it| !table.has_only(it)));
            sometimes!("a table is converted to another encoding", found.is_some());
            found
        };
        let one = damaged.or_else(emptiest).or_else(unconverted);
        one.map(|(at, _)| at..at + 1).or_else(|| self.small_neighbours(skipped, table_bytes / 2))
    }

    /// Two or more tables in a row with at most `max_bytes` together, without compression.
    fn small_neighbours(&self, skipped: &[u64], max_bytes: u64) -> Option<Range<usize>> {
        let is_closed =
            |table: &Table| Some(table.number()) != self.appendable && !skipped.contains(&table.number());
        let sizes: Vec<u64> = self
            .layout
            .tables
            .iter()
            .map(|it| if is_closed(it) { it.uncompressed(it.live_bytes()) } else { u64::MAX })
            .collect();
        let run = |start: usize| {
            let sums = sizes[start..].iter().scan(0_u64, |sum, size| {
                *sum = sum.saturating_add(*size);
                Some(*sum)
            });
            start..start + sums.take_while(|sum| *sum <= max_bytes).count()
        };
        (0..sizes.len()).map(run).find(|run| run.len() > 1)
    }

    /// Lets the next save switch to the tables of a rewrite, unless a snapshot has replaced the state meanwhile.
    pub fn adopt(&mut self, finished: Finished) {
        assert!(self.rewritten.is_none(), "there is one rewrite at a time");
        sometimes!("a snapshot overtakes the rewrite of a table", finished.generation != self.generation);
        self.rewritten = (finished.generation == self.generation).then_some(finished.rewritten);
    }
}
