//! The records of a compressed snapshot, as [blocks](super::block).
//!
//! ```text
//! payload = | block ... | length of its index: u32 |
//! ```
//!
//! A long payload is cut into several chunks, each of which ends with a byte that is 1 in the last.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::CodecError;
use super::block::{BlockBuilder, Index, Location, MAX_PACKED_BYTES, WholePacks};
use super::compressed::Encoding;
use super::frame::{self, HEAD_BYTES, Kind, MAX_PAYLOAD_BYTES};
use super::table::Entry;
use crate::types::compression::{Corrupt, MAX_PLAIN_BYTES};
use crate::types::{KeyValue, Place, ValueFile};

const SUBJECT: &str = "block of a snapshot";
/// A member with little memory accepts only short chunks.
const PART_BYTES: usize = 512 * 1024;
/// The records with which a sender ends a block at the latest.
pub(super) const MAX_RECORD_BYTES: usize = 2 * MAX_PACKED_BYTES as usize;
/// So no block has more in its packs.
const MAX_UNPACKED_BYTES: usize = MAX_RECORD_BYTES + MAX_PLAIN_BYTES;

/// What a receiver does with packs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Packing {
    /// It decompresses them, and each record gets its value.
    #[default]
    Unpack,
    /// It only verifies their checksums. The records refer to them in memory, from where a table copies them.
    Keep,
}

/// The chunks of `records`. `loaded` has copies of those that are outside the `whole` packs.
pub(crate) fn encode(records: &[KeyValue], whole: &WholePacks, loaded: &[KeyValue]) -> Vec<Bytes> {
    let (mut builder, mut buffer) =
        (BlockBuilder::new(Encoding::Compressed), frame::begin(Kind::SnapshotBlock));
    let (first, mut loaded) = (builder.adopt(whole), loaded.iter());
    for (at, record) in records.iter().enumerate() {
        match whole.place_of(at) {
            Some((pack, offset)) => builder.push_packed(record, first + pack, offset),
            None => builder.push(record, loaded.next().expect("one for each").read_or_panic(), &mut buffer),
        }
    }
    let index_bytes = builder.finish(&mut buffer).index_bytes as u32;
    buffer.extend_from_slice(&index_bytes.to_le_bytes());
    let parts = buffer[HEAD_BYTES..].chunks(knob!(PART_BYTES, 200));
    let count = parts.len();
    if count == 1 {
        return vec![frame::finish(buffer).into()];
    }
    let chunk = |(number, part): (usize, &[u8])| {
        let mut chunk = frame::begin(Kind::SnapshotBlockPart);
        chunk.reserve(part.len() + 1);
        chunk.extend_from_slice(part);
        chunk.push(u8::from(number + 1 == count));
        Bytes::from(frame::finish(chunk))
    };
    parts.enumerate().map(chunk).collect()
}

/// What is left of loaded `records` after they are sent.
#[cfg(mutants)]
pub fn round_trip(records: &[KeyValue]) -> Result<Vec<KeyValue>, CodecError> {
    let (chunks, mut parts) = (encode(records, &WholePacks::default(), records), Parts::default());
    for chunk in &chunks {
        let payload = &chunk[HEAD_BYTES..];
        let whole = if chunks.len() == 1 { Some(payload.to_vec()) } else { parts.add(payload)? };
        if let Some(whole) = whole {
            return decode(&whole, Packing::Unpack);
        }
    }
    Err(malformed("its last part is missing"))
}

/// Joins the chunks of a long block.
#[derive(Debug, Default)]
pub(super) struct Parts {
    payload: Vec<u8>,
    /// The most that `payload` has held.
    pub peak_bytes: u64,
}

impl Parts {
    /// Returns the payload after its last part.
    pub fn add(&mut self, part: &[u8]) -> Result<Option<Vec<u8>>, CodecError> {
        let (is_last, part) = part.split_last().ok_or_else(|| malformed("a part is empty"))?;
        let found = self.payload.len() + part.len();
        if found > MAX_PAYLOAD_BYTES {
            return Err(CodecError::TooLong { subject: SUBJECT, found, limit: MAX_PAYLOAD_BYTES });
        }
        self.payload.extend_from_slice(part);
        self.peak_bytes = self.peak_bytes.max(found as u64);
        Ok((*is_last == 1).then(|| std::mem::take(&mut self.payload)))
    }
}

