//! Reads all that is intact of a damaged log, also behind the damage, and replaces a log whose damage has cost nothing.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use super::log_state::{LogState, next_index};
use super::open::load;
use super::segment::{DIRECTORY, list, segment_name};
use super::{WalError, newest_segment};
use crate::runtime::{Disk, Runtime, replace_file};
use crate::store::codec::log::sector::{SECTOR_BYTES, SECTOR_DATA_BYTES, file_bytes, stamped};
use crate::store::codec::log::{
    BatchBuilder, EntryRef, Record, Remainder, SegmentImage, SegmentStart, next_batch, remainder,
};
use crate::types::{LogEntry, LogPosition, Vote, is_unreadable};

/// More starts than a damaged stretch is likely to hide. A request ID must not repeat.
const SKIPPED_INCARNATIONS: u64 = 1 << 16;

#[derive(Debug, Default)]
pub(crate) struct Remains {
    /// By index, with gaps. Purged entries are among them for as long as their segments exist.
    pub entries: BTreeMap<u64, LogEntry>,
    state: LogState,
    /// Whether no damage follows the last entry, so that it really is the last.
    pub has_end: bool,
    /// The same for the vote.
    has_vote: bool,
    /// The checksum of the last intact batch.
    chain: Option<u32>,
    newest_generation: u64,
}

/// Reads the log in `folder`, which belongs to the data directory `root`, and keeps its entries from index `from` on.
pub(crate) async fn read<R: Runtime>(
    root: &R::Disk,
    folder: &R::Disk,
    from: u64,
) -> Result<Remains, WalError> {
    let segments = match list(folder).await {
        Err(WalError::Io { error, .. }) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed?.segments,
    };
    let (mut remains, mut newest_started) = (Remains::default(), 0);
    for generation in segments {
        remains.newest_generation = generation;
        match load::<R>(folder, &segment_name(generation)).await {
            Ok((_, image)) if remains.add_segment(generation, &image, from) => newest_started = generation,
            Ok(_) => {}
            Err(WalError::Io { error, .. }) if is_unreadable(&error) => remains.note_gap(),
            Err(error) => return Err(error),
        }
    }
    match newest_segment::verify(root, newest_started).await {
        Ok(()) => {}
        Err(error) if error.is_inconclusive() => return Err(error),
        Err(_) => remains.note_gap(),
    }
    Ok(remains)
}

impl Remains {
    pub fn last(&self) -> Option<LogPosition> {
        self.state.last
    }

    pub fn purged(&self) -> Option<LogPosition> {
        self.state.purged
    }

    pub fn committed(&self) -> Option<LogPosition> {
        self.state.committed
    }

    fn note_gap(&mut self) {
        (self.has_end, self.has_vote) = (false, false);
    }

    /// Returns whether the segment has a batch.
    fn add_segment(&mut self, generation: u64, image: &SegmentImage, from: u64) -> bool {
        let (mut end, mut is_shortened) = (0, false);
        while let Some(batch) = next_batch(generation, &image.bytes, end) {
            if self.chain.replace(batch.crc) != Some(batch.previous) {
                self.note_gap();
            }
            for record in batch.records() {
                let Ok((record, _)) = record.inspect_err(|_| self.note_gap()) else { break };
                if let Record::SegmentStart(start) = record {
                    is_shortened = start.file_bytes > (image.stamps.len() * SECTOR_BYTES) as u64;
                }
                self.apply(record, from);
            }
            end = batch.end;
        }
        let is_end = match remainder(generation, image, end) {
            // A cut through the unused part of the file loses nothing.
            Remainder::Nothing => {
                !is_shortened || end as usize + 2 * SECTOR_BYTES <= image.stamps.len() * SECTOR_DATA_BYTES
            }
            Remainder::Torn => !is_shortened,
            Remainder::Damaged => false,
        };
        if !is_end {
            self.note_gap();
        }
        end > 0
    }

    fn apply(&mut self, record: Record<'_>, from: u64) {
        match record {
            Record::SegmentStart(start) => self.end_at(start.last),
            Record::Incarnation(incarnation) => self.state.incarnation = incarnation,
            Record::Vote(vote) => (self.state.vote, self.has_vote) = (Some(vote), true),
            Record::Committed(position) => self.state.committed = position,
            Record::Purged(position) => {
                if self.state.purged < Some(position)
                    && self.entries.get(&position.index).is_none_or(|it| it.position != position)
                {
                    // A snapshot has replaced them, so they may be of another leader.
                    let committed = next_index(self.state.committed.filter(|at| at.index < position.index));
                    self.entries.retain(|index, _| !(committed..=position.index).contains(index));
                }
                self.state.purge(position);
            }
            Record::Truncated(after) => self.end_at(self.state.purged.max(after)),
            Record::Entry(entry) => {
                self.end_at(Some(entry.position));
                self.entries
                    .extend((entry.position.index >= from).then(|| (entry.position.index, entry.to_entry())));
            }
        }
    }

    fn end_at(&mut self, last: Option<LogPosition>) {
        let mut kept = next_index(last);
        if !self.has_end && last.map(|at| at.term) != self.state.last.map(|at| at.term) {
            // Within the gap, another leader may have replaced the entries that were not committed.
            kept = kept.min(next_index(self.state.committed));
        }
        while self.entries.last_entry().filter(|it| *it.key() >= kept).map(|it| it.remove()).is_some() {}
        (self.state.last, self.has_end) = (last, true);
    }

    /// The log that continues a checkpoint which ends at `applied`, unless it would lack an entry or the vote.
    /// `only_member` is the ID of a member without peers, which has never voted for another.
    pub fn mended(mut self, applied: Option<LogPosition>, only_member: Option<u64>) -> Option<Mended> {
        let (last, entries) =
            (self.state.last.filter(|_| self.has_end)?, self.entries.split_off(&next_index(applied)));
        if entries.len() as u64 != (last.index + 1).checked_sub(next_index(applied))? {
            return None;
        }
        let vote = match self.state.vote {
            Some(vote) if self.has_vote => vote,
            vote => Vote {
                term: vote.map_or(0, |it| it.term).max(last.term) + 1,
                voted_for: Some(only_member?),
                committed: false,
            },
        };
        // Segments below a gap in the generations count as purged, so the next start removes the damaged ones.
        let generation = self.newest_generation + 2;
        let state = [Record::Incarnation(self.state.incarnation + SKIPPED_INCARNATIONS), Record::Vote(vote)];
        let records = state.into_iter().chain(applied.map(Record::Purged));
        let records = records.chain(entries.values().map(|entry| Record::Entry(EntryRef::new(entry))));
        let records: Vec<Record<'_>> =
            records.chain([Record::Committed(self.state.committed.max(applied))]).collect();
        let encode = |file_bytes| {
            let mut batch = BatchBuilder::new(generation, 0, 0, 0);
            batch.push(&Record::SegmentStart(SegmentStart { previous: None, last: applied, file_bytes }));
            records.iter().for_each(|record| _ = batch.push(record));
            batch.finish().0
        };
        let length = file_bytes(encode(0).len() as u64);
        Some(Mended { generation, segment: stamped(generation, &encode(length)) })
    }
}

/// One segment that replaces a damaged log.
#[derive(Debug)]
pub(crate) struct Mended {
    generation: u64,
    segment: Vec<u8>,
}

impl Mended {
    /// Replaces the log of the data directory `root`, atomically.
    pub async fn write(self, root: &impl Disk) -> io::Result<()> {
        replace_file(&root.subdirectory(DIRECTORY), &segment_name(self.generation), self.segment).await
    }
}
