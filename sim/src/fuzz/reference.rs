//! The content of a log after each batch, from a simple reader of undamaged files. It shares only the decoders
//! with the recovery.

use etched::store::codec::log::sector::file_offset;
use etched::store::codec::log::{Record, SegmentImage, batch_at};
use etched::store::wal::parse_segment_name;
use etched::types::{LogEntry, LogPosition, Vote};

use super::image::Image;

/// The content of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// The last vote.
    pub vote: Option<Vote>,
    /// Position of the last purged entry.
    pub purged: Option<LogPosition>,
    /// The entries that were not purged.
    pub entries: Vec<LogEntry>,
    /// Position of the last entry, also if it is purged.
    pub last: Option<LogPosition>,
    /// Starts so far.
    pub incarnation: u64,
}

/// One batch of an image.
#[derive(Clone, Debug)]
pub struct Step {
    /// The file of the batch.
    pub file: String,
    /// Offset of its first byte in the file.
    pub offset: u64,
    /// Offset behind its last byte in the file.
    pub end: u64,
    /// The part of the file below this offset was durable when the batch was written.
    pub durable: u64,
    /// The content of the log after it.
    pub held: Held,
}

/// All batches of `image`, oldest first.
pub fn steps(image: &Image) -> Vec<Step> {
    let (mut steps, mut held) = (Vec::new(), Held::default());
    // All names have the same length, so their order is that of the generations.
    for (file, bytes) in image {
        let Some(generation) = parse_segment_name(file) else { continue };
        let (image, mut at) = (SegmentImage::new(bytes.clone()), 0);
        while let Ok(batch) = batch_at(generation, &image.bytes, at) {
            for record in batch.records() {
                held.record(&record.expect("an undamaged record").0, steps.is_empty());
            }
            let [offset, end, durable] = [batch.offset, batch.end, batch.durable].map(file_offset);
            steps.push(Step { file: file.clone(), offset, end, durable, held: held.clone() });
            at = batch.end;
        }
    }
    steps
}

impl Held {
    fn record(&mut self, record: &Record<'_>, is_first_batch: bool) {
        match record {
            Record::SegmentStart(start) if is_first_batch => self.last = start.last,
            Record::SegmentStart(_) | Record::Committed(_) => {}
            Record::Incarnation(incarnation) => self.incarnation = *incarnation,
            Record::Vote(vote) => self.vote = Some(*vote),
            Record::Purged(position) => {
                self.purged = self.purged.max(Some(*position));
                self.entries.retain(|entry| entry.position.index > position.index);
                if self.entries.is_empty() && self.last.is_none_or(|last| last.index < position.index) {
                    self.last = self.purged;
                }
            }
            Record::Truncated(after) => {
                let keep = |entry: &LogEntry| after.is_some_and(|after| entry.position.index <= after.index);
                self.entries.retain(keep);
                self.last = self.purged.max(*after);
            }
            Record::Entry(entry) => {
                self.entries.push(entry.to_entry());
                self.last = Some(entry.position);
            }
        }
    }
}
