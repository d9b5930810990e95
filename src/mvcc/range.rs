//! KV.Range (etcd:R1–R21).

use std::cmp::Ordering;

use super::range_cursor::RangeCursor;
use super::store::Store;
use crate::types::{Error, KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};

impl Store {
    /// Reads a range. `newest` is the newest visible revision: inside a transaction that has written,
    /// it is the store's revision plus one.
    pub fn range(&self, request: &RangeRequest, newest: i64) -> Result<RangeResponse, Error> {
        let mut cursor = RangeCursor::new(self, request, newest)?;
        let mut kvs = Vec::new();
        cursor.step(self, usize::MAX, |record| {
            kvs.push(record.clone());
            true
        });
        sort(&mut kvs, request);
        let more = is_cut(request.limit, kvs.len());
        let limit = usize::try_from(request.limit).unwrap_or(0);
        if limit > 0 {
            kvs.truncate(limit);
        }
        if kvs.capacity() > 2 * kvs.len() + 8 {
            // A sort has read the whole range, and the response is charged for its records alone.
            kvs.shrink_to_fit();
        }
        Ok(RangeResponse {
            kvs,
            more,
            count: cursor.count(),
            keys_only: request.keys_only,
            keys_only_with_lease: request.keys_only,
        })
    }

    /// The revision at which to read (etcd:R5–R7).
    pub(super) fn readable_revision(&self, revision: i64, newest: i64) -> Result<i64, Error> {
        mutant!(CompactRevisionUnreadable if revision > 0 && revision == self.compact_revision =>
            return Err(Error::Compacted));
        match revision {
            ..=0 => Ok(newest),
            revision if revision > newest => Err(Error::FutureRevision),
            revision if revision < self.compact_revision => Err(Error::Compacted),
            revision => Ok(revision),
        }
    }
}

/// Whether `limit` is less than the number of `found` records (etcd:R9).
pub fn is_cut(limit: i64, found: usize) -> bool {
    let limit = usize::try_from(limit).unwrap_or(0);
    limit > 0 && found + usize::from(mutant!(MoreOffByOne)) > limit
}

/// etcd:R13, etcd:R14. The records are in key order, and ties remain in key order.
fn sort(kvs: &mut [KeyValue], request: &RangeRequest) {
    let compare = |left: &KeyValue, right: &KeyValue| by_target(request.sort_target, left, right);
    match (request.sort_order, request.sort_target) {
        (SortOrder::None | SortOrder::Ascend, SortTarget::Key) => {}
        (SortOrder::Descend, SortTarget::Key) => kvs.reverse(),
        (SortOrder::None | SortOrder::Ascend, _) => kvs.sort_by(compare),
        (SortOrder::Descend, _) if mutant!(EqualValuesReversed) => {
            kvs.sort_by(compare);
            kvs.reverse();
        }
        (SortOrder::Descend, _) => kvs.sort_by(|left, right| compare(right, left)),
    }
}

fn by_target(target: SortTarget, left: &KeyValue, right: &KeyValue) -> Ordering {
    let (a, b) = (left.fields(), right.fields());
    match target {
        SortTarget::Key => left.key().cmp(right.key()),
        SortTarget::Version => a.version.cmp(&b.version),
        SortTarget::Create if mutant!(CreateOrderByMod) => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => left.value().cmp(right.value()),
    }
}
