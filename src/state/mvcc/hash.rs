//! Hashes of the store's records (etcd:MA8, etcd:MA9).

use super::store::Store;
use crate::types::{Error, KeyValue, Steps};

/// A hash of the keys at a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// CRC32C of the records.
    pub hash: u32,
    /// The compact revision, on which the hash does not depend; -1 before the first compaction.
    pub compact_revision: i64,
    /// The revision.
    pub hash_revision: i64,
}

/// Start of every hash.
const SEED: &[u8] = b"etched hash_kv 2";

impl Store {
    /// Hashes the keys as they were at `revision`; 0 or less is the newest. The hash of a revision is always the same,
    /// so members can be compared that have compacted at different times.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, Error> {
        let hash_revision = self.readable_revision(revision, self.revision)?;
        let upto = hash_revision;
        mutant!(HashIgnoresRevision => let upto = self.revision);
        let mut past = self.at(upto);
        let live = self.index.iter().filter_map(|newest| past.live(newest, &mut Steps::unlimited()));
        let hash = live.fold(crc32c::crc32c(SEED), append);
        Ok(HashKv { hash, compact_revision: self.compact_revision, hash_revision })
    }

    /// Hashes all records except compacted ones.
    pub fn hash_records(&self) -> u32 {
        self.records().fold(crc32c::crc32c(SEED), append)
    }
}

pub(super) fn append(hash: u32, record: &KeyValue) -> u32 {
    // The hash of a corrupt record would make the operator replace a member that only needs a restart.
    record.verify_head();
    let fields = record.fields();
    let mut head = [0; 52];
    head[0..8].copy_from_slice(&fields.mod_revision.to_le_bytes());
    head[8..12].copy_from_slice(&fields.sub.to_le_bytes());
    head[12..20].copy_from_slice(&fields.create_revision.to_le_bytes());
    head[20..28].copy_from_slice(&fields.version.to_le_bytes());
    head[28..36].copy_from_slice(&fields.lease.to_le_bytes());
    head[36..44].copy_from_slice(&(record.key().len() as u64).to_le_bytes());
    head[44..52].copy_from_slice(&(record.value_len() as u64).to_le_bytes());
    record.append_value_to(crc32c::crc32c_append(crc32c::crc32c_append(hash, &head), record.key()))
}

#[cfg(test)]
mod tests {
    use crate::types::{KeyValue, KeyValueFields};

    #[test]
    #[should_panic(expected = "corrupted in memory")]
    fn a_corrupt_record_is_not_hashed() {
        super::append(0, &KeyValue::new(KeyValueFields::default(), b"key", b"value").with_flipped_bit(0));
    }
}
