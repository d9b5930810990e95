//! Writes etcd's log, and the keys in its database.

use prost::encoding::{bytes, uint64};

/// Types of records.
pub const METADATA: u64 = 1;
pub const ENTRY: u64 = 2;
pub const STATE: u64 = 3;
pub const CHECKSUM: u64 = 4;
pub const SNAPSHOT: u64 = 5;

/// A protobuf message with these numbers.
pub fn numbers(numbers: &[(u32, u64)]) -> Vec<u8> {
    let mut encoded = Vec::new();
    numbers.iter().for_each(|(field, number)| uint64::encode(*field, number, &mut encoded));
    encoded
}

/// The same with one field of bytes.
pub fn message(first: &[(u32, u64)], (field, data): (u32, Vec<u8>)) -> Vec<u8> {
    let mut encoded = numbers(first);
    bytes::encode(field, &data, &mut encoded);
    encoded
}

/// The key of a record in the database.
pub fn revision_key((main, sub): (i64, u32), is_tombstone: bool) -> Vec<u8> {
    let mark: &[u8] = if is_tombstone { b"t" } else { b"" };
    [&main.to_be_bytes()[..], b"_", &u64::from(sub).to_be_bytes(), mark].concat()
}

#[derive(Clone, Default)]
pub struct Log {
    pub file: Vec<u8>,
    pub checksum: u32,
}

impl Log {
    pub fn record(&mut self, kind: u64, data: Vec<u8>) {
        self.checksum = crc32c::crc32c_append(self.checksum, &data);
        let record = message(&[(1, kind), (2, self.checksum.into())], (3, data));
        let padding = record.len().next_multiple_of(8) - record.len();
        let mark = if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
        self.file
            .extend([&(record.len() as u64 | mark).to_le_bytes()[..], &record, &vec![0; padding]].concat());
    }
}
