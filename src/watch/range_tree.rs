//! An interval tree: an AVL tree of key ranges, in which each node knows how far the ranges below it reach.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use bytes::Bytes;

use crate::types::KeyRange;

/// The numbers of watchers by range. No range is a single key.
#[derive(Debug, Default)]
pub(super) struct RangeTree(Option<Box<Node>>);

#[derive(Debug)]
struct Node {
    range: KeyRange,
    /// Never empty.
    watchers: BTreeSet<usize>,
    /// The greatest end in this subtree.
    reach: End<Bytes>,
    height: u8,
    /// The smaller and the greater ranges. Invariant: their heights differ by at most 1.
    children: [RangeTree; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End<K> {
    Before(K),
    Open,
}

impl End<&Bytes> {
    fn cloned(self) -> End<Bytes> {
        if let End::Before(key) = self { End::Before(key.clone()) } else { End::Open }
    }
}

impl Node {
    fn reach(&self) -> End<&Bytes> {
        if let End::Before(key) = &self.reach { End::Before(key) } else { End::Open }
    }

    /// Derives `height` and `reach` from the children.
    fn update(&mut self) {
        self.height = 1 + self.children[0].height().max(self.children[1].height());
        let own = if self.range.is_from_key() { End::Open } else { End::Before(&self.range.range_end) };
        let reach = self.children.iter().flat_map(|child| &child.0).map(|it| it.reach()).fold(own, End::max);
        // An equal end would keep the buffer of a removed range, which nobody is charged for.
        if !matches!((reach, self.reach()), (End::Before(new), End::Before(old)) if std::ptr::eq(&**new, &**old))
        {
            self.reach = reach.cloned();
        }
    }

    /// The side that is higher by more than `tolerance`.
    fn higher_side(&self, tolerance: u8) -> Option<usize> {
        (0..2).find(|side| self.children[*side].height() > self.children[1 - side].height() + tolerance)
    }
}

impl RangeTree {
    pub fn height(&self) -> u8 {
        self.0.as_ref().map_or(0, |node| node.height)
    }

    /// Any watcher.
    pub fn any(&self) -> Option<usize> {
        self.0.as_ref()?.watchers.first().copied()
    }

    /// Returns whether the range is new.
    pub fn insert(&mut self, range: &KeyRange, watcher: usize) -> bool {
        let Some(node) = &mut self.0 else {
            let (range, watchers, children) = (range.clone(), BTreeSet::from([watcher]), Default::default());
            self.0.insert(Box::new(Node { range, watchers, reach: End::Open, height: 0, children })).update();
            return true;
        };
        let is_new = match range.cmp(&node.range) {
            Ordering::Equal => {
                assert!(node.watchers.insert(watcher), "a watcher is indexed once");
                false
            }
            order => node.children[usize::from(order.is_gt())].insert(range, watcher),
        };
        if is_new {
            self.balance();
        }
        is_new
    }

    /// Returns whether that was the last watcher of the range.
    pub fn remove(&mut self, range: &KeyRange, watcher: usize) -> bool {
        let node = self.0.as_mut().expect("the range is indexed");
        let order = range.cmp(&node.range);
        if order.is_ne() {
            if !node.children[usize::from(order.is_gt())].remove(range, watcher) {
                return false;
            }
        } else {
            assert!(node.watchers.remove(&watcher), "the watcher is indexed");
            if !node.watchers.is_empty() {
                return false;
            }
            match node.children[1].pop_first() {
                Some(next) => (node.range, node.watchers) = (next.range, next.watchers),
                None => self.0 = node.children[0].0.take(),
            }
        }
        self.balance();
        true
    }

    fn pop_first(&mut self) -> Option<Box<Node>> {
        if let Some(first) = self.0.as_mut()?.children[0].pop_first() {
            self.balance();
            return Some(first);
        }
        let mut first = self.0.take()?;
        self.0 = first.children[1].0.take();
        Some(first)
    }

    /// Restores the root's invariants after one insertion or removal below it.
    fn balance(&mut self) {
        let Some(node) = &mut self.0 else { return };
        let Some(side) = node.higher_side(1) else { return node.update() };
        let child = &mut node.children[side];
        if child.0.as_ref().and_then(|it| it.higher_side(0)) == Some(1 - side) {
            child.lift(1 - side);
        }
        self.lift(side);
    }

    /// Makes the child on `side` the root.
    fn lift(&mut self, side: usize) {
        let mut old = self.0.take().expect("a tree that leans has a root");
        let mut new = old.children[side].0.take().expect("the higher side has a node");
        old.children[side].0 = new.children[1 - side].0.take();
        old.update();
        new.children[1 - side].0 = Some(old);
        new.update();
        self.0 = Some(new);
    }

    /// Calls `visit` with each watcher whose range contains `key`, until it breaks.
    pub fn visit(&self, key: &[u8], visit: &mut impl FnMut(usize) -> ControlFlow<()>) -> ControlFlow<()> {
        let reaches = |node: &&Node| !matches!(&node.reach, End::Before(end) if end.as_ref() <= key);
        let Some(Node { range, watchers, children, .. }) = self.0.as_deref().filter(reaches) else {
            return ControlFlow::Continue(());
        };
        mutant!(IntervalTreePrunedEarly if !range.is_from_key() && range.range_end.as_ref() <= key =>
            return ControlFlow::Continue(()));
        children[0].visit(key, visit)?;
        if range.key.as_ref() > key {
            return ControlFlow::Continue(());
        }
        if range.contains(key) {
            watchers.iter().copied().try_for_each(&mut *visit)?;
        }
        children[1].visit(key, visit)
    }
}