fn malformed(reason: impl ToString) -> CodecError {
    CodecError::Malformed { subject: SUBJECT, reason: reason.to_string() }
}

/// The packs of a block that has arrived, at their offsets in it.
struct Received {
    packs: Vec<u8>,
    raw_bytes: u64,
}

impl ValueFile for Received {
    fn path(&self) -> &str {
        "a received snapshot"
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        buffer.copy_from_slice(&self.packs[(offset - self.raw_bytes) as usize..][..buffer.len()]);
        Ok(())
    }
}

/// The records in the payload of a whole block.
pub fn decode(payload: &[u8], packing: Packing) -> Result<Vec<KeyValue>, CodecError> {
    let (block, index_bytes) = payload.split_last_chunk().ok_or_else(|| malformed("it is truncated"))?;
    let value_bytes = block.len().checked_sub(u32::from_le_bytes(*index_bytes) as usize);
    let (values, index) = block.split_at(value_bytes.ok_or_else(|| malformed("its index is truncated"))?);
    let index = Index::decode(index, Encoding::Compressed, values.len() as u64)?;
    let (packs, found) = (&index.packs, index.packs.plain_bytes() as usize);
    if found > MAX_UNPACKED_BYTES {
        return Err(CodecError::TooLong { subject: SUBJECT, found, limit: MAX_UNPACKED_BYTES });
    }
    let stored = || {
        packs.ids(0).map(|id| (id.summary, &values[id.offset as usize..][..id.summary.stored_bytes as usize]))
    };
    let (unpacked, place) = match packing {
        Packing::Unpack => {
            let unpacked: Result<Vec<Vec<u8>>, Corrupt> =
                stored().map(|(pack, bytes)| pack.unpack(bytes)).collect();
            (unpacked.map_err(malformed)?, None)
        }
        Packing::Keep => {
            stored().try_for_each(|(pack, bytes)| pack.verify(bytes)).map_err(malformed)?;
            let received =
                Received { packs: values[packs.raw_bytes as usize..].to_vec(), raw_bytes: packs.raw_bytes };
            (Vec::new(), Some(packs.placer(Arc::new(received), 0)))
        }
    };
    require_whole_packs(&index)?;
    let mut records = Vec::new();
    index.for_each(|entry, location| {
        records.push(record_of(entry, location, values, &unpacked, place.as_ref()))
    })?;
    Ok(records)
}

/// The values must add up to their packs. Otherwise a few bytes could claim the same pack any number of times.
fn require_whole_packs(index: &Index<'_>) -> Result<(), CodecError> {
    if index.packs.summaries.is_empty() {
        return Ok(());
    }
    let mut bytes = vec![0_u64; index.packs.summaries.len()];
    index.for_each(|entry, location| {
        if let (Some(large), Some(Location::Packed { pack, .. })) = (entry.large, location) {
            bytes[pack as usize] += u64::from(large.length);
        }
    })?;
    let is_whole = index.packs.summaries.iter().map(|pack| u64::from(pack.plain_bytes)).eq(bytes);
    if is_whole { Ok(()) } else { Err(malformed("its values do not add up to its packs")) }
}

fn record_of(
    Entry { fields, key, inline, large, .. }: Entry<'_>,
    location: Option<Location>,
    values: &[u8],
    unpacked: &[Vec<u8>],
    place: Option<&impl Fn(Location) -> Place>,
) -> KeyValue {
    let Some((summary, location)) = large.zip(location) else { return KeyValue::new(fields, key, inline) };
    let from = match (location, place) {
        (Location::Raw(offset), _) => &values[offset as usize..],
        (Location::Packed { pack, offset }, None) => &unpacked[pack as usize][offset as usize..],
        (packed, Some(place)) => return KeyValue::stored(fields, key, summary, place(packed)),
    };
    KeyValue::new(fields, key, &from[..summary.length as usize])
}
