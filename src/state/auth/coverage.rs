//! The keys that some ranges cover, while ranges come and go.
//!
//! A range counts +1 at its first key and -1 at its end, so the sum up to a key is the number of ranges that contain it.
//! A balanced tree knows the lowest sum within each subtree. It thus finds the next uncovered key in logarithmic time,
//! however many ranges overlap or touch before it.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;

use crate::types::{KeyRange, RangeEnd};

/// A multiset of ranges. A clone copies a pointer.
#[derive(Clone, Debug, Default)]
pub(super) struct Coverage(Option<Arc<Node>>);

/// Invariant: the heights of the children differ by at most one, and `step` is not 0.
#[derive(Clone, Debug)]
struct Node {
    key: Bytes,
    /// The ranges that begin at `key`, less those that end there.
    step: i32,
    /// Of all steps in this subtree.
    sum: i32,
    /// The lowest sum of the first steps in this subtree.
    lowest: i32,
    height: u8,
    children: [Coverage; 2],
}

/// Where a key lies.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Position<'a> {
    /// All keys from it up to this end are covered.
    Inside(RangeEnd<'a>),
    /// This is the next covered key.
    Before(&'a [u8]),
    /// No later key is covered.
    Behind,
}

impl Coverage {
    /// Adds `range` `count` times, or removes it if that is negative.
    pub fn add(&mut self, range: &KeyRange, count: i32) {
        if range.is_empty() {
            return;
        }
        self.add_step(&range.key, count);
        if range.is_single() {
            self.add_step(&[range.key.as_ref(), &[0]].concat().into(), -count);
        } else if !range.is_from_key() {
            self.add_step(&range.range_end, -count);
        }
    }

    pub fn locate(&self, key: &[u8]) -> Position<'_> {
        let (mut tree, mut ranges, mut next) = (self, 0, None);
        while let Some(node) = &tree.0 {
            let [left, right] = &node.children;
            if node.key <= key {
                (tree, ranges) = (right, ranges + left.sum() + node.step);
            } else {
                (tree, next) = (left, Some(node.key.as_ref()));
            }
        }
        if ranges == 0 {
            return next.map_or(Position::Behind, Position::Before);
        }
        Position::Inside(self.gap_after(key, 0).map_or(RangeEnd::Open, RangeEnd::Before))
    }

    /// The first step after `key` that leads to 0. `before` is the sum of the steps before this subtree.
    fn gap_after(&self, key: &[u8], before: i32) -> Option<&[u8]> {
        let node = self.0.as_ref().filter(|node| before + node.lowest <= 0)?;
        let [left, right] = &node.children;
        let ranges = before + left.sum() + node.step;
        let up_to_here = || left.gap_after(key, before).or((ranges == 0).then_some(node.key.as_ref()));
        (node.key > key).then(up_to_here).flatten().or_else(|| right.gap_after(key, ranges))
    }

    fn add_step(&mut self, key: &Bytes, step: i32) {
        let leaf =
            || Node { key: key.clone(), step: 0, sum: 0, lowest: 0, height: 1, children: Default::default() };
        let node = Arc::make_mut(self.0.get_or_insert_with(|| Arc::new(leaf())));
        match key.cmp(&node.key) {
            Ordering::Less => node.children[0].add_step(key, step),
            Ordering::Greater => node.children[1].add_step(key, step),
            Ordering::Equal => node.step += step,
        }
        if node.step == 0 {
            match node.children[1].take_first() {
                Some(next) => (node.key, node.step) = next,
                None => return *self = std::mem::take(&mut node.children[0]),
            }
        }
        self.balance();
    }

    fn take_first(&mut self) -> Option<(Bytes, i32)> {
        let node = Arc::make_mut(self.0.as_mut()?);
        if let Some(first) = node.children[0].take_first() {
            self.balance();
            return Some(first);
        }
        let first = (std::mem::take(&mut node.key), node.step);
        *self = std::mem::take(&mut node.children[1]);
        Some(first)
    }

    /// Restores the root's invariant and sums after a change below it.
    fn balance(&mut self) {
        let node = self.root();
        let [left, right] = node.children.each_ref().map(Coverage::height);
        if left.abs_diff(right) < 2 {
            return node.recount();
        }
        let side = usize::from(right > left);
        let child = node.children[side].root();
        if child.children[1 - side].height() > child.children[side].height() {
            node.children[side].lift(1 - side);
        }
        self.lift(side);
    }

    /// Makes the child at `side` the root.
    fn lift(&mut self, side: usize) {
        let mut child = std::mem::take(&mut self.root().children[side]);
        self.root().children[side] = std::mem::take(&mut child.root().children[1 - side]);
        self.root().recount();
        child.root().children[1 - side] = std::mem::take(self);
        child.root().recount();
        *self = child;
    }

    fn root(&mut self) -> &mut Node {
        Arc::make_mut(self.0.as_mut().expect("the tree is not empty"))
    }

    fn sum(&self) -> i32 {
        self.0.as_ref().map_or(0, |node| node.sum)
    }

    fn height(&self) -> u8 {
        self.0.as_ref().map_or(0, |node| node.height)
    }
}

impl Node {
    fn recount(&mut self) {
        let [left, right] = &self.children;
        let here = left.sum() + self.step;
        let lowest = |tree: &Coverage, before: i32| tree.0.as_ref().map_or(here, |node| before + node.lowest);
        self.lowest = lowest(left, 0).min(here).min(lowest(right, here));
        self.sum = here + right.sum();
        self.height = 1 + left.height().max(right.height());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tree_stays_low_and_ends_empty() {
        let key = |n: u32| Bytes::from(format!("{n:05}"));
        let ranges: Vec<KeyRange> = (0..10_000).map(|n| KeyRange::new(key(n), key(n + 5000))).collect();
        let mut coverage = Coverage::default();
        ranges.iter().for_each(|range| coverage.add(range, 1));
        assert!(coverage.height() <= 19, "{}", coverage.height());
        assert_eq!(coverage.locate(b"00000"), Position::Inside(RangeEnd::Before(b"14999")));
        ranges[100..].iter().for_each(|range| coverage.add(range, -1));
        assert!(coverage.height() <= 11, "{}", coverage.height());
        ranges[..100].iter().for_each(|range| coverage.add(range, -1));
        assert_eq!(coverage.height(), 0);
    }
}
