//! Encodes a message chunk by chunk, and says which values it needs from the disk.

use std::collections::VecDeque;

use super::framing::message_prefix;
use crate::api::convert::response_encoder::{Encoded, KVS, RecordFields, Segment, put_record};
use crate::types::KeyValue;

enum Waiting {
    /// This many records of the batch, with the number of their field.
    Records(u32, usize),
    /// It needs no values.
    Segment(Segment),
}

/// The unsent rest of a message.
#[derive(Default)]
pub struct ChunkEncoder {
    segments: VecDeque<Segment>,
    /// The parts of the message that precede the segments, while their values are loaded.
    waiting: Vec<Waiting>,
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
        !self.segments.is_empty()
    }

    /// The next chunk, of about `full_bytes`; empty at the end of the message, or if a step of a range has found no record.
    /// Errors: the value of the next record is not in memory. [`ChunkEncoder::supply`] must then get that record.
    pub fn next_chunk(&mut self, full_bytes: usize) -> Result<Vec<u8>, KeyValue> {
        assert!(self.waiting.is_empty(), "a batch is supplied before it is encoded");
        while self.chunk.len() < full_bytes && self.has_more() {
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
                self.waiting.push(Waiting::Records(field, 1));
                return Err(record);
            }
            if is_range && matches!(self.segments.front(), Some(Segment::Range(..))) {
                // Its step has ended, perhaps among deleted keys.
                break;
            }
        }
        Ok(std::mem::take(&mut self.chunk))
    }

    /// Whether more values follow the one that is missing.
    pub fn has_values(&self) -> bool {
        self.segments.iter().any(has_values)
    }

    /// `missing` and the records after it, until they have `max_bytes`. They may belong to several operations of a
    /// transaction.
    pub fn batch(&mut self, missing: KeyValue, max_bytes: usize) -> Vec<KeyValue> {
        let (mut bytes, mut batch) = (missing.data_bytes(), vec![missing]);
        while bytes < max_bytes && self.has_more() {
            if let Some(segment) = self.segments.pop_front_if(|segment| !has_values(segment)) {
                bytes += size_of::<Waiting>();
                self.waiting.push(Waiting::Segment(segment));
                continue;
            }
            let (before, mut field) = (batch.len(), KVS);
            let is_range = matches!(self.segments.front(), Some(Segment::Range(..)));
            take_records(&mut self.segments, |of_record, _, record| {
                (bytes, field) = (bytes + record.data_bytes(), of_record);
                batch.push(record.clone());
                bytes < max_bytes
            });
            self.waiting.push(Waiting::Records(field, batch.len() - before));
            // A step in a range may take a whole turn.
            if is_range {
                break;
            }
        }
        batch
    }

    /// Takes the loaded copies of a [batch](ChunkEncoder::batch).
    pub fn supply(&mut self, mut loaded: Vec<KeyValue>) {
        while let Some(waiting) = self.waiting.pop() {
            self.segments.push_front(match waiting {
                Waiting::Records(field, count) => Segment::Records(
                    field,
                    RecordFields::ALL,
                    loaded.split_off(loaded.len() - count).into_iter(),
                ),
                Waiting::Segment(segment) => segment,
            });
        }
        assert!(loaded.is_empty(), "each record of a batch has its place");
    }
}

fn has_values(segment: &Segment) -> bool {
    matches!(segment, Segment::Records(_, shown, _) | Segment::Range(shown, _) if shown.has_value())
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::types::{KeyValueFields, Place, ValueFile};

    struct Unused;

    impl ValueFile for Unused {
        fn path(&self) -> &str {
            "unused"
        }

        fn read(&self, _: u64, _: &mut [u8]) -> std::io::Result<()> {
            unreachable!("the encoder reads nothing")
        }
    }

    fn loaded(key: &[u8]) -> KeyValue {
        KeyValue::new(KeyValueFields::default(), key, &[key[0]; 1000])
    }

    fn saved(key: &[u8]) -> KeyValue {
        let (summary, place) =
            (loaded(key).summary().expect("large"), Place { file: Arc::new(Unused), offset: 0 });
        KeyValue::stored(KeyValueFields::default(), key, summary, place)
    }

    /// The bytes of 20 operations with two records each, and the number of batches.
    fn encode(record: fn(&[u8]) -> KeyValue, batch_bytes: usize) -> (Vec<u8>, usize) {
        let operation = |number: u8| {
            let records = vec![record(&[number]), record(&[number + 100])].into_iter();
            [
                Segment::Bytes(vec![number]),
                Segment::Records(2 + u32::from(number % 2), RecordFields::ALL, records),
            ]
        };
        let mut encoder = ChunkEncoder::new(Encoded {
            length: 0,
            largest: 0,
            segments: (0..20).flat_map(operation).collect(),
        });
        let (mut bytes, mut batches) = (Vec::new(), 0);
        loop {
            match encoder.next_chunk(3000) {
                Ok(chunk) if chunk.is_empty() => return (bytes, batches),
                Ok(chunk) => bytes.extend(chunk),
                Err(missing) => {
                    let batch = encoder.batch(missing, batch_bytes);
                    encoder.supply(batch.iter().map(|record| loaded(record.key())).collect());
                    batches += 1;
                }
            }
        }
    }

    #[test]
    fn a_batch_spans_the_operations_of_a_transaction() {
        let (expected, _) = encode(loaded, 0);
        for (batch_bytes, batches) in [(0, 40), (4900, 8), (100_000, 1)] {
            assert_eq!(
                encode(saved, batch_bytes),
                (expected.clone(), batches),
                "in batches of {batch_bytes}"
            );
        }
    }
}
