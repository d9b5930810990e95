//! Records: the changes to the log, in order.
//!
//! ```text
//! 0      1        5
//! | kind | length | body ...          an entry's body:
//! 0        4      12       20      28             29
//! | crc32c | term | leader | index | payload kind | payload ...
//! ```
//! Numbers are little-endian. An entry's checksum covers the rest of its body, so that a single entry can be
//! read and checked.
//!
//! The kinds are segment start (1), incarnation (2), vote (3), purged position (4), committed position (5),
//! truncation (6) and entry (7).

use bytes::Bytes;

use crate::runtime::LogFingerprint;
use crate::store::codec::CodecError;
use crate::types::{LogEntry, LogPosition, Payload, Vote};

const SUBJECT: &str = "log record";
/// Length of kind and length in front of a record's body.
const RECORD_HEAD_BYTES: usize = 5;
/// Length of an entry's body without its payload.
const ENTRY_HEAD_BYTES: usize = 29;

/// One record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    /// The first record of each segment.
    SegmentStart(SegmentStart),
    /// The node started. The value is the number of starts.
    Incarnation(u64),
    /// A new vote.
    Vote(Vote),
    /// Entries up to this position are purged.
    Purged(LogPosition),
    /// A commit position known to the node, a lower bound of the real one.
    Committed(Option<LogPosition>),
    /// Entries after this position are removed (`None`: all).
    Truncated(Option<LogPosition>),
    /// One entry.
    Entry(EntryRef<'a>),
}

/// State of the log before a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SegmentStart {
    /// End of the segment before this one; `None` in a log's first segment.
    pub previous: Option<SegmentEnd>,
    /// Position of the last entry before this segment.
    pub last: Option<LogPosition>,
    /// Length of the segment's file. The file never becomes shorter.
    pub file_bytes: u64,
}

/// Final end of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentEnd {
    /// The segment's generation.
    pub generation: u64,
    /// End of its last batch.
    pub end: u32,
}

/// Kind of an entry's payload, with its number on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum PayloadKind {
    /// [`Payload::Blank`].
    Blank = 0,
    /// [`Payload::Command`].
    Command = 1,
    /// [`Payload::Membership`].
    Membership = 2,
}

/// A log entry with a borrowed payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryRef<'a> {
    /// The entry's position in the log.
    pub position: LogPosition,
    /// Kind of the payload.
    pub kind: PayloadKind,
    /// The payload's bytes.
    pub payload: &'a [u8],
}

/// Location of a record's body in its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// Offset of the body, in bytes.
    pub offset: u32,
    /// Length of the body, in bytes.
    pub length: u32,
}

impl<'a> EntryRef<'a> {
    /// Borrows an entry.
    pub fn new(entry: &'a LogEntry) -> Self {
        let (kind, payload) = parts(&entry.payload);
        EntryRef { position: entry.position, kind, payload }
    }

    /// Copies the payload.
    pub fn to_entry(self) -> LogEntry {
        let payload = match self.kind {
            PayloadKind::Blank => Payload::Blank,
            PayloadKind::Command => Payload::Command(Bytes::copy_from_slice(self.payload)),
            PayloadKind::Membership => Payload::Membership(Bytes::copy_from_slice(self.payload)),
        };
        LogEntry { position: self.position, payload }
    }
}

fn parts(payload: &Payload) -> (PayloadKind, &[u8]) {
    match payload {
        Payload::Blank => (PayloadKind::Blank, &[]),
        Payload::Command(bytes) => (PayloadKind::Command, bytes),
        Payload::Membership(bytes) => (PayloadKind::Membership, bytes),
    }
}

/// Hash by which checks compare entries. It takes eight bytes a step, because members that write a trace compute it for
/// every entry. Entries that differ in a single word have different hashes.
pub fn fingerprint(entry: &LogEntry) -> LogFingerprint {
    let (kind, payload) = parts(&entry.payload);
    let step = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = payload.as_chunks();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    let start = step(kind as u64, payload.len() as u64);
    let hash = words.iter().chain([&last]).fold(start, |hash, word| step(hash, u64::from_le_bytes(*word)));
    LogFingerprint { position: entry.position, hash }
}

