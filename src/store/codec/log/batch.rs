//! Batches: groups of records that one write and one sync make durable.
//!
//! ```text
//! 0       4         5          8            16       20        24            28         32       36
//! | magic | version | 3 zeros  | generation | offset | durable | body length | previous | crc32c | crc32c of the head |
//! 40
//! | records ... | zeros up to a multiple of 8 |
//! ```
//! - `generation` and `offset` identify the batch's segment and its offset there. They tell new batches from
//!   old bytes in a reused segment.
//! - `durable`: all bytes of the segment below this offset were durable when the batch was written.
//! - `previous` is the checksum of the batch before this one. For a segment's first batch that is the last
//!   batch of the segment before. The batches thus form a chain.
//! - The first checksum covers the head in front of it and the body. The second one covers the head alone. It is only
//!   used to classify an invalid batch.

use crate::store::codec::CodecError;

use super::record::{Extent, Record};

/// Length of a batch's head, in front of its records.
pub const HEAD_BYTES: usize = 40;
const ALIGN_BYTES: usize = 8;
const MAGIC: [u8; 4] = *b"EtWB";
/// Offset of the checksum of the head.
const HEAD_CHECKSUM: usize = 36;
/// Version 1 had neither sector stamps nor a checksum of the head.
const VERSION: u8 = 2;
const SUBJECT: &str = "log batch";

/// A valid batch in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch<'a> {
    /// Offset of the batch in its segment, in bytes.
    pub offset: u32,
    /// Offset of the next batch.
    pub end: u32,
    /// All bytes of the segment below this offset were durable when the batch was written.
    pub durable: u32,
    /// Checksum of the batch before this one.
    pub previous: u32,
    /// Checksum of this batch.
    pub crc: u32,
    body: &'a [u8],
}

/// Reason why there is no valid batch at an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchError {
    /// The batch was never written, is damaged, or belongs to another generation.
    Absent,
    /// Another build wrote the batch in a format that this build does not know.
    Format(CodecError),
}

/// Builds one batch.
#[derive(Debug)]
pub struct BatchBuilder {
    buffer: Vec<u8>,
    offset: u32,
}

impl BatchBuilder {
    /// An empty batch for `offset` in the segment of `generation`. The parameters are those of the head.
    pub fn new(generation: u64, offset: u32, durable: u32, previous: u32) -> Self {
        debug_assert!(durable <= offset, "only bytes before a batch can be durable");
        let mut buffer = Vec::with_capacity(HEAD_BYTES);
        buffer.extend_from_slice(&MAGIC);
        buffer.extend_from_slice(&[VERSION, 0, 0, 0]);
        buffer.extend_from_slice(&generation.to_le_bytes());
        buffer.extend_from_slice(&offset.to_le_bytes());
        buffer.extend_from_slice(&durable.to_le_bytes());
        buffer.extend_from_slice(&[0; 4]);
        buffer.extend_from_slice(&previous.to_le_bytes());
        buffer.extend_from_slice(&[0; 8]);
        debug_assert_eq!(buffer.len(), HEAD_BYTES);
        BatchBuilder { buffer, offset }
    }

    /// Makes space for records of `bytes` in all, so that none is copied again.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.buffer.reserve(bytes + ALIGN_BYTES);
    }

    /// Adds a record. Returns the extent of its body in the segment.
    pub fn push(&mut self, record: &Record<'_>) -> Extent {
        let body = record.write(&mut self.buffer);
        let offset = self.offset + u32::try_from(body.start).expect("segments are below 4 GiB");
        Extent { offset, length: u32::try_from(body.len()).expect("segments are below 4 GiB") }
    }

    /// Length so far, without padding.
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Whether the batch has no record.
    pub fn is_empty(&self) -> bool {
        self.buffer.len() == HEAD_BYTES
    }

    /// The bytes to write, and their checksum.
    pub fn finish(mut self) -> (Vec<u8>, u32) {
        let length = u32::try_from(self.buffer.len() - HEAD_BYTES).expect("segments are below 4 GiB");
        self.buffer[24..28].copy_from_slice(&length.to_le_bytes());
        let crc = checksum(&self.buffer);
        self.buffer[32..36].copy_from_slice(&crc.to_le_bytes());
        let head_crc = crc32c::crc32c(&self.buffer[..HEAD_CHECKSUM]);
        self.buffer[HEAD_CHECKSUM..HEAD_BYTES].copy_from_slice(&head_crc.to_le_bytes());
        self.buffer.resize(self.buffer.len().next_multiple_of(ALIGN_BYTES), 0);
        (self.buffer, crc)
    }
}

