//! The pure part of recovery: computes the log's state from the bytes of its segments.
//!
//! It does no I/O, so `etched util log dump` and the fuzz targets use it too.

use crate::store::codec::CodecError;
use crate::store::codec::log::sector::{SECTOR_BYTES, file_offset};
use crate::store::codec::log::{
    Batch, BatchError, Extent, Record, Remainder, SegmentEnd, SegmentImage, SegmentStart, batch_at,
    next_batch, remainder,
};

use super::WalError;
use super::index::{Index, Slot};
use super::log_state::{LogState, next_index};
use super::segment::segment_name;

/// One segment after its replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayedSegment {
    /// The segment's generation.
    pub generation: u64,
    /// End of the last valid batch.
    pub end: u32,
    /// Highest index of any entry ever written to the segment.
    pub max_index: Option<u64>,
}

/// End of the newest segment, where the next batch goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tail {
    /// The segment's generation.
    pub generation: u64,
    /// End of the last valid batch.
    pub end: u32,
    /// Bytes below this are known to be durable. Bytes from here to `end` may only be in a cache.
    ///
    /// Invariant: `durable <= end`.
    pub durable: u32,
    /// Checksum of the last valid batch.
    pub crc: u32,
}

/// The log after all segments replayed so far.
#[derive(Debug, Default)]
pub struct Replay {
    /// Vote, positions and incarnation.
    pub state: LogState,
    /// Location of each entry.
    pub index: Index,
    /// The segments, oldest first.
    ///
    /// Invariant: generations are consecutive.
    pub segments: Vec<ReplayedSegment>,
    /// End of the newest segment; `None` before the first.
    pub tail: Option<Tail>,
    /// Whether a crash interrupted the write of a batch behind the tail.
    pub is_torn: bool,
}

/// Whether a segment was ever in use, because the write of its first batch was completed. A crash while a segment is
/// created leaves one that was not, always the newest.
pub fn is_started(generation: u64, image: &SegmentImage) -> bool {
    match batch_at(generation, &image.bytes, 0) {
        Ok(_) | Err(BatchError::Format(_)) => true,
        Err(BatchError::Absent) => {
            remainder(generation, image, 0) == Remainder::Damaged
                || durable_after(generation, image, 0).is_some()
        }
    }
}

