//! Encodes a message chunk by chunk, and says which values it needs from the disk.

use std::collections::VecDeque;

use super::framing::message_prefix;
use crate::server::convert::response_encoder::{Encoded, KVS, RecordFields, Segment, put_loaded, put_record};
use crate::types::KeyValue;

/// The unsent rest of a message.
#[derive(Default)]
pub struct ChunkEncoder {
    segments: VecDeque<Segment>,
    /// Records that precede the segments, with the number of their field. They have their values.
    loaded: VecDeque<KeyValue>,
    field: u32,
    /// The beginning of the next chunk. It is held back, so that an error can still take the place of a short message.
    chunk: Vec<u8>,
}

impl ChunkEncoder {
    /// `message` behind its gRPC prefix.
    pub fn new(message: Encoded) -> Self {
        let (mut segments, prefix) = (VecDeque::from(message.segments), message_prefix(message.length));
        match segments.front_mut() {
            Some(Segment::Bytes(bytes)) => drop(bytes.splice(..0, prefix)),
            _ => segments.push_front(Segment::Bytes(prefix.to_vec())),
        }
        ChunkEncoder { segments, ..ChunkEncoder::default() }
    }

    /// Number of records that it refers to.
    pub fn records(&self) -> usize {
        self.segments.iter().map(Segment::records).sum()
    }

    pub fn has_more(&self) -> bool {
        !self.segments.is_empty() || !self.loaded.is_empty()
    }

    /// The next chunk, of about `full_bytes`; empty at the end of the message, or if a step of a range has found no record.
    /// Errors: the value of the next record is not in memory. [`ChunkEncoder::supply`] must then get that record.
    pub fn next_chunk(&mut self, full_bytes: usize) -> Result<Vec<u8>, KeyValue> {
        while self.chunk.len() < full_bytes && self.has_more() {
            if let Some(record) = self.loaded.pop_front() {
                put_loaded(self.field, &record, RecordFields::ALL, &mut self.chunk);
                continue;
            }
            if let Some(Segment::Bytes(bytes)) = self.segments.front_mut() {
                if self.chunk.is_empty() {
                    std::mem::swap(&mut self.chunk, bytes)
                } else {
                    self.chunk.append(bytes)
                }
            }
            let is_range = matches!(self.segments.front(), Some(Segment::Range(..)));
            let (chunk, mut missing) = (&mut self.chunk, None);
            take_records(&mut self.segments, |field, shown, record| {
                if !put_record(field, record, shown, chunk) {
                    missing = Some((field, record.clone()));
                }
                missing.is_none() && chunk.len() < full_bytes
            });
            if let Some((field, record)) = missing {
                self.field = field;
                return Err(record);
            }
            if is_range && matches!(self.segments.front(), Some(Segment::Range(..))) {
                // Its step has ended, perhaps among deleted keys.
                break;
            }
        }
        Ok(std::mem::take(&mut self.chunk))
    }

    /// Whether more records of the same field follow the one that is missing.
    pub fn has_records(&self) -> bool {
        match self.segments.front() {
            Some(Segment::Records(field, shown, _)) => *field == self.field && shown.has_value(),
            Some(Segment::Range(shown, _)) => self.field == KVS && shown.has_value(),
            Some(Segment::Bytes(_)) | None => false,
        }
    }

    /// `missing` and those records, until they have `max_bytes`.
    pub fn batch(&mut self, missing: KeyValue, max_bytes: usize) -> Vec<KeyValue> {
        let (mut bytes, mut batch) = (missing.data_bytes(), vec![missing]);
        if self.has_records() && bytes < max_bytes {
            take_records(&mut self.segments, |_, _, record| {
                bytes += record.data_bytes();
                batch.push(record.clone());
                bytes < max_bytes
            });
        }
        batch
    }

    /// Takes the loaded copies of a [batch](ChunkEncoder::batch).
    pub fn supply(&mut self, loaded: Vec<KeyValue>) {
        assert!(self.loaded.is_empty(), "a batch is encoded before the next one is loaded");
        self.loaded = loaded.into();
    }
}

/// Passes records of the first segment to `take` until that returns false. Removes the segment if it has no more.
fn take_records(
    segments: &mut VecDeque<Segment>,
    mut take: impl FnMut(u32, RecordFields, &KeyValue) -> bool,
) {
    let has_more = match segments.front_mut() {
        Some(Segment::Records(field, shown, records)) => {
            while records.next().is_some_and(|record| take(*field, *shown, &record)) {}
            records.len() > 0
        }
        Some(Segment::Range(shown, range)) => range.step(|record| take(KVS, *shown, record)),
        Some(Segment::Bytes(_)) | None => false,
    };
    if !has_more {
        segments.pop_front();
    }
}
