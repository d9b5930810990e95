//! Finds the watchers of a key: an ordered map for single keys, and an interval tree for ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;

use crate::types::{Gauges, KeyRange, RangeTree};

/// The numbers of watchers, by key range.
#[derive(Debug, Default)]
pub(super) struct WatcherIndex {
    /// Watchers of single keys. No set is empty.
    single: BTreeMap<Bytes, BTreeSet<usize>>,
    /// The other watchers. No set is empty.
    ranges: RangeTree<KeyRange, BTreeSet<usize>>,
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
        self.single.values().next().or_else(|| self.ranges.any())?.first().copied()
    }

    pub fn insert(&mut self, range: &KeyRange, watcher: usize) {
        let watchers = match range.is_single() {
            true => Some(self.single.entry(range.key.clone()).or_default()),
            false => self.ranges.get_mut(range),
        };
        if let Some(watchers) = watchers {
            assert!(watchers.insert(watcher), "a watcher is indexed once");
        } else {
            self.ranges.insert(range.clone(), BTreeSet::from([watcher]));
            self.range_count += 1;
        }
    }

    pub fn remove(&mut self, range: &KeyRange, watcher: usize) {
        let watchers =
            if range.is_single() { self.single.get_mut(&range.key) } else { self.ranges.get_mut(range) };
        let watchers = watchers.expect("the range is indexed");
        assert!(watchers.remove(&watcher), "the watcher is indexed");
        if !watchers.is_empty() {
            return;
        }
        if range.is_single() {
            self.single.remove(&range.key);
        } else {
            self.ranges.remove(range);
            self.range_count -= 1;
        }
    }

    /// Calls `visit` with each watcher whose range contains `key`, until it breaks.
    pub fn visit(&self, key: &[u8], mut visit: impl FnMut(usize) -> ControlFlow<()>) -> ControlFlow<()> {
        self.single.get(key).into_iter().flatten().copied().try_for_each(&mut visit)?;
        self.ranges.visit(key, &mut |_, watchers| watchers.iter().copied().try_for_each(&mut visit))
    }
}
