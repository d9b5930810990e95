//! An interval tree: an AVL tree of key ranges, in which each node knows how far the ranges below it reach.

use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use super::KeyRange;

/// A map that finds the entries whose range contains a key. A clone copies a pointer.
///
/// `K` is a range, or has one and is ordered by that first.
#[derive(Clone, Debug)]
pub(crate) struct RangeTree<K, V>(Option<Arc<Node<K, V>>>);

#[derive(Clone, Debug)]
struct Node<K, V> {
    range: K,
    value: V,
    /// The greatest end in this subtree.
    reach: End<Bytes>,
    height: u8,
    /// The smaller and the greater ranges. Invariant: their heights differ by at most 1.
    children: [RangeTree<K, V>; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End<B> {
    At { key: B, is_included: bool },
    Open,
}

impl<B> End<B> {
    fn map<'a, T>(&'a self, convert: impl FnOnce(&'a B) -> T) -> End<T> {
        match self {
            End::At { key, is_included } => End::At { key: convert(key), is_included: *is_included },
            End::Open => End::Open,
        }
    }
}

fn end_of(range: &KeyRange) -> End<&Bytes> {
    if range.is_single() {
        End::At { key: &range.key, is_included: true }
    } else if range.is_from_key() {
        End::Open
    } else {
        End::At { key: &range.range_end, is_included: false }
    }
}

impl AsRef<KeyRange> for KeyRange {
    fn as_ref(&self) -> &KeyRange {
        self
    }
}

impl<K: AsRef<KeyRange> + Ord + Clone, V: Clone> Node<K, V> {
    /// Derives `height` and `reach` from the children.
    fn update(&mut self) {
        self.height = 1 + self.children[0].height().max(self.children[1].height());
        let below = self.children.iter().flat_map(|child| &child.0).map(|child| child.reach.map(|key| key));
        let reach = below.fold(end_of(self.range.as_ref()), End::max);
        // An equal end would keep the buffer of a removed range, which nobody is charged for.
        if reach.map(|key| key.as_ptr_range()) != self.reach.map(|key| key.as_ptr_range()) {
            self.reach = reach.map(|key| Bytes::clone(key));
        }
    }

    /// The side that is higher by more than `tolerance`.
    fn higher_side(&self, tolerance: u8) -> Option<usize> {
        (0..2).find(|side| self.children[*side].height() > self.children[1 - side].height() + tolerance)
    }
}

impl<K, V> Default for RangeTree<K, V> {
    fn default() -> Self {
        RangeTree(None)
    }
}

impl<K: AsRef<KeyRange> + Ord + Clone, V: Clone> RangeTree<K, V> {
    pub fn height(&self) -> u8 {
        self.0.as_ref().map_or(0, |node| node.height)
    }

    /// Any value.
    pub fn any(&self) -> Option<&V> {
        Some(&self.0.as_ref()?.value)
    }

    pub fn get_mut(&mut self, range: &K) -> Option<&mut V> {
        let node = self.root()?;
        match range.cmp(&node.range) {
            Ordering::Equal => Some(&mut node.value),
            order => node.children[usize::from(order.is_gt())].get_mut(range),
        }
    }

    /// Adds an entry that the tree does not have.
    pub fn insert(&mut self, range: K, value: V) {
        if let Some(node) = self.root() {
            let order = range.cmp(&node.range);
            assert!(order.is_ne(), "a range is indexed once");
            node.children[usize::from(order.is_gt())].insert(range, value);
        } else {
            let children = Default::default();
            self.0 = Some(Arc::new(Node { range, value, reach: End::Open, height: 0, children }));
        }
        self.balance();
    }

    /// Removes an entry that the tree has.
    pub fn remove(&mut self, range: &K) {
        let node = self.root().expect("the range is indexed");
        match range.cmp(&node.range) {
            Ordering::Equal => match node.children[1].pop_first() {
                Some(next) => (node.range, node.value) = next,
                None => self.0 = node.children[0].0.take(),
            },
            order => node.children[usize::from(order.is_gt())].remove(range),
        }
        self.balance();
    }

    fn root(&mut self) -> Option<&mut Node<K, V>> {
        self.0.as_mut().map(Arc::make_mut)
    }

    fn pop_first(&mut self) -> Option<(K, V)> {
        if let Some(first) = self.root()?.children[0].pop_first() {
            self.balance();
            return Some(first);
        }
        let Node { range, value, children: [_, greater], .. } = Arc::unwrap_or_clone(self.0.take()?);
        *self = greater;
        Some((range, value))
    }

    /// Restores the root's invariants after one insertion or removal below it.
    fn balance(&mut self) {
        let Some(node) = self.root() else { return };
        let Some(side) = node.higher_side(1) else { return node.update() };
        let child = &mut node.children[side];
        if child.0.as_ref().and_then(|it| it.higher_side(0)) == Some(1 - side) {
            child.lift(1 - side);
        }
        self.lift(side);
    }

    /// Makes the child on `side` the root.
    fn lift(&mut self, side: usize) {
        let old = self.root().expect("a tree that leans has a root");
        let mut lifted = std::mem::take(&mut old.children[side]);
        let new = lifted.root().expect("the higher side has a node");
        old.children[side] = std::mem::take(&mut new.children[1 - side]);
        old.update();
        new.children[1 - side] = std::mem::take(self);
        new.update();
        *self = lifted;
    }

    /// Calls `visit` with each entry whose range contains `key`, until it breaks.
    pub fn visit<B>(&self, key: &[u8], visit: &mut impl FnMut(&K, &V) -> ControlFlow<B>) -> ControlFlow<B> {
        let reaches =
            |node: &&Node<K, V>| node.reach.map(|end| &end[..]) >= End::At { key, is_included: true };
        let Some(node) = self.0.as_deref().filter(reaches) else { return ControlFlow::Continue(()) };
        let range = node.range.as_ref();
        node.children[0].visit(key, visit)?;
        if range.key.as_ref() > key {
            return ControlFlow::Continue(());
        }
        if range.contains(key) {
            visit(&node.range, &node.value)?;
        }
        node.children[1].visit(key, visit)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn containing(tree: &RangeTree<KeyRange, ()>, key: &str) -> Vec<KeyRange> {
        let mut found = Vec::new();
        let _ = tree.visit(key.as_bytes(), &mut |range, ()| {
            found.push(range.clone());
            ControlFlow::<()>::Continue(())
        });
        found
    }

    #[test]
    fn the_tree_stays_balanced_whatever_the_order_of_ranges() {
        let orders: [fn(usize) -> usize; 3] =
            [|n| n, |n| 4095 - n, |n| if n % 2 == 0 { n / 2 } else { 4095 - n / 2 }];
        for order in orders {
            let range = |n| KeyRange::new(format!("{:04}/", order(n)), format!("{:04}0", order(n)));
            let mut tree = RangeTree::default();
            (0..4096).for_each(|n| tree.insert(range(n), ()));
            assert!(tree.height() <= 17, "{}", tree.height());
            (0..4096).filter(|n| n % 256 != 0).for_each(|n| tree.remove(&range(n)));
            assert!(tree.height() <= 6, "{}", tree.height());
        }
    }

    proptest! {
        #[test]
        fn the_tree_finds_what_a_scan_finds_and_its_clones_stay(
            toggled in prop::collection::vec(("[abc][a\0]?", "|\0|[abcd][a\0]?", "[abcd][a\0]?"), 0..80),
        ) {
            let (mut tree, mut model) = (RangeTree::default(), BTreeSet::new());
            for (first, end, key) in toggled {
                let (range, clone, before) = (KeyRange::new(first, end), tree.clone(), containing(&tree, &key));
                if model.remove(&range) {
                    tree.remove(&range);
                } else {
                    tree.insert(range.clone(), ());
                    model.insert(range);
                }
                let expected = Vec::from_iter(model.iter().filter(|it| it.contains(key.as_bytes())).cloned());
                prop_assert_eq!((containing(&tree, &key), containing(&clone, &key)), (expected, before));
            }
        }
    }
}
