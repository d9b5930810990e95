//! KV.Range (etcd:R1–R21).

use std::cmp::Ordering;

use super::range_cursor::RangeCursor;
use super::store::Store;
use super::value_order;
use crate::types::{
    Error, KeyValue, KeyValueFields, RangeRequest, RangeResponse, Reads, SortOrder, SortTarget, Unread,
};

/// Fewer records are not worth a sort before the end.
const MIN_SORTED: usize = 16;

impl Store {
    /// Reads a range. `newest` is the newest visible revision: inside a transaction that has written,
    /// it is the store's revision plus one. A sort by value may read values, like [`KeyValue::value`].
    pub fn range(&self, request: &RangeRequest, newest: i64) -> Result<RangeResponse, Error> {
        self.try_range(request, newest, Reads::Blocking).unwrap_or_else(|unread| panic!("{unread}"))
    }

    /// The same, but fails if a sort needs a value that `reads` does not get.
    pub(crate) fn try_range(
        &self,
        request: &RangeRequest,
        newest: i64,
        reads: Reads,
    ) -> Result<Result<RangeResponse, Error>, Unread> {
        let mut cursor = match RangeCursor::new(self, request, newest) {
            Ok(cursor) => cursor,
            Err(error) => return Ok(Err(error)),
        };
        let (mut kvs, mut found, limit) = (Vec::new(), 0, usize::try_from(request.limit).unwrap_or(0));
        // These sorts are stable and read nothing, so what falls beyond the limit can go early.
        let is_by_field =
            matches!(request.sort_target, SortTarget::Version | SortTarget::Create | SortTarget::Mod);
        let max_records = if is_by_field && limit > 0 {
            limit.saturating_mul(4).max(knob!(MIN_SORTED, 1))
        } else {
            usize::MAX
        };
        cursor.step(self, usize::MAX, |record| {
            found += 1;
            kvs.push(record.clone());
            if kvs.len() >= max_records && sort(&mut kvs, request, reads).is_ok() {
                kvs.truncate(limit);
            }
            true
        });
        sort(&mut kvs, request, reads)?;
        let more = is_cut(request.limit, found);
        if limit > 0 {
            kvs.truncate(limit);
        }
        if kvs.capacity() > 2 * kvs.len() + 8 {
            // A sort has read the whole range, and the response is charged for its records alone.
            kvs.shrink_to_fit();
        }
        Ok(Ok(RangeResponse {
            kvs,
            more,
            count: cursor.count(),
            keys_only: request.keys_only,
            keys_only_with_lease: request.keys_only,
        }))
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
fn sort(kvs: &mut Vec<KeyValue>, request: &RangeRequest, reads: Reads) -> Result<(), Unread> {
    let is_descending = request.sort_order == SortOrder::Descend;
    let is_reversed =
        is_descending && (request.sort_target == SortTarget::Key || mutant!(EqualValuesReversed));
    let direct = |order: Ordering| if is_descending && !is_reversed { order.reverse() } else { order };
    let mut by = |field: fn(KeyValueFields) -> i64| {
        kvs.sort_by(|left, right| direct(field(left.fields()).cmp(&field(right.fields()))));
    };
    match request.sort_target {
        SortTarget::Key => {}
        SortTarget::Version => by(|fields| fields.version),
        SortTarget::Create if mutant!(CreateOrderByMod) => by(|fields| fields.mod_revision),
        SortTarget::Create => by(|fields| fields.create_revision),
        SortTarget::Mod => by(|fields| fields.mod_revision),
        SortTarget::Value => *kvs = value_order::sorted(std::mem::take(kvs), &direct, reads)?,
    }
    if is_reversed {
        kvs.reverse();
    }
    Ok(())
}
