//! Walks a node and its entries in the order of a response. It keeps one path, however large or deep the tree is.

use std::sync::Arc;

use super::event::KeyError;
use super::node::Node;
use super::path::Path;
use super::store::Store;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The entries of the node follow, and then its `Leave`.
    Enter(Path, Node),
    Leave(Path, Node),
}

/// The entries of a directory are sorted by name. Hidden ones are left out.
pub(crate) struct Listing {
    store: Arc<Store>,
    top: Path,
    is_recursive: bool,
    shows_hidden: bool,
    next: Option<Step>,
}

impl Listing {
    pub fn new(store: Arc<Store>, top: Path, is_recursive: bool) -> Result<Listing, KeyError> {
        let next = Some(Step::Enter(top.clone(), store.get(&top)?.clone()));
        Ok(Listing { store, top, is_recursive, shows_hidden: false, next })
    }

    /// The first entry of `directory` after `bound` that is not hidden.
    fn entry_after(&self, directory: &Path, bound: &Path) -> Option<Step> {
        let (path, node) = self.store.tree.after(bound).next()?;
        if path.directory() != directory.as_bytes() {
            return None;
        } else if self.shows_hidden || !path.is_hidden() {
            return Some(Step::Enter(path.clone(), node.clone()));
        }
        // The first name that sorts after all hidden ones.
        let visible = directory.join(b"`");
        match self.store.tree.get(&visible) {
            Some(node) => Some(Step::Enter(visible, node.clone())),
            None => self.entry_after(directory, &visible),
        }
    }
}

impl Store {
    /// The path and size of every node, depth first. The path of a directory ends with a slash.
    pub fn node_sizes(&self) -> impl Iterator<Item = (Vec<u8>, u64)> + use<> {
        let all = Listing::new(Arc::new(self.clone()), Path::root(), true).expect("the root exists");
        Listing { shows_hidden: true, ..all }.skip(1).filter_map(|step| {
            let Step::Enter(path, node) = step else { return None };
            let name = path.as_bytes().iter().copied().chain(node.is_directory().then_some(b'/'));
            Some((name.collect(), node.bytes(&path)))
        })
    }
}

impl Iterator for Listing {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        let step = self.next.take()?;
        self.next = match &step {
            Step::Enter(path, node) => {
                let descends = node.is_directory() && (self.is_recursive || *path == self.top);
                let first = descends.then(|| self.entry_after(path, &path.join(b""))).flatten();
                Some(first.unwrap_or_else(|| Step::Leave(path.clone(), node.clone())))
            }
            Step::Leave(path, _) if *path == self.top => None,
            Step::Leave(path, _) => {
                let parent = path.parent();
                let node = self.store.tree.get(&parent).expect("a node has a parent").clone();
                Some(self.entry_after(&parent, path).unwrap_or(Step::Leave(parent, node)))
            }
        };
        Some(step)
    }
}
