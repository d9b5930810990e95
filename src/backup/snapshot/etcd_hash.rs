//! etcd's `HashKV`, computed from an imported state: the CRC32C of the records in the bucket `key`.

use super::{buckets, record};
use crate::state::View;
use crate::types::{KeyValue, LeaseId, Revision};

/// What etcd has stored where an import changes a record on purpose. Each list is in the order of the imported revisions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Originals {
    /// Records up to this revision may be missing.
    pub(super) compact_revision: i64,
    /// Sub-revisions, before the gaps of a compaction were closed.
    pub(super) subs: Vec<(Revision, u32)>,
    /// Leases that no longer exist.
    pub(super) leases: Vec<(Revision, LeaseId)>,
    /// The marks of raised revisions, which etcd treats as versions of the empty key.
    pub(super) bumps: Vec<Revision>,
}

fn original<T: Copy>(list: &[(Revision, T)], revision: Revision) -> Option<T> {
    list.binary_search_by_key(&revision, |(at, _)| *at).ok().map(|at| list[at].1)
}

impl Originals {
    /// The hash at `revision` of an etcd that has compacted up to `compacted`. `view` must not have removed compacted
    /// records. `None` if it lacks that history, or if the hash depends on the progress of etcd's compaction.
    pub fn etcd_hash(&self, view: &View, compacted: i64, revision: i64) -> Option<u32> {
        if compacted < self.compact_revision || revision < compacted || revision > view.revision() {
            return None;
        }
        let records = || view.physical_records(0).take_while(|record| record.revision().main <= revision);
        let mut superseded: Vec<Revision> = records().filter_map(|record| record.previous()).collect();
        superseded.sort_unstable();
        let last_bump = self.bumps.iter().rfind(|bump| bump.main <= revision);
        let (mut hash, mut has_live_keys) = (crc32c::crc32c(buckets::KEY.as_bytes()), false);
        for record in records() {
            let at = record.revision();
            let is_live =
                last_bump == Some(&at) || !record.is_tombstone() && superseded.binary_search(&at).is_err();
            has_live_keys |= is_live;
            if is_live || at.main > compacted {
                hash = self.hash_stored(hash, &record);
            }
        }
        // Without a live key, etcd hashes whatever its compaction has not removed yet.
        (has_live_keys || compacted < 0).then_some(hash)
    }

    /// Continues `hash` over the key and the value under which etcd stores `record`.
    fn hash_stored(&self, hash: u32, record: &KeyValue) -> u32 {
        let at = record.revision();
        let stored = Revision { sub: original(&self.subs, at).unwrap_or(at.sub), ..at };
        let hash = crc32c::crc32c_append(
            hash,
            &record::key(stored, record.is_tombstone() && !self.bumps.contains(&at)),
        );
        record::hash_value(hash, record, original(&self.leases, at).unwrap_or(record.fields().lease))
    }
}