impl Record<'_> {
    fn number(&self) -> u8 {
        match self {
            Record::SegmentStart(_) => 1,
            Record::Incarnation(_) => 2,
            Record::Vote(_) => 3,
            Record::Purged(_) => 4,
            Record::Committed(_) => 5,
            Record::Truncated(_) => 6,
            Record::Entry(_) => 7,
        }
    }

    /// Upper bound of the encoded length. It is exact for entries.
    pub fn encoded_bytes(&self) -> usize {
        let body = match self {
            Record::Entry(entry) => ENTRY_HEAD_BYTES + entry.payload.len(),
            _ => 48,
        };
        RECORD_HEAD_BYTES + body
    }

    /// Appends the record to `buffer`. Returns the range of its body there.
    pub fn write(&self, buffer: &mut Vec<u8>) -> std::ops::Range<usize> {
        buffer.push(self.number());
        buffer.extend_from_slice(&[0; 4]);
        let start = buffer.len();
        match self {
            Record::SegmentStart(SegmentStart { previous, last, file_bytes }) => {
                buffer.push(u8::from(previous.is_some()));
                let SegmentEnd { generation, end } = previous.unwrap_or(SegmentEnd { generation: 0, end: 0 });
                buffer.extend_from_slice(&generation.to_le_bytes());
                buffer.extend_from_slice(&end.to_le_bytes());
                write_optional(buffer, *last);
                buffer.extend_from_slice(&file_bytes.to_le_bytes());
            }
            Record::Incarnation(incarnation) => buffer.extend_from_slice(&incarnation.to_le_bytes()),
            Record::Vote(vote) => {
                buffer.extend_from_slice(&vote.term.to_le_bytes());
                buffer.push(u8::from(vote.voted_for.is_some()) | u8::from(vote.committed) << 1);
                buffer.extend_from_slice(&vote.voted_for.unwrap_or(0).to_le_bytes());
            }
            Record::Purged(position) => write_position(buffer, *position),
            Record::Committed(position) | Record::Truncated(position) => write_optional(buffer, *position),
            Record::Entry(entry) => {
                buffer.extend_from_slice(&[0; 4]);
                write_position(buffer, entry.position);
                buffer.push(entry.kind as u8);
                buffer.extend_from_slice(entry.payload);
                let crc = crc32c::crc32c(&buffer[start + 4..]);
                buffer[start..start + 4].copy_from_slice(&crc.to_le_bytes());
            }
        }
        let length = u32::try_from(buffer.len() - start).expect("entries are bounded by the request size");
        buffer[start - 4..start].copy_from_slice(&length.to_le_bytes());
        start..buffer.len()
    }

    /// Decodes the record at the front of `bytes`. Also returns the range of its body in `bytes`.
    pub fn read(bytes: &[u8]) -> Result<(Record<'_>, std::ops::Range<usize>), CodecError> {
        let mut head = Reader(bytes);
        let number = head.byte()?;
        let length = head.u32()? as usize;
        let start = RECORD_HEAD_BYTES;
        let Some(body) = bytes.get(start..start + length) else {
            return Err(CodecError::Short { subject: SUBJECT, needed: start + length, found: bytes.len() });
        };
        let mut reader = Reader(body);
        let record = match number {
            1 => {
                let is_some = reader.byte()? != 0;
                let end = SegmentEnd { generation: reader.u64()?, end: reader.u32()? };
                Record::SegmentStart(SegmentStart {
                    previous: is_some.then_some(end),
                    last: reader.optional()?,
                    file_bytes: reader.u64()?,
                })
            }
            2 => Record::Incarnation(reader.u64()?),
            3 => {
                let term = reader.u64()?;
                let flags = reader.byte()?;
                let candidate = reader.u64()?;
                let voted_for = (flags & 1 != 0).then_some(candidate);
                Record::Vote(Vote { term, voted_for, committed: flags & 2 != 0 })
            }
            4 => Record::Purged(reader.position()?),
            5 => Record::Committed(reader.optional()?),
            6 => Record::Truncated(reader.optional()?),
            7 => return Ok((Record::Entry(entry_at(body)?), start..start + length)),
            found => return Err(CodecError::Kind { subject: SUBJECT, found: u16::from(found), version: 1 }),
        };
        if !reader.0.is_empty() {
            let reason = format!("{} bytes are left over in a record of kind {number}", reader.0.len());
            return Err(CodecError::Malformed { subject: SUBJECT, reason });
        }
        Ok((record, start..start + length))
    }
}

/// Decodes and checks an entry's body.
pub fn entry_at(body: &[u8]) -> Result<EntryRef<'_>, CodecError> {
    let mut reader = Reader(body);
    let stored = reader.u32()?;
    let computed = crc32c::crc32c(reader.0);
    if stored != computed {
        return Err(CodecError::Checksum { subject: "log entry", stored, computed });
    }
    let position = reader.position()?;
    let kind = match reader.byte()? {
        0 => PayloadKind::Blank,
        1 => PayloadKind::Command,
        2 => PayloadKind::Membership,
        found => {
            return Err(CodecError::Kind { subject: "log entry", found: u16::from(found), version: 1 });
        }
    };
    Ok(EntryRef { position, kind, payload: reader.0 })
}

fn write_position(buffer: &mut Vec<u8>, position: LogPosition) {
    buffer.extend_from_slice(&position.term.to_le_bytes());
    buffer.extend_from_slice(&position.leader.to_le_bytes());
    buffer.extend_from_slice(&position.index.to_le_bytes());
}

fn write_optional(buffer: &mut Vec<u8>, position: Option<LogPosition>) {
    buffer.push(u8::from(position.is_some()));
    write_position(buffer, position.unwrap_or_default());
}

/// The bytes that are still to be decoded.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], CodecError> {
        let Some((front, rest)) = self.0.split_first_chunk::<N>() else {
            return Err(CodecError::Short { subject: SUBJECT, needed: N, found: self.0.len() });
        };
        self.0 = rest;
        Ok(*front)
    }

    fn byte(&mut self) -> Result<u8, CodecError> {
        Ok(self.take::<1>()?[0])
    }

    fn u32(&mut self) -> Result<u32, CodecError> {
        Ok(u32::from_le_bytes(self.take()?))
    }

    fn u64(&mut self) -> Result<u64, CodecError> {
        Ok(u64::from_le_bytes(self.take()?))
    }

    /// Refuses the highest index, so that the next index is always a valid number. No real log reaches it.
    fn position(&mut self) -> Result<LogPosition, CodecError> {
        let position = LogPosition { term: self.u64()?, leader: self.u64()?, index: self.u64()? };
        if position.index == u64::MAX {
            return Err(CodecError::Malformed { subject: SUBJECT, reason: "the index is too high".into() });
        }
        Ok(position)
    }

    fn optional(&mut self) -> Result<Option<LogPosition>, CodecError> {
        let is_some = self.byte()? != 0;
        let position = self.position()?;
        Ok(is_some.then_some(position))
    }
}
