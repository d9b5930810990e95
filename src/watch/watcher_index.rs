//! Finds the watchers of a key: an ordered map for single keys, and an interval tree for ranges.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::types::{Gauges, KeyRange};

/// New ranges that are searched one by one before the tree is rebuilt.
const MAX_RECENT: usize = 64;

/// The numbers of all watchers, by key range.
#[derive(Debug, Default)]
pub(super) struct WatcherIndex {
    /// Watchers of single keys.
    single: BTreeMap<Bytes, Vec<usize>>,
    /// Watchers of other ranges.
    ranges: BTreeMap<KeyRange, Vec<usize>>,
    /// An interval tree. Invariant: each range in `ranges` is either here or in `recent`. The tree may also
    /// have ranges without watchers.
    tree: Vec<Node>,
    recent: Vec<KeyRange>,
}

/// A node of an implicit balanced tree: the root of a slice sorted by range is its middle element.
#[derive(Debug)]
struct Node {
    range: KeyRange,
    /// The greatest end of all ranges in the subtree; `None` is the end of the key space.
    max_end: Option<Bytes>,
}

impl WatcherIndex {
    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("watch.indexed_ranges", self.single.len() + self.ranges.len());
        let limit = 2 * self.ranges.len() + MAX_RECENT;
        gauges.add("watch.tree_nodes", self.tree.len()).limit(limit).idle_limit(MAX_RECENT);
    }

    pub fn insert(&mut self, range: &KeyRange, watcher: usize) {
        if range.is_single() {
            self.single.entry(range.key.clone()).or_default().push(watcher);
            return;
        }
        let watchers = self.ranges.entry(range.clone()).or_default();
        watchers.push(watcher);
        let is_in_tree = || self.tree.binary_search_by(|node| node.range.cmp(range)).is_ok();
        if watchers.len() == 1 && !is_in_tree() {
            self.recent.push(range.clone());
            if self.recent.len() > MAX_RECENT || buggify!("early tree of ranges") {
                self.rebuild();
            }
        }
    }

    pub fn remove(&mut self, range: &KeyRange, watcher: usize) {
        if range.is_single() {
            if let Some(watchers) = self.single.get_mut(&range.key) {
                watchers.retain(|other| *other != watcher);
                if watchers.is_empty() {
                    self.single.remove(&range.key);
                }
            }
            return;
        }
        if let Some(watchers) = self.ranges.get_mut(range) {
            watchers.retain(|other| *other != watcher);
            if watchers.is_empty() {
                self.ranges.remove(range);
                self.recent.retain(|other| other != range);
                if self.tree.len() > 2 * self.ranges.len() + MAX_RECENT {
                    self.rebuild();
                }
            }
        }
    }

    /// Calls `visit` with each watcher whose range contains `key`.
    pub fn visit(&self, key: &[u8], mut visit: impl FnMut(usize)) {
        if let Some(watchers) = self.single.get(key) {
            watchers.iter().copied().for_each(&mut visit);
        }
        let mut visit_range = |range: &KeyRange| {
            if let Some(watchers) = self.ranges.get(range) {
                watchers.iter().copied().for_each(&mut visit);
            }
        };
        for range in self.recent.iter().filter(|range| range.contains(key)) {
            visit_range(range);
        }
        visit_tree(&self.tree, key, &mut visit_range);
    }

    fn rebuild(&mut self) {
        self.recent.clear();
        self.tree = self.ranges.keys().map(|range| Node { range: range.clone(), max_end: None }).collect();
        set_max_ends(&mut self.tree);
    }
}

/// Sets `max_end` of all nodes. Returns that of the root, or `None` for an empty tree.
fn set_max_ends(tree: &mut [Node]) -> Option<Option<Bytes>> {
    let middle = tree.len() / 2;
    let (left, rest) = tree.split_at_mut(middle);
    let (root, right) = rest.split_first_mut()?;
    let mut max_end = (!root.range.is_from_key()).then(|| root.range.range_end.clone());
    for side in [set_max_ends(left), set_max_ends(right)].into_iter().flatten() {
        max_end = max_end.zip(side).map(|(end, other)| end.max(other));
    }
    root.max_end = max_end.clone();
    Some(max_end)
}

fn visit_tree(tree: &[Node], key: &[u8], visit: &mut impl FnMut(&KeyRange)) {
    let middle = tree.len() / 2;
    let Some(Node { range, max_end }) = tree.get(middle) else { return };
    if max_end.as_ref().is_some_and(|end| end.as_ref() <= key) {
        return;
    }
    mutant!(IntervalTreePrunedEarly if !range.is_from_key() && range.range_end.as_ref() <= key => return);
    visit_tree(&tree[..middle], key, visit);
    if range.contains(key) {
        visit(range);
    }
    if range.key.as_ref() <= key {
        visit_tree(&tree[middle + 1..], key, visit);
    }
}
