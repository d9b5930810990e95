//! Searches the history for the records of several key ranges.
//!
//! There are two ways. A *scan* reads all records in revision order, which suits busy ranges and short gaps. A *walk*
//! visits the keys of the ranges and follows their versions back, which suits few keys in a long history. Their costs
//! are not known in advance, so both run side by side, and the first to finish wins.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::Allowance;
use super::found::Found;
use crate::state::watch::{History, steps_for};
use crate::types::{KeyRange, KeyValue, Revision};

/// A scan ends with the revision of this many records, so that other watchers get their turn.
const SCANNED_RECORDS: usize = 256 * 1024;
/// Records that the scan reads for each one of the walk, whose lookups are slower.
const SCANNED_PER_WALKED: usize = 4;
/// The walk begins after this many scanned records, and a few more for each range.
const HEAD_START: usize = 32;

/// Boxed, because the compiler cannot prove that a future with the iterator's own type is `Send`.
type Records<'a> = Box<dyn Iterator<Item = &'a KeyValue> + Send + 'a>;

/// Key ranges that are in order and do not overlap.
pub(super) struct Ranges(Vec<KeyRange>);

impl Ranges {
    pub fn union(mut ranges: Vec<KeyRange>) -> Self {
        ranges.sort_unstable();
        ranges.dedup_by(|next, last| {
            let overlaps = last.contains(&next.key);
            if overlaps && !last.is_from_key() && (next.is_from_key() || next.range_end > last.range_end) {
                last.range_end = next.range_end.clone();
            }
            overlaps
        });
        Ranges(ranges)
    }

    fn contains(&self, key: &[u8]) -> bool {
        let before = &self.0[..self.0.partition_point(|range| range.key.as_ref() <= key)];
        before.last().is_some_and(|range| range.contains(key))
    }

    fn walk<'a>(&'a self, history: &'a impl History, from: i64) -> Records<'a> {
        Box::new(self.0.iter().flat_map(move |range| history.versions(range, from)))
    }
}

/// Adds the records of `ranges` from revision `from` on to `found`, until that is full.
pub(super) async fn search<H: History>(
    history: &H,
    (ranges, from): (&Ranges, i64),
    found: &mut Found,
    allowance: &mut Allowance,
) {
    let mut scan: Records<'_> = Box::new(history.changes(Revision { main: from, sub: 0 }));
    let (mut walk, mut walked) = (ranges.walk(history, from), BTreeMap::new());
    let walking = knob!(HEAD_START, 0) + SCANNED_PER_WALKED * (ranges.0.len() - 1)..SCANNED_RECORDS;
    let mut last = Revision::default();
    for scanned in 0usize.. {
        let Some(kv) = scan.next() else { return };
        // A corrupt key would match no watcher, and its event would be lost.
        kv.verify_head();
        let revision = kv.revision();
        assert!(revision > last, "history is read in revision order");
        let is_new = std::mem::replace(&mut last, revision).main != revision.main;
        if is_new && (scanned >= SCANNED_RECORDS || scanned > 0 && buggify!("short catch-up step")) {
            return found.end_before(revision.main);
        }
        let is_wanted = ranges.contains(kv.key());
        if is_wanted && !found.add(history, kv) {
            return;
        }
        allowance.spend(steps_for(kv.key().len()) + 2 * usize::from(is_wanted)).await;
        if walking.contains(&scanned) && scanned.is_multiple_of(SCANNED_PER_WALKED) {
            let Some(kv) = walk.next() else { break };
            if kv.revision() > last {
                walked.insert(kv.revision(), kv);
            }
            allowance.spend(2 * steps_for(kv.key().len())).await;
        }
    }
    sometimes!("a catch-up follows the versions of keys", !walked.is_empty());
    for (_, kv) in walked.range((Bound::Excluded(last), Bound::Unbounded)) {
        if !found.add(history, kv) {
            return;
        }
        allowance.spend(3).await;
    }
}
