//! The index divided into runs of keys, with the number of live keys before each.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::turnover::Turnover;
use crate::state::mvcc::index::Index;
use crate::types::{KeyRange, KeyValue, Steps};

/// A bucket with more keys is split. Deleted keys count too, because a walk has to pass them.
pub(super) const MAX_KEYS: usize = if cfg!(test) { 4 } else { 512 };
/// The steps for splits after a block, and for joins after a compaction. The other buckets wait for the next one.
const UPKEEP_STEPS: usize = 16_384;

fn max_keys() -> usize {
    scaled!(MAX_KEYS, 4)
}

/// The most keys in a bucket that was just split or joined, which leaves room to grow.
fn new_keys() -> usize {
    max_keys() / 4 * 3
}

/// The keys from `start` to the start of the next bucket.
#[derive(Clone, Debug, Default)]
struct Bucket {
    start: Bytes,
    live: i64,
    /// Live keys in all earlier buckets.
    live_before: i64,
    /// An upper bound of the keys in the index.
    keys: usize,
}

/// A run of whole buckets, and the number of live keys in it.
pub struct Counted {
    pub keys: Range<Bytes>,
    pub live: i64,
}

/// Invariant: the starts ascend, and the first is empty.
#[derive(Clone, Debug)]
pub struct Buckets {
    all: Arc<Vec<Bucket>>,
    /// The position at which the last joins have run out of steps.
    unjoined: usize,
}

impl Default for Buckets {
    fn default() -> Self {
        Buckets::new(vec![Bucket::default()], 0)
    }
}

impl Buckets {
    fn new(mut buckets: Vec<Bucket>, unjoined: usize) -> Buckets {
        let mut live = 0;
        for bucket in &mut buckets {
            bucket.live_before = live;
            live += bucket.live;
        }
        Buckets { all: Arc::new(buckets), unjoined }
    }

    pub fn of(index: &Index) -> Buckets {
        Buckets::new(split(Bytes::new(), &index.iter().collect::<Vec<_>>()), 0)
    }

    /// Counts the changes that have led to `index`, and splits the buckets that have grown too large.
    pub fn apply(&mut self, turnover: &Turnover, index: &Index) {
        let Turnover { created, deleted } = turnover;
        if created.is_empty() && deleted.is_empty() {
            return;
        }
        let mut changed = self.all.to_vec();
        for (at, count) in self.distribute(created) {
            changed[at].live += count as i64;
            changed[at].keys += count;
        }
        for (at, count) in self.distribute(deleted) {
            changed[at].live -= count as i64;
        }
        let (mut buckets, mut steps) =
            (Vec::with_capacity(changed.len()), Steps::new(knob!(UPKEEP_STEPS, 8)));
        for (at, bucket) in changed.into_iter().enumerate() {
            if bucket.keys <= if steps.is_spent() { 2 * max_keys() } else { max_keys() } {
                buckets.push(bucket);
                continue;
            }
            let records: Vec<&KeyValue> = index.range(&self.keys_up_to(&bucket.start, at + 1)).collect();
            steps.spend(records.len());
            buckets.extend(split(bucket.start, &records));
        }
        *self = Buckets::new(buckets, self.unjoined);
    }

    /// Joins neighbours that have few keys in `index`.
    pub fn join_small(&mut self, index: &Index) {
        let mut buckets: Vec<Bucket> = Vec::with_capacity(self.all.len());
        let (mut steps, mut unjoined) = (Steps::new(UPKEEP_STEPS), None);
        for (at, bucket) in self.all.iter().enumerate() {
            if steps.is_spent() {
                unjoined.get_or_insert(buckets.len());
            } else if let Some(last) = buckets.last_mut().filter(|_| at >= self.unjoined)
                && last.live + bucket.live <= (max_keys() / 4) as i64
            {
                let keys = index.range(&self.keys_up_to(&last.start, at + 1)).take(max_keys()).count();
                steps.spend(Steps::SEARCH + keys);
                if keys <= new_keys() {
                    (last.live, last.keys) = (last.live + bucket.live, keys);
                    continue;
                }
            }
            buckets.push(bucket.clone());
        }
        *self = Buckets::new(buckets, unjoined.unwrap_or(0));
    }

    /// The buckets that are wholly inside `range`. The last one never is, because it has no end.
    pub fn within(&self, range: &KeyRange) -> Option<Counted> {
        let first = self.all.get(self.all.partition_point(|bucket| bucket.start < range.key))?;
        let after =
            &self.all[if range.is_from_key() { self.all.len() - 1 } else { self.find(&range.range_end) }];
        (first.start < after.start).then(|| Counted {
            keys: first.start.clone()..after.start.clone(),
            live: after.live_before - first.live_before,
        })
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// The position of the bucket of `key`.
    fn find(&self, key: &[u8]) -> usize {
        self.all.partition_point(|bucket| &bucket.start[..] <= key) - 1
    }

    /// For records in key order: the positions of their buckets, and the number of records in each.
    fn distribute(&self, mut records: &[KeyValue]) -> impl Iterator<Item = (usize, usize)> {
        std::iter::from_fn(move || {
            let at = self.find(records.first()?.key());
            let is_inside = |key: &[u8]| self.all.get(at + 1).is_none_or(|next| key < &next.start[..]);
            let count = records.iter().take_while(|record| is_inside(record.key())).count();
            records = &records[count..];
            Some((at, count))
        })
    }

    /// The keys from `start` to the bucket at position `end`, or all from `start` on if there is none.
    fn keys_up_to(&self, start: &Bytes, end: usize) -> KeyRange {
        let end = self.all.get(end).map_or(Bytes::from_static(&[0]), |bucket| bucket.start.clone());
        KeyRange::new(start.clone(), end)
    }
}

/// Buckets of equal size for the newest records of the keys from `start` on. At least one.
fn split(start: Bytes, records: &[&KeyValue]) -> Vec<Bucket> {
    let bucket = |start: Bytes, part: &[&KeyValue]| {
        let live = part.iter().filter(|record| !record.is_tombstone()).count() as i64;
        Bucket { start, live, live_before: 0, keys: part.len() }
    };
    let count = records.len().div_ceil(new_keys()).max(1);
    let mut parts = records.chunks(records.len().div_ceil(count).max(1));
    let first = bucket(start, parts.next().unwrap_or_default());
    std::iter::once(first)
        .chain(parts.map(|part| bucket(Bytes::copy_from_slice(part[0].key()), part)))
        .collect()
}
