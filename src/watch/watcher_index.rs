//! Finds the watchers of a key: an ordered map for single keys, and an interval tree for ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;

use super::range_tree::RangeTree;
use crate::types::{Gauges, KeyRange};

/// The numbers of watchers, by key range.
#[derive(Debug, Default)]
pub(super) struct WatcherIndex {
    /// Watchers of single keys. No set is empty.
    single: BTreeMap<Bytes, BTreeSet<usize>>,
    ranges: RangeTree,
    /// Invariant: the number of ranges in `ranges`.
    range_count: usize,
}

impl WatcherIndex {
    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("watch.indexed_ranges", self.single.len() + self.range_count);
        let limit = 2 * (self.range_count + 1).ilog2() as usize;
        gauges.add("watch.tree_height", self.ranges.height().into()).limit(limit);
    }

    pub fn is_empty(&self) -> bool {
        self.single.is_empty() && self.range_count == 0
    }

    /// Any watcher.
    pub fn any(&self) -> Option<usize> {
        self.single.values().flatten().next().copied().or_else(|| self.ranges.any())
    }

    pub fn insert(&mut self, range: &KeyRange, watcher: usize) {
        if range.is_single() {
            assert!(self.single.entry(range.key.clone()).or_default().insert(watcher), "it is indexed once");
        } else {
            self.range_count += usize::from(self.ranges.insert(range, watcher));
        }
    }

    pub fn remove(&mut self, range: &KeyRange, watcher: usize) {
        if !range.is_single() {
            self.range_count -= usize::from(self.ranges.remove(range, watcher));
            return;
        }
        let watchers = self.single.get_mut(&range.key).expect("the key is indexed");
        assert!(watchers.remove(&watcher), "the watcher is indexed");
        if watchers.is_empty() {
            self.single.remove(&range.key);
        }
    }

    /// Calls `visit` with each watcher whose range contains `key`, until it breaks.
    pub fn visit(&self, key: &[u8], mut visit: impl FnMut(usize) -> ControlFlow<()>) -> ControlFlow<()> {
        self.single.get(key).into_iter().flatten().copied().try_for_each(&mut visit)?;
        self.ranges.visit(key, &mut visit)
    }
}
