//! Walks a node and its entries in the order of a response. It keeps a few paths, however large or deep the tree is.

use std::collections::VecDeque;
use std::ops::Bound::{self, Excluded, Included};
use std::sync::Arc;

use super::event::KeyError;
use super::node::Node;
use super::path::Path;
use super::store::Store;
use super::tree::RUN_NODES;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The entries of the node follow, and then its `Leave`.
    Enter(Path, Node),
    Leave {
        modified: u64,
        created: u64,
    },
}

fn leave(node: &Node) -> Step {
    Step::Leave { modified: node.modified, created: node.created }
}

/// A directory, and where its remaining entries begin.
type Position = (Path, Bound<Path>);

fn start_of(directory: &Path) -> Position {
    (directory.clone(), Excluded(directory.join(b"")))
}

/// The entries of a directory are sorted by name. Hidden ones are left out.
pub(crate) struct Listing {
    store: Arc<Store>,
    top: Path,
    is_recursive: bool,
    shows_hidden: bool,
    /// The steps before `position`.
    ahead: VecDeque<Step>,
    position: Option<Position>,
}

impl Listing {
    pub fn new(store: Arc<Store>, top: Path, is_recursive: bool) -> Result<Listing, KeyError> {
        let node = store.get(&top)?;
        let position = node.is_directory().then(|| start_of(&top));
        let ahead = [Step::Enter(top.clone(), node.clone())].into_iter();
        let ahead = ahead.chain(position.is_none().then(|| leave(node))).collect();
        Ok(Listing { store, top, is_recursive, shows_hidden: false, ahead, position })
    }

    /// Takes the steps that one search of the tree yields, and returns the position after them.
    fn read_ahead(&mut self, (directory, from): Position) -> Option<Position> {
        let tree = &self.store.tree;
        for (path, node) in tree.from(from).take_while(|(path, _)| path.directory() == directory.as_bytes()) {
            if path.is_hidden() && !self.shows_hidden {
                // The first name that sorts after all hidden ones.
                return Some((directory.clone(), Included(directory.join(b"`"))));
            }
            self.ahead.push_back(Step::Enter(path.clone(), node.clone()));
            if self.is_recursive && node.is_directory() {
                return Some(start_of(path));
            }
            self.ahead.push_back(leave(node));
            if self.ahead.len() >= 2 * knob!(RUN_NODES, 2) {
                return Some((directory.clone(), Excluded(path.clone())));
            }
        }
        self.ahead.push_back(leave(tree.get(&directory).expect("the directory was entered")));
        (directory != self.top).then(|| (directory.parent(), Excluded(directory)))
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
        while self.ahead.is_empty() {
            self.position = self.position.take().and_then(|position| self.read_ahead(position));
            if self.position.is_none() {
                break;
            }
        }
        self.ahead.pop_front()
    }
}
