//! Batches of the log in format 1. Their heads have no checksum of their own, and the file has no sector stamps.

use crate::store::codec::CodecError;
use crate::store::codec::log::sector::SECTOR_BYTES;
use crate::store::codec::log::{HEAD_BYTES, Record};

/// Magic number and version.
const PREFIX: [u8; 8] = *b"EtWB\x01\0\0\0";
const ALIGN_BYTES: usize = 8;
/// Kind and length of a segment's first record, which lacks the eight bytes with the length of the file.
const START_HEAD: [u8; 5] = [1, START_BYTES, 0, 0, 0];
const START_BYTES: u8 = 38;
/// A search skips blocks of zeros, which most of a preallocated file consists of.
static ZEROS: [u8; 4096] = [0; 4096];

/// A valid batch. The fields are those of [`crate::store::codec::log::Batch`].
pub(crate) struct Batch<'a> {
    pub(crate) offset: usize,
    pub(crate) end: usize,
    pub(crate) durable: usize,
    pub(crate) previous: u32,
    pub(crate) crc: u32,
    body: &'a [u8],
}

/// The file of a segment.
#[derive(Clone, Copy)]
pub(crate) struct Segment<'a> {
    pub(crate) generation: u64,
    pub(crate) bytes: &'a [u8],
}

fn word(head: &[u8; HEAD_BYTES], at: usize) -> u32 {
    u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]])
}

impl<'a> Segment<'a> {
    /// The head of a batch that was begun at `offset`, valid or not.
    pub(crate) fn head_at(self, offset: usize) -> Option<&'a [u8; HEAD_BYTES]> {
        let head = self.bytes.get(offset..)?.first_chunk::<HEAD_BYTES>()?;
        let belongs_here = head[..8] == PREFIX
            && head[8..16] == self.generation.to_le_bytes()
            && word(head, 16) as usize == offset;
        belongs_here.then_some(head)
    }

    /// The valid batch at `offset`.
    pub(crate) fn batch_at(self, offset: usize) -> Option<Batch<'a>> {
        let head = self.head_at(offset)?;
        let body = self.bytes[offset + HEAD_BYTES..].get(..word(head, 24) as usize)?;
        let crc = crc32c::crc32c_append(crc32c::crc32c(&head[..32]), body);
        let end = (offset + HEAD_BYTES + body.len()).next_multiple_of(ALIGN_BYTES);
        let (durable, previous) = (word(head, 20) as usize, word(head, 28));
        (crc == word(head, 32)).then_some(Batch { offset, end, durable, previous, crc, body })
    }

    /// Whether the file ends inside the batch at `offset`. A head in two sectors may be torn and proves nothing.
    pub(crate) fn ends_inside(self, offset: usize) -> bool {
        let head = self.head_at(offset).filter(|_| offset % SECTOR_BYTES + HEAD_BYTES <= SECTOR_BYTES);
        head.is_some_and(|head| word(head, 24) as usize > self.bytes.len() - offset - HEAD_BYTES)
    }

    /// A batch which proves that bytes beyond `end` were durable.
    pub(crate) fn durable_after(self, end: usize) -> Option<Batch<'a>> {
        let blocks = (end..self.bytes.len()).step_by(ZEROS.len());
        let written = blocks.filter(|block| !self.bytes[*block..].starts_with(&ZEROS));
        let offsets = written.flat_map(|block| (block..block + ZEROS.len()).step_by(ALIGN_BYTES));
        offsets.filter_map(|offset| self.batch_at(offset)).find(|batch| batch.durable > end)
    }

    /// Whether the write of a first batch in format 1 was completed.
    pub(crate) fn is_started(self) -> bool {
        self.batch_at(0).is_some() || self.durable_after(0).is_some()
    }
}

impl<'a> Batch<'a> {
    /// The records in order. A segment's first record gets 0 as the length of the file.
    pub(crate) fn records(&self) -> Result<Vec<Record<'a>>, CodecError> {
        let (mut records, mut rest) = (Vec::new(), self.body);
        if let Some(body) = rest.strip_prefix(&START_HEAD)
            && let Some((body, after)) = body.split_at_checked(START_BYTES.into())
            && let (Record::SegmentStart(start), _) =
                Record::read(&[&[1, START_BYTES + 8, 0, 0, 0], body, &[0; 8]].concat())?
        {
            records.push(Record::SegmentStart(start));
            rest = after;
        }
        while !rest.is_empty() {
            let (record, body) = Record::read(rest)?;
            records.push(record);
            rest = &rest[body.end..];
        }
        Ok(records)
    }
}
