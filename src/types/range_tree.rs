//! An interval tree: an AVL tree of key ranges, in which each node knows how far the ranges below it reach.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::KeyRange;
use super::avl::{Item, Tree};

/// A map that finds the entries whose range contains a key. A clone copies a pointer.
///
/// `K` is a range, or has one and is ordered by that first.
#[derive(Clone, Debug)]
pub(crate) struct RangeTree<K, V>(Tree<Entry<K, V>>);

#[derive(Clone, Debug)]
struct Entry<K, V> {
    range: K,
    value: V,
    /// The greatest end in this subtree.
    reach: End<Bytes>,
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

impl<K: AsRef<KeyRange> + Clone, V: Clone> Item for Entry<K, V> {
    fn summarize(&mut self, children: [Option<&Self>; 2]) {
        let below = children.into_iter().flatten().map(|child| child.reach.map(|key| key));
        let reach = below.fold(end_of(self.range.as_ref()), End::max);
        // An equal end would keep the buffer of a removed range, which nobody is charged for.
        if reach.map(|key| key.as_ptr_range()) != self.reach.map(|key| key.as_ptr_range()) {
            self.reach = reach.map(|key| Bytes::clone(key));
        }
    }
}

impl<K, V> Default for RangeTree<K, V> {
    fn default() -> Self {
        RangeTree(Tree::default())
    }
}

impl<K: AsRef<KeyRange> + Ord + Clone, V: Clone> RangeTree<K, V> {
    pub fn height(&self) -> u8 {
        self.0.height()
    }

    /// Any value.
    pub fn any(&self) -> Option<&V> {
        Some(&self.0.root()?.item.value)
    }

    pub fn get_mut(&mut self, range: &K) -> Option<&mut V> {
        Some(&mut self.0.get_mut(|entry| range.cmp(&entry.range))?.value)
    }

    /// Adds an entry that the tree does not have.
    pub fn insert(&mut self, range: K, value: V) {
        let new = Entry { range: range.clone(), value, reach: End::Open };
        let insert = |old: Option<_>| {
            assert!(old.is_none(), "a range is indexed once");
            Some(new)
        };
        self.0.edit(|entry| range.cmp(&entry.range), insert);
    }

    /// Removes an entry that the tree has.
    pub fn remove(&mut self, range: &K) {
        let remove = |old: Option<_>| {
            assert!(old.is_some(), "the range is indexed");
            None
        };
        self.0.edit(|entry| range.cmp(&entry.range), remove);
    }

    /// Calls `visit` with each entry whose range contains `key`, until it breaks.
    pub fn visit<B>(&self, key: &[u8], visit: &mut impl FnMut(&K, &V) -> ControlFlow<B>) -> ControlFlow<B> {
        Self::visit_in(&self.0, key, visit)
    }

    fn visit_in<B>(
        tree: &Tree<Entry<K, V>>,
        key: &[u8],
        visit: &mut impl FnMut(&K, &V) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let at_key = End::At { key, is_included: true };
        let Some(node) = tree.root().filter(|node| node.item.reach.map(|end| &end[..]) >= at_key) else {
            return ControlFlow::Continue(());
        };
        let range = node.item.range.as_ref();
        Self::visit_in(&node.children[0], key, visit)?;
        if range.key.as_ref() > key {
            return ControlFlow::Continue(());
        }
        if range.contains(key) {
            visit(&node.item.range, &node.item.value)?;
        }
        Self::visit_in(&node.children[1], key, visit)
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
