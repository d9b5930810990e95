//! Reads a log of format 1 by the recovery rules of that format.

use super::files::read_segment;
use crate::legacy::format_1::codec::batch::Segment;
use crate::runtime::Disk;
use crate::store::codec::CodecError;
use crate::store::codec::log::Record;
use crate::store::wal::{WalError, segment_name};
use crate::types::LogPosition;

/// The log after the segments that were read so far.
#[derive(Default)]
pub(crate) struct LogReader {
    tail: Option<Tail>,
    /// Index of the first entry in the segments.
    first: u64,
    pub(super) purged: Option<LogPosition>,
    pub(super) last: Option<LogPosition>,
    /// Offset of an incomplete batch at the end of the last segment.
    pub(crate) torn_at: Option<usize>,
}

/// The last valid batch.
#[derive(Clone, Copy)]
struct Tail {
    generation: u64,
    end: usize,
    crc: u32,
}

/// The index after `position`.
pub(super) fn next_index(position: Option<LogPosition>) -> u64 {
    position.map_or(0, |position| position.index.saturating_add(1))
}

fn corrupt(generation: u64, offset: usize, reason: impl Into<String>) -> WalError {
    WalError::Corrupt { file: segment_name(generation), offset: offset as u64, reason: reason.into() }
}

impl LogReader {
    /// Reads the segments `generations` of a data directory, and calls `visit` for each record.
    pub(super) async fn read<D: Disk>(
        disk: &D,
        generations: &[u64],
        mut visit: impl FnMut(&Record<'_>) -> Result<(), CodecError>,
    ) -> Result<LogReader, WalError> {
        let mut reader = LogReader::default();
        for &generation in generations {
            let bytes = read_segment(disk, generation).await;
            let bytes = bytes.map_err(|error| WalError::Io { file: segment_name(generation), error })?;
            reader.segment(Segment { generation, bytes: &bytes }, |_, records| {
                records.iter().try_for_each(&mut visit)
            })?;
        }
        reader.finish(generations.first().copied().unwrap_or(0))?;
        Ok(reader)
    }

    /// Reads the next segment, and calls `visit` with the offset and the records of each batch.
    pub(crate) fn segment(
        &mut self,
        segment: Segment<'_>,
        mut visit: impl FnMut(usize, &[Record<'_>]) -> Result<(), CodecError>,
    ) -> Result<(), WalError> {
        let (generation, mut end) = (segment.generation, 0);
        while let Some(batch) = segment.batch_at(end) {
            if let Some(tail) = self.tail.filter(|tail| tail.crc != batch.previous) {
                if end > 0 {
                    break;
                }
                let reason = "the last valid batch ends here, but the next segment follows another one";
                return Err(corrupt(tail.generation, tail.end, reason));
            }
            let undecodable = |error: CodecError| corrupt(generation, end, error.to_string());
            let records = batch.records().map_err(undecodable)?;
            for record in &records {
                self.apply(record).map_err(|reason| corrupt(generation, end, reason))?;
            }
            visit(end, &records).map_err(undecodable)?;
            end = batch.end;
            self.tail = Some(Tail { generation, end, crc: batch.crc });
        }
        if let Some(proof) = segment.durable_after(end) {
            let reason = format!(
                "the batch at {} was written when everything below {} was durable",
                proof.offset, proof.durable
            );
            return Err(corrupt(generation, end, reason));
        }
        if end == 0 {
            return Err(corrupt(generation, 0, "the segment's first batch is missing"));
        }
        if segment.ends_inside(end) {
            return Err(corrupt(generation, end, "the file ends inside this batch"));
        }
        self.torn_at = segment.head_at(end).map(|_| end);
        Ok(())
    }

    /// Fails if an entry that was not purged is in no segment. `oldest` is the generation of the first segment.
    pub(crate) fn finish(&self, oldest: u64) -> Result<(), WalError> {
        let (from, to) = (next_index(self.purged), self.first);
        if from < to { Err(WalError::Missing { from, to, file: segment_name(oldest) }) } else { Ok(()) }
    }

    fn apply(&mut self, record: &Record<'_>) -> Result<(), String> {
        match *record {
            Record::SegmentStart(start) if self.tail.is_none() => {
                (self.last, self.first) = (start.last, next_index(start.last));
            }
            Record::Purged(position) => {
                self.purged = self.purged.max(Some(position));
                if next_index(self.last) < next_index(self.purged) {
                    self.last = self.purged;
                }
            }
            Record::Truncated(after) => {
                self.last = self.purged.max(after);
                self.first = self.first.min(next_index(self.last));
            }
            Record::Entry(entry) => {
                let (index, expected) = (entry.position.index, next_index(self.last));
                if index != expected {
                    return Err(format!("found entry {index}, expected {expected}"));
                }
                self.last = Some(entry.position);
            }
            Record::SegmentStart(_) | Record::Incarnation(_) | Record::Vote(_) | Record::Committed(_) => {}
        }
        Ok(())
    }
}
