//! etcd's write-ahead log, as far as it tells who the members are and which writes the database lacks.
//!
//! A file is a sequence of records: the length in eight bytes, whose highest byte counts the zeros behind the record, and
//! the message `walpb.Record`. Zeros follow the last record.

use std::collections::BTreeMap;

use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::etcd_cluster::EtcdCluster;
use crate::bbolt::FileError;

/// Types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;
/// Length of a record's length.
const LENGTH_BYTES: usize = 8;

#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    /// CRC32C of the data of this record and all before it.
    #[prost(uint32, tag = "2")]
    checksum: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: bytes::Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct Entry {
    /// 0 for a request, 1 for a change of the membership.
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    /// A request, empty in the first entry of a leader.
    #[prost(bytes = "bytes", tag = "4")]
    data: bytes::Bytes,
}

/// Finds the writes after some entry of the log.
#[derive(Debug, Default)]
pub struct EtcdLog {
    /// Index of the last entry that the database holds.
    applied: u64,
    /// Whether an entry after `applied` is a write, by index.
    entries: BTreeMap<u64, bool>,
    checksum: u32,
    pub(crate) cluster: EtcdCluster,
}

impl EtcdLog {
    /// A log whose database holds the entries up to `applied`.
    pub fn new(applied: u64) -> EtcdLog {
        EtcdLog { applied, ..EtcdLog::default() }
    }

    /// Reads the next file. Errors: a record is damaged, or a crash has interrupted its write.
    pub fn read(&mut self, file: &[u8]) -> Result<(), FileError> {
        let mut rest = file;
        while let Some(length) = next_length(rest) {
            let offset = file.len() - rest.len();
            let record = self.record(&mut rest, length);
            let record =
                record.ok_or_else(|| FileError::Damaged(format!("it is damaged at byte {offset}")))?;
            match record.kind {
                METADATA => self.cluster.note_metadata(&record.data),
                SNAPSHOT => self.cluster.note_logged_snapshot(&record.data),
                _ => {}
            }
            let entry = (record.kind == ENTRY).then(|| Entry::decode(record.data).ok()).flatten();
            if let Some(change) = entry.as_ref().filter(|entry| entry.kind == 1) {
                self.cluster.note_change(change.term, &change.data);
            }
            if let Some(entry) = entry.filter(|entry| entry.index > self.applied) {
                // A new leader replaces the entries from here on.
                let _ = self.entries.split_off(&entry.index);
                self.entries.insert(entry.index, entry.kind == 0 && is_write(&entry.data));
            }
        }
        Ok(())
    }

    /// Takes the record at the start of `file`. `None` if it is not valid.
    fn record(&mut self, file: &mut &[u8], (length, zeros): (usize, usize)) -> Option<Record> {
        let (_, rest) = file.split_at_checked(LENGTH_BYTES)?;
        let record = Record::decode(rest.get(..length)?).ok()?;
        *file = rest.get(length + zeros..)?;
        if record.kind == CHECKSUM {
            self.checksum = record.checksum;
        } else {
            self.checksum = crc32c::crc32c_append(self.checksum, &record.data);
        }
        (self.checksum == record.checksum).then_some(record)
    }

    /// The first and the last write after the entries that the database holds.
    pub fn missing_writes(&self) -> Option<(u64, u64)> {
        let mut writes = self.entries.iter().filter(|(_, is_write)| **is_write).map(|(index, _)| *index);
        let first = writes.next()?;
        Some((first, writes.next_back().unwrap_or(first)))
    }
}

/// Length of the next record, and the number of zeros behind it. `None` at the end.
fn next_length(file: &[u8]) -> Option<(usize, usize)> {
    let head = u64::from_le_bytes(*file.first_chunk::<LENGTH_BYTES>()?);
    let length = usize::try_from(head & (u64::MAX >> 8)).unwrap_or(usize::MAX);
    // The highest bit marks that there are zeros.
    let zeros = if head >> 63 == 1 { (head >> 56 & 7) as usize } else { 0 };
    (head != 0).then_some((length, zeros))
}

/// Whether a request changes keys, leases, users or roles. Others are logins or concern the cluster.
fn is_write(mut request: &[u8]) -> bool {
    while let Ok((field, wire_type)) = decode_key(&mut request) {
        if matches!(field, 4..=9 | 1000..=1011 | 1100..=1299) {
            return true;
        }
        if skip_field(wire_type, field, &mut request, DecodeContext::default()).is_err() {
            return false;
        }
    }
    false
}
