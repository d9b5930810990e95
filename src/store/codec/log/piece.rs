//! A piece of the log in a continuous backup: consecutive entries, and marks that say when an entry was applied.
//!
//! The payload begins with the length of a head (four bytes, little-endian). Entries follow the head as records of the
//! log, each with its own checksum. From format 4 on, the payload is compressed as a whole.

use serde::{Deserialize, Serialize};

use super::{EntryRef, Record};
use crate::store::codec::frame::{self, Kind};
use crate::store::codec::mirror::Mirror;
use crate::store::codec::wire_types::PositionV1;
use crate::store::codec::{CodecError, compressed, decode_exact, encode_into};
use crate::types::compression::Effort;
use crate::types::{Digest, LogEntry, LogPosition};

const SUBJECT: &str = "piece of the backup's log";

/// What a member was like when it had applied an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// Log index of the entry.
    pub index: u64,
    /// The member's time of day, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The newest revision.
    pub revision: i64,
    /// The state's digest.
    pub digest: Digest,
}

/// Consecutive entries of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogPiece {
    /// Position of the entry before the first one.
    pub previous: LogPosition,
    /// In the order of their indexes, each that of an entry in this piece. A piece without entries has the mark of
    /// `previous`.
    pub marks: Vec<Mark>,
    /// The entries.
    pub entries: Vec<LogEntry>,
}

#[derive(Serialize, Deserialize)]
struct HeadV1 {
    previous: PositionV1,
    marks: Vec<(u64, i64, i64, u128)>,
}

impl LogPiece {
    /// Position of the last entry, or of the one before the piece if it has none.
    pub fn last(&self) -> LogPosition {
        self.entries.last().map_or(self.previous, |entry| entry.position)
    }
}

/// Encodes a piece in its frame.
pub fn encode(piece: &LogPiece) -> Vec<u8> {
    let mark = |mark: &Mark| (mark.index, mark.time_ms, mark.revision, mark.digest);
    let head =
        HeadV1 { previous: PositionV1::of(&piece.previous), marks: piece.marks.iter().map(mark).collect() };
    let mut buffer = frame::begin(Kind::ArchivedLog);
    let records = piece.entries.iter().map(|entry| Record::Entry(EntryRef::new(entry)));
    buffer.reserve(records.clone().map(|record| record.encoded_bytes()).sum::<usize>() + 256);
    let start = buffer.len();
    buffer.extend_from_slice(&[0; 4]);
    encode_into(&mut buffer, &head);
    let length = u32::try_from(buffer.len() - start - 4).expect("there are few marks");
    buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
    for record in records {
        record.write(&mut buffer);
    }
    frame::finish(buffer)
}

/// The compressed form of an [encoded](encode) piece.
pub fn compress(encoded: &[u8]) -> Vec<u8> {
    let mut buffer = frame::begin(Kind::CompressedLog);
    compressed::encode_into(&mut buffer, &encoded[frame::HEAD_BYTES..], Effort::Thorough);
    frame::finish(buffer)
}

/// Decodes the frame that fills `bytes` exactly. The entries follow each other and `previous`.
pub fn decode(bytes: &[u8]) -> Result<LogPiece, CodecError> {
    let payload = match frame::head(bytes)?.kind {
        Kind::CompressedLog => {
            compressed::decode(SUBJECT, frame::expect(SUBJECT, Kind::CompressedLog, bytes)?)?
        }
        _ => frame::expect(SUBJECT, Kind::ArchivedLog, bytes)?.into(),
    };
    let malformed = |reason: &str| CodecError::Malformed { subject: SUBJECT, reason: reason.to_owned() };
    let (length, rest) = payload.split_first_chunk::<4>().ok_or_else(|| malformed("it has no header"))?;
    let (head, mut rest) = rest
        .split_at_checked(u32::from_le_bytes(*length) as usize)
        .ok_or_else(|| malformed("its header is truncated"))?;
    let HeadV1 { previous, marks } = decode_exact(SUBJECT, head)?;
    let mark = |(index, time_ms, revision, digest)| Mark { index, time_ms, revision, digest };
    let mut piece = LogPiece {
        previous: previous.restore(),
        marks: marks.into_iter().map(mark).collect(),
        entries: Vec::new(),
    };
    while !rest.is_empty() {
        let (record, body) = Record::read(rest)?;
        let Record::Entry(entry) = record else {
            return Err(malformed("it contains records other than entries"));
        };
        if Some(entry.position.index) != piece.last().index.checked_add(1) {
            return Err(malformed("its entries are not consecutive"));
        }
        piece.entries.push(entry.to_entry());
        rest = &rest[body.end..];
    }
    Ok(piece)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Payload;

    fn piece() -> LogPiece {
        let position = |index| LogPosition { term: 2, leader: 7, index };
        let payloads = [Payload::Blank, Payload::Command(b"c".to_vec().into())];
        let entry = |(index, payload)| LogEntry { position: position(index), payload };
        LogPiece {
            previous: position(4),
            marks: vec![Mark { index: 6, time_ms: 1000, revision: 3, digest: 9 }],
            entries: (5..).zip(payloads).map(entry).collect(),
        }
    }

    #[test]
    fn golden() {
        let bytes = encode(&piece());
        assert_eq!(decode(&bytes), Ok(piece()));
        let hex: String = bytes[frame::HEAD_BYTES..][..16].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0a0000000207040106fbd0070609071d");
    }

    #[test]
    fn a_compressed_piece_has_the_same_entries() {
        let mut piece = piece();
        piece.entries[1].payload = Payload::Command(vec![b'c'; 5000].into());
        let stored = compress(&encode(&piece));
        assert!(stored.len() < 200, "{}", stored.len());
        assert_eq!(decode(&stored), Ok(piece));
    }

    #[test]
    fn gaps_are_refused() {
        let mut piece = piece();
        piece.entries.remove(0);
        assert!(decode(&encode(&piece)).is_err());
    }
}
