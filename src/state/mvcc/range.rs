//! KV.Range (etcd:R1–R21).

use std::cmp::Ordering;

use super::range_cursor::RangeCursor;
use super::store::Store;
use super::value_order;
use crate::types::{
    Error, KeyValue, KeyValueFields, RangeRequest, RangeResponse, Reads, SortOrder, SortTarget, Steps, Unread,
};

/// Fewer records are not worth a sort before the end.
const MIN_SORTED: usize = 16;

impl Store {
    /// Reads a range. `newest` is the newest visible revision: inside a transaction that has written,
    /// it is the store's revision plus one. A sort by value may read values, like [`KeyValue::value`].
    pub fn range(&self, request: &RangeRequest, newest: i64) -> Result<RangeResponse, Error> {
        let response = self.try_range(request, newest, Reads::Blocking, &mut Steps::unlimited());
        response.unwrap_or_else(|unread| panic!("{unread}"))
    }

    /// The same, but fails if a sort needs a value that `reads` does not get. The result is void if `steps` end.
    pub(crate) fn try_range(
        &self,
        request: &RangeRequest,
        newest: i64,
        reads: Reads,
        steps: &mut Steps,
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
        steps.spend(Steps::SEARCH);
        cursor.step(self, steps, |record| {
            found += 1;
            kvs.push(record.clone());
            if kvs.len() >= max_records && sort(&mut kvs, request, reads).is_ok() {
                kvs.truncate(limit);
            }
            true
        });
        match request.sort_target {
            SortTarget::Key => {}
            SortTarget::Value => steps.spend_each(kvs.iter().map(|it| 1 + Steps::for_bytes(it.value_len()))),
            SortTarget::Version | SortTarget::Create | SortTarget::Mod => steps.spend(found),
        }
        if steps.is_spent() {
            return Ok(Ok(RangeResponse::default()));
        }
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

/// etcd:R13, etcd:R14. The records are in key order, and ties remain in key order. Those beyond the limit may be dropped.
fn sort(kvs: &mut Vec<KeyValue>, request: &RangeRequest, reads: Reads) -> Result<(), Unread> {
    let is_descending = request.sort_order == SortOrder::Descend;
    let is_reversed = is_descending && (request.sort_target == SortTarget::Key);
    let direct = |order: Ordering| if is_descending && !is_reversed { order.reverse() } else { order };
    if request.sort_target != SortTarget::Key {
        // A corrupt record may be sorted beyond the limit, where no response would verify it.
        kvs.iter().for_each(KeyValue::verify_head);
    }
    let mut by = |field: fn(KeyValueFields) -> i64| {
        kvs.sort_by(|left, right| direct(field(left.fields()).cmp(&field(right.fields()))));
    };
    match request.sort_target {
        SortTarget::Key => {}
        SortTarget::Version => by(|fields| fields.version),
        SortTarget::Create => by(|fields| fields.create_revision),
        SortTarget::Mod => by(|fields| fields.mod_revision),
        SortTarget::Value => {
            let count = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
            *kvs = value_order::first(std::mem::take(kvs), count, &direct, reads)?;
        }
    }
    if is_reversed {
        kvs.reverse();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::mvcc::Write;
    use crate::types::KeyRange;

    /// Reads the first record of the keys a and b, of which b is corrupt.
    fn read_first(change: impl FnOnce(&mut RangeRequest)) {
        let (mut store, mut write) = (Store::default(), Write::default());
        store.put(&mut write, b"a", b"1", 0);
        store.put(&mut write, b"b", b"2", 0);
        store.commit(&write);
        store.index.put(store.get(b"b").expect("live").with_flipped_bit(0));
        let range = KeyRange::new(b"a".to_vec(), b"c".to_vec());
        let mut request = RangeRequest { limit: 1, ..RangeRequest::newest(range) };
        change(&mut request);
        store.range(&request, store.revision()).expect("a response");
    }

    #[test]
    #[should_panic(expected = "corrupted in memory")]
    fn a_corrupt_record_is_not_sorted_beyond_the_limit() {
        read_first(|request| request.sort_target = SortTarget::Value);
    }

    #[test]
    #[should_panic(expected = "corrupted in memory")]
    fn a_corrupt_record_is_not_filtered_out() {
        read_first(|request| request.min_create_revision = 3);
    }
}