/// Checksum of the head up to the checksum field, and of the body.
fn checksum(batch: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&batch[..32]), &batch[HEAD_BYTES..])
}

/// Decodes the batch at `offset`. `segment` has all bytes of the segment of `generation`.
pub fn batch_at(generation: u64, segment: &[u8], offset: u32) -> Result<Batch<'_>, BatchError> {
    let bytes = segment.get(offset as usize..).ok_or(BatchError::Absent)?;
    let head = bytes.get(..HEAD_BYTES).ok_or(BatchError::Absent)?;
    let word = |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
    if head[..4] != MAGIC
        || u64::from(word(8)) | u64::from(word(12)) << 32 != generation
        || word(16) != offset
    {
        return Err(BatchError::Absent);
    }
    if head[4] != VERSION {
        let (found, known) = (u16::from(head[4]), u16::from(VERSION));
        return Err(BatchError::Format(CodecError::Version { subject: SUBJECT, kind: 0, found, known }));
    }
    let length = word(24) as usize;
    let padded = (HEAD_BYTES + length).next_multiple_of(ALIGN_BYTES);
    let batch = bytes.get(..padded).ok_or(BatchError::Absent)?;
    if checksum(&batch[..HEAD_BYTES + length]) != word(32) {
        return Err(BatchError::Absent);
    }
    let end = u32::try_from(offset as usize + padded).map_err(|_| BatchError::Absent)?;
    let body = &batch[HEAD_BYTES..HEAD_BYTES + length];
    Ok(Batch { offset, end, durable: word(20), previous: word(28), crc: word(32), body })
}

/// Whether the checksum of a batch's head is right.
pub(super) fn is_head_intact(head: &[u8]) -> bool {
    head[HEAD_CHECKSUM..HEAD_BYTES] == crc32c::crc32c(&head[..HEAD_CHECKSUM]).to_le_bytes()
}

/// Length of a batch's records according to its head.
pub(super) fn declared_length(head: &[u8]) -> u32 {
    u32::from_le_bytes([head[24], head[25], head[26], head[27]])
}

/// Searches for the first valid batch at or after `offset`.
pub fn next_batch(generation: u64, segment: &[u8], offset: u32) -> Option<Batch<'_>> {
    let start = offset as usize;
    // The magic cannot overlap itself, so no match hides another.
    let candidates = memchr::memmem::find_iter(segment.get(start..)?, &MAGIC).map(|found| start + found);
    candidates
        .filter(|at| at.is_multiple_of(ALIGN_BYTES) && at + HEAD_BYTES <= segment.len())
        .find_map(|at| batch_at(generation, segment, u32::try_from(at).ok()?).ok())
}

impl<'a> Batch<'a> {
    /// The records in order, each with the extent of its body in the segment.
    pub fn records(&self) -> impl Iterator<Item = Result<(Record<'a>, Extent), CodecError>> + use<'a> {
        let body = self.body;
        let start = self.offset + HEAD_BYTES as u32;
        let mut at = 0;
        std::iter::from_fn(move || {
            let rest = body.get(at..).filter(|rest| !rest.is_empty())?;
            Some(match Record::read(rest) {
                Ok((record, range)) => {
                    let offset = start + u32::try_from(at + range.start).expect("inside the segment");
                    let length = u32::try_from(range.len()).expect("inside the segment");
                    at += range.end;
                    Ok((record, Extent { offset, length }))
                }
                Err(error) => {
                    at = body.len();
                    Err(error)
                }
            })
        })
    }
}