impl Replay {
    /// Replays the next segment. Segments must come oldest first, without gaps, and pass [`is_started`].
    /// `visit` is called for every record with the offset of its batch.
    pub fn segment(
        &mut self,
        file: &str,
        generation: u64,
        image: &SegmentImage,
        mut visit: impl FnMut(u32, &Record<'_>),
    ) -> Result<(), WalError> {
        let corrupt = |offset: u32, reason: String| WalError::Corrupt {
            file: file.to_owned(),
            offset: file_offset(offset),
            reason,
        };
        let format = |offset: u32, error| WalError::Format {
            file: file.to_owned(),
            offset: file_offset(offset),
            error,
        };
        let before = self.tail;
        debug_assert!(before.is_none_or(|tail| tail.generation.checked_add(1) == Some(generation)));
        let mut tail = Tail { generation, end: 0, durable: 0, crc: before.map_or(0, |tail| tail.crc) };
        self.segments.push(ReplayedSegment { generation, end: 0, max_index: None });
        loop {
            let batch = match batch_at(generation, &image.bytes, tail.end) {
                Ok(batch) if is_next(&batch, &tail, before) => batch,
                Ok(batch) if batch.offset == 0 => return Err(wrong_end(before, file)),
                Ok(_) | Err(BatchError::Absent) => break,
                Err(BatchError::Format(error)) => return Err(format(tail.end, error)),
            };
            if batch.offset == 0 {
                self.start_segment(&batch, before).map_err(|reason| corrupt(0, reason))?;
                check_length(file, &batch, image)?;
            }
            for record in batch.records() {
                let (record, extent) = record.map_err(|error| match error {
                    CodecError::Kind { .. } => format(batch.offset, error),
                    other => corrupt(batch.offset, other.to_string()),
                })?;
                visit(batch.offset, &record);
                self.apply(generation, &record, extent).map_err(|reason| corrupt(extent.offset, reason))?;
            }
            let durable = tail.durable.max(batch.durable);
            tail = Tail { generation, end: batch.end, durable, crc: batch.crc };
        }
        self.is_torn = check_end(generation, image, tail.end).map_err(|reason| corrupt(tail.end, reason))?;
        self.segments.last_mut().expect("pushed above").end = tail.end;
        self.tail = Some(tail);
        Ok(())
    }

    /// Ends the replay. Fails if an entry that was not purged is in no segment.
    pub fn finish(self, oldest_file: &str) -> Result<Replay, WalError> {
        let (from, to) = (next_index(self.state.purged), self.index.first());
        if to > from {
            return Err(WalError::Missing { from, to, file: oldest_file.to_owned() });
        }
        Ok(self)
    }

    /// Checks a segment's first batch against the end of the segment before it.
    fn start_segment(&mut self, batch: &Batch<'_>, before: Option<Tail>) -> Result<(), String> {
        let Some(Ok((Record::SegmentStart(SegmentStart { previous, last, .. }), _))) = batch.records().next()
        else {
            return Err("the segment does not begin with the log's state before it".into());
        };
        let Some(tail) = before else {
            self.state.last = last;
            self.index = Index::starting_at(next_index(last));
            return Ok(());
        };
        if previous != Some(SegmentEnd { generation: tail.generation, end: tail.end }) {
            return Err(format!(
                "segment {} ends at {}, but this one follows {previous:?}",
                tail.generation,
                file_offset(tail.end)
            ));
        }
        if last != self.state.last {
            return Err(format!(
                "the segment begins after entry {last:?}, but the one before it ends with {:?}",
                self.state.last
            ));
        }
        Ok(())
    }

    fn apply(&mut self, generation: u64, record: &Record<'_>, extent: Extent) -> Result<(), String> {
        match record {
            Record::SegmentStart(_) => {}
            Record::Incarnation(incarnation) => self.state.incarnation = *incarnation,
            Record::Vote(vote) => self.state.vote = Some(*vote),
            Record::Committed(position) => self.state.committed = *position,
            Record::Purged(position) => {
                self.state.purge(*position);
                self.index.purge(next_index(self.state.purged));
            }
            Record::Truncated(after) => {
                self.state.truncate(*after);
                self.index.truncate(next_index(self.state.last));
            }
            Record::Entry(entry) => {
                let (index, expected) = (entry.position.index, next_index(self.state.last));
                if index != expected {
                    return Err(format!("found entry {index}, expected {expected}"));
                }
                self.state.last = Some(entry.position);
                self.index.push(Slot { position: entry.position, location: Some((generation, extent)) });
                let segment = self.segments.last_mut().expect("a record lies in a segment");
                segment.max_index = segment.max_index.max(Some(index));
            }
        }
        Ok(())
    }
}

/// Checks that the last valid batch of a segment, which ends at `end`, is followed by no damaged one. Returns whether a
/// torn one follows.
fn check_end(generation: u64, image: &SegmentImage, end: u32) -> Result<bool, String> {
    if let Some(proof) = durable_after(generation, image, end) {
        let (offset, durable) = (file_offset(proof.offset), file_offset(proof.durable));
        return Err(format!("the batch at {offset} was written when everything below {durable} was durable"));
    }
    if end == 0 {
        return Err("the segment's first batch is missing".into());
    }
    match remainder(generation, image, end) {
        Remainder::Nothing => Ok(false),
        Remainder::Torn => Ok(true),
        Remainder::Damaged => Err("the batch here was written completely and changed later".into()),
    }
}

/// Checks that a segment's file is as long as its first batch says. A reused file may end within a sector, which holds nothing.
fn check_length(file: &str, batch: &Batch<'_>, image: &SegmentImage) -> Result<(), WalError> {
    let found = (image.stamps.len() * SECTOR_BYTES) as u64;
    match batch.records().next() {
        Some(Ok((Record::SegmentStart(SegmentStart { file_bytes, .. }), _)))
            if found + SECTOR_BYTES as u64 <= file_bytes =>
        {
            Err(WalError::Shortened { file: file.to_owned(), file_bytes, found })
        }
        _ => Ok(()),
    }
}

/// The error of a segment whose successor `next_file` begins after a different last batch.
fn wrong_end(tail: Option<Tail>, next_file: &str) -> WalError {
    let (generation, end) = tail.map_or((0, 0), |tail| (tail.generation, tail.end));
    let reason = format!("the last valid batch ends here, but {next_file} follows another one");
    WalError::Corrupt { file: segment_name(generation), offset: file_offset(end), reason }
}

/// Whether `batch` continues the chain of checksums at `tail`. The first batch of the oldest segment has no
/// predecessor to check.
fn is_next(batch: &Batch<'_>, tail: &Tail, before: Option<Tail>) -> bool {
    (batch.offset == 0 && before.is_none()) || batch.previous == tail.crc
}

/// A batch after `end` which proves that bytes beyond `end` were durable. Then `end` is damage, not a torn
/// tail.
fn durable_after(generation: u64, image: &SegmentImage, end: u32) -> Option<Batch<'_>> {
    let mut from = end;
    while let Some(batch) = next_batch(generation, &image.bytes, from) {
        if batch.durable > end {
            return Some(batch);
        }
        from = batch.end;
    }
    None
}
