//! etcd's write-ahead log: its owner, Raft's state, and the entries that the database lacks.
//!
//! A file is a sequence of records: the length in eight bytes, whose highest byte counts the zeros behind the record, and
//! the message `walpb.Record`. Zeros follow the last record.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::request::EtcdRequest;
use super::sample::Sample;
use super::snapshot::RaftSnapshot;
use crate::backup::bbolt::FileError;

/// Types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;
/// Length of a record's length.
const LENGTH_BYTES: usize = 8;
/// The unit in which a disk writes.
const SECTOR_BYTES: usize = 512;

#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    /// CRC32C of the data of this record and all before it.
    #[prost(uint32, tag = "2")]
    checksum: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct EtcdEntry {
    /// 0 for a request, 1 for a change of the membership.
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// Empty in the first entry of a leader.
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
}

impl EtcdEntry {
    pub fn is_request(&self) -> bool {
        self.kind == 0
    }
}

/// The member that has written a log.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Owner {
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    #[prost(uint64, tag = "2")]
    pub cluster_id: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct HardState {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// May lag behind what the member has applied.
    #[prost(uint64, tag = "3")]
    pub commit: u64,
}

/// Finds the writes after some entry of the log.
#[derive(Debug, Default)]
pub struct EtcdLog {
    /// Index of the last entry that the database holds.
    applied: u64,
    /// The entries from `applied` on, all changes of the membership, and all requests of the v2 API. By index,
    /// with the number of snapshots in front of them.
    entries: BTreeMap<u64, (usize, EtcdEntry)>,
    checksum: u32,
    sample: Sample,
    /// Each with whether it came from the leader, and so replaces the log.
    snapshots: Vec<(RaftSnapshot, bool)>,
    pub(crate) owner: Owner,
    pub(crate) state: HardState,
}

impl EtcdLog {
    /// A log whose database holds the entries up to `applied`.
    pub fn new(applied: u64) -> EtcdLog {
        EtcdLog { applied, ..EtcdLog::default() }
    }

    /// Reads the next file. The last one may end with a torn record, which was never acknowledged.
    pub(crate) fn read_file(&mut self, file: &[u8], is_last: bool) -> Result<(), FileError> {
        let mut offset = 0;
        while let Some((length, zeros)) = next_length(&file[offset..]) {
            let start = offset + LENGTH_BYTES;
            let padded = file[start..].get(..length.saturating_add(zeros));
            match padded.and_then(|padded| self.note(&padded[..length])) {
                Some(()) => offset = start + length + zeros,
                None if is_last && padded.is_none_or(|padded| has_blank_sector(&padded[..length], start)) => {
                    sometimes!("etcd's log ends with a torn record");
                    break;
                }
                None => return Err(FileError::Damaged(format!("it is corrupt at byte {offset}"))),
            }
        }
        Ok(())
    }

    /// `None` if the record is not valid.
    fn note(&mut self, record: &[u8]) -> Option<()> {
        let Record { kind, checksum, data } = Record::decode(record).ok()?;
        let is_first = kind == CHECKSUM && self.checksum == 0;
        if !is_first && crc32c::crc32c_append(self.checksum, &data) != checksum {
            return None;
        }
        self.checksum = checksum;
        match kind {
            METADATA => self.owner = Owner::decode(data).ok()?,
            STATE => self.state = HardState::decode(data).ok()?,
            SNAPSHOT => {
                let snapshot = RaftSnapshot::decode(data).ok()?;
                let is_received = snapshot.index > self.state.commit;
                if is_received {
                    // Later entries may be those of a deposed leader.
                    self.sample.truncate(self.state.commit);
                }
                self.snapshots.push((snapshot, is_received));
            }
            ENTRY => {
                let entry = EtcdEntry::decode(data).ok()?;
                self.sample.note(
                    entry.index,
                    entry.term,
                    if entry.is_request() { &entry.data[..] } else { &[] },
                );
                // A new leader replaces the entries from here on.
                while self.entries.last_key_value().is_some_and(|(last, _)| *last >= entry.index) {
                    self.entries.pop_last();
                }
                if entry.index >= self.applied || !entry.is_request() || EtcdRequest::may_be_v2(&entry.data) {
                    self.entries.insert(entry.index, (self.snapshots.len(), entry));
                }
            }
            CHECKSUM => {}
            _ => return None,
        }
        Some(())
    }

    /// The snapshot from which etcd would start. A crash may have left the record of a later one without its commit.
    pub(crate) fn snapshot(&self) -> Option<&RaftSnapshot> {
        self.snapshots
            .iter()
            .map(|(snapshot, _)| snapshot)
            .rfind(|snapshot| snapshot.index <= self.state.commit)
    }

    /// Checksums of some committed requests, by index.
    pub(crate) fn sample(&self) -> BTreeMap<u64, u32> {
        self.sample.up_to(self.state.commit)
    }

    /// The entries that were kept, in order.
    pub(crate) fn into_entries(self) -> Vec<EtcdEntry> {
        let replaces = |(snapshot, is_received): &(RaftSnapshot, bool)| {
            *is_received && snapshot.index <= self.state.commit
        };
        let replaced = self.snapshots.iter().rposition(replaces);
        let kept =
            self.entries.into_values().filter(|(snapshots, _)| replaced.is_none_or(|at| *snapshots > at));
        kept.map(|(_, entry)| entry).collect()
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

/// Whether the part of `record` in some sector was never written. The record lies at `offset` of its file.
fn has_blank_sector(record: &[u8], offset: usize) -> bool {
    let (first, rest) = record.split_at(record.len().min(SECTOR_BYTES - offset % SECTOR_BYTES));
    [first].into_iter().chain(rest.chunks(SECTOR_BYTES)).any(|part| part.iter().all(|byte| *byte == 0))
}
