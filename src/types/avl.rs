//! A persistent AVL tree whose items summarize their subtrees. Its users search it themselves, guided by those summaries.

use std::cmp::Ordering;
use std::sync::Arc;

/// What a node holds.
pub(crate) trait Item: Clone {
    /// Derives the summary of its subtree from the items of the children.
    fn summarize(&mut self, children: [Option<&Self>; 2]);
}

/// A clone copies a pointer.
#[derive(Clone, Debug)]
pub(crate) struct Tree<T>(Option<Arc<Node<T>>>);

#[derive(Clone, Debug)]
pub(crate) struct Node<T> {
    pub item: T,
    /// The smaller and the greater items. Invariant: their heights differ by at most 1.
    pub children: [Tree<T>; 2],
    height: u8,
}

impl<T> Default for Tree<T> {
    fn default() -> Self {
        Tree(None)
    }
}

impl<T: Item> Node<T> {
    fn update(&mut self) {
        self.height = 1 + self.children[0].height().max(self.children[1].height());
        self.item.summarize(self.children.each_ref().map(|child| Some(&child.root()?.item)));
    }

    /// The side that is higher by more than `tolerance`.
    fn higher_side(&self, tolerance: u8) -> Option<usize> {
        (0..2).find(|side| self.children[*side].height() > self.children[1 - side].height() + tolerance)
    }
}

impl<T: Item> Tree<T> {
    pub fn root(&self) -> Option<&Node<T>> {
        self.0.as_deref()
    }

    pub fn height(&self) -> u8 {
        self.root().map_or(0, |node| node.height)
    }

    /// `order` compares what is sought with an item. The caller must change neither its order nor its summary.
    pub fn get_mut(&mut self, order: impl Fn(&T) -> Ordering) -> Option<&mut T> {
        let node = self.root_mut()?;
        match order(&node.item) {
            Ordering::Equal => Some(&mut node.item),
            side => node.children[usize::from(side.is_gt())].get_mut(order),
        }
    }

    /// Inserts, replaces or removes the item at the place that `order` leads to.
    pub fn edit(&mut self, order: impl Fn(&T) -> Ordering, change: impl FnOnce(Option<T>) -> Option<T>) {
        if let Some(node) = self.root_mut()
            && let side @ (Ordering::Less | Ordering::Greater) = order(&node.item)
        {
            node.children[usize::from(side.is_gt())].edit(order, change);
        } else {
            let (item, children) =
                self.0.take().map(Arc::unwrap_or_clone).map(|it| (it.item, it.children)).unzip();
            let [smaller, mut greater] = children.unwrap_or_default();
            *self = match change(item).or_else(|| greater.pop_first()) {
                Some(item) => Tree(Some(Arc::new(Node { item, children: [smaller, greater], height: 0 }))),
                None => smaller,
            };
        }
        self.balance();
    }

    fn root_mut(&mut self) -> Option<&mut Node<T>> {
        self.0.as_mut().map(Arc::make_mut)
    }

    fn pop_first(&mut self) -> Option<T> {
        if let Some(first) = self.root_mut()?.children[0].pop_first() {
            self.balance();
            return Some(first);
        }
        let Node { item, children: [_, greater], .. } = Arc::unwrap_or_clone(self.0.take()?);
        *self = greater;
        Some(item)
    }

    /// Restores the root's invariants after one insertion or removal below it.
    fn balance(&mut self) {
        let Some(node) = self.root_mut() else { return };
        let Some(side) = node.higher_side(1) else { return node.update() };
        let child = &mut node.children[side];
        if child.root().and_then(|it| it.higher_side(0)) == Some(1 - side) {
            child.lift(1 - side);
        }
        self.lift(side);
    }

    /// Makes the child on `side` the root.
    fn lift(&mut self, side: usize) {
        let old = self.root_mut().expect("a tree that leans has a root");
        let mut lifted = std::mem::take(&mut old.children[side]);
        let new = lifted.root_mut().expect("the higher side has a node");
        old.children[side] = std::mem::take(&mut new.children[1 - side]);
        old.update();
        new.children[1 - side] = std::mem::take(self);
        new.update();
        *self = lifted;
    }
}
