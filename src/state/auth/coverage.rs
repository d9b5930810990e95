//! The keys that some ranges cover, while ranges come and go.
//!
//! A range counts +1 at its first key and -1 at its end, so the sum up to a key is the number of ranges that contain it.
//! A balanced tree knows the lowest sum within each subtree. It thus finds the next uncovered key in logarithmic time,
//! however many ranges overlap or touch before it.

use bytes::Bytes;

use crate::types::avl::{Item, Tree};
use crate::types::{KeyRange, RangeEnd};

/// A multiset of ranges. A clone copies a pointer.
#[derive(Clone, Debug, Default)]
pub(super) struct Coverage(Tree<Boundary>);

/// Invariant: `step` is not 0.
#[derive(Clone, Debug)]
struct Boundary {
    key: Bytes,
    /// The ranges that begin at `key`, less those that end there.
    step: i32,
    /// Of all steps in this subtree.
    sum: i32,
    /// The lowest sum of the first steps in this subtree.
    lowest: i32,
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
        let (mut tree, mut ranges, mut next) = (&self.0, 0, None);
        while let Some(node) = tree.root() {
            let [left, right] = &node.children;
            if node.item.key <= key {
                (tree, ranges) = (right, ranges + sum(left) + node.item.step);
            } else {
                (tree, next) = (left, Some(node.item.key.as_ref()));
            }
        }
        if ranges == 0 {
            return next.map_or(Position::Behind, Position::Before);
        }
        Position::Inside(gap_after(&self.0, key, 0).map_or(RangeEnd::Open, RangeEnd::Before))
    }

    fn add_step(&mut self, key: &Bytes, step: i32) {
        let add = |old: Option<Boundary>| {
            let (key, step) = old.map_or_else(|| (key.clone(), step), |old| (old.key, old.step + step));
            (step != 0).then_some(Boundary { key, step, sum: 0, lowest: 0 })
        };
        self.0.edit(|boundary| key.cmp(&boundary.key), add);
    }
}

/// The first step after `key` that leads to 0. `before` is the sum of the steps before `tree`.
fn gap_after<'a>(tree: &'a Tree<Boundary>, key: &[u8], before: i32) -> Option<&'a [u8]> {
    let node = tree.root().filter(|node| before + node.item.lowest <= 0)?;
    let [left, right] = &node.children;
    let ranges = before + sum(left) + node.item.step;
    let up_to_here = || gap_after(left, key, before).or((ranges == 0).then_some(node.item.key.as_ref()));
    (node.item.key > key).then(up_to_here).flatten().or_else(|| gap_after(right, key, ranges))
}

fn sum(tree: &Tree<Boundary>) -> i32 {
    tree.root().map_or(0, |node| node.item.sum)
}

impl Item for Boundary {
    fn summarize(&mut self, [left, right]: [Option<&Self>; 2]) {
        let here = left.map_or(0, |it| it.sum) + self.step;
        let lowest = |child: Option<&Self>, before: i32| child.map_or(here, |it| before + it.lowest);
        self.lowest = lowest(left, 0).min(here).min(lowest(right, here));
        self.sum = here + right.map_or(0, |it| it.sum);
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
        assert!(coverage.0.height() <= 19, "{}", coverage.0.height());
        assert_eq!(coverage.locate(b"00000"), Position::Inside(RangeEnd::Before(b"14999")));
        ranges[100..].iter().for_each(|range| coverage.add(range, -1));
        assert!(coverage.0.height() <= 11, "{}", coverage.0.height());
        ranges[..100].iter().for_each(|range| coverage.add(range, -1));
        assert_eq!(coverage.0.height(), 0);
    }
}
