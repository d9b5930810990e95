//! The summary of a snapshot file, with the figures of `etcdutl snapshot status`.

use std::collections::BTreeSet;

use super::{buckets, record};
use crate::backup::bbolt::{FileError, Reader, Source};

/// The summary of a snapshot file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// CRC32C of the names of all buckets and of all keys and values.
    pub hash: u32,
    /// The newest revision.
    pub revision: i64,
    /// Number of keys that exist at that revision.
    pub keys: usize,
    /// Length of the data.
    pub bytes: u64,
    /// Version of the storage format. Empty before etcd 3.6.
    pub version: String,
}

/// Reads the whole file.
pub fn status<S: Source + ?Sized>(file: &S) -> Result<Status, FileError> {
    let reader = Reader::open(file)?;
    let mut status = Status { bytes: reader.used_bytes(), ..Status::default() };
    let mut keys = BTreeSet::new();
    for (name, bucket) in reader.buckets()? {
        let mut hash = crc32c::crc32c_append(status.hash, &name);
        reader.for_each(&bucket, |key, value| {
            hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);
            if name == buckets::KEY.as_bytes() {
                let (revision, is_tombstone) = record::parse_key(key)?;
                status.revision = revision.main;
                let record = record::read_value(revision, value)?;
                if is_tombstone {
                    keys.remove(&record.key)
                } else {
                    keys.insert(record.key)
                };
            } else if name == buckets::META.as_bytes() && key == buckets::STORAGE_VERSION.as_bytes() {
                status.version = String::from_utf8_lossy(value).into_owned();
            }
            Ok(())
        })?;
        status.hash = hash;
    }
    status.keys = keys.len();
    Ok(status)
}
