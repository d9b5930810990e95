//! The nodes by path, with their timers, size and digest.

use std::ops::Bound::{self, Excluded, Unbounded};

use im::{OrdMap, OrdSet};

use super::event::Code;
use super::node::{Expiry, Node, Timer};
use super::path::Path;
use crate::types::Digest;

/// The nodes that a walk takes from each search of the tree.
pub(super) const RUN_NODES: usize = 64;

/// All nodes but the root. A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    /// Invariant: the parent of each is a directory.
    nodes: OrdMap<Path, Node>,
    /// Invariant: these three follow from `nodes`.
    timers: OrdSet<(Timer, Path)>,
    pub bytes: u64,
    pub digest: Digest,
}

impl Tree {
    pub fn get(&self, path: &Path) -> Option<&Node> {
        const ROOT: &Node = &Node { value: None, created: 0, modified: 0, expiry: None };
        if path.is_root() { Some(ROOT) } else { self.nodes.get(path) }
    }

    /// Errors: with the first part of `path` that is missing, or that is a key instead of a directory.
    pub fn find(&self, path: &Path) -> Result<&Node, (Code, Path)> {
        if let Some(node) = self.get(path) {
            return Ok(node);
        }
        let missing =
            self.missing_ancestors(path).first().map_or_else(|| path.clone(), |length| path.cut(*length));
        match missing.parent() {
            parent if self.get(&parent).is_some_and(Node::is_directory) => Err((Code::KeyNotFound, missing)),
            parent => Err((Code::NotADirectory, parent)),
        }
    }

    /// The lengths of the ancestors that do not exist, from the top. Looking up each would take quadratic time.
    pub fn missing_ancestors(&self, path: &Path) -> Vec<usize> {
        if self.get(&path.parent()).is_some() {
            return Vec::new();
        }
        let mut lengths: Vec<usize> = path.ancestor_lengths().collect();
        lengths.split_off(lengths.partition_point(|length| self.get(&path.cut(*length)).is_some()))
    }

    /// The nodes from `bound` on, with parents before their entries.
    pub fn from(&self, bound: Bound<Path>) -> impl Iterator<Item = (&Path, &Node)> {
        self.nodes.range((bound, Unbounded))
    }

    /// All that is inside `directory`, in order.
    pub fn below<'a>(&'a self, directory: &'a Path) -> impl Iterator<Item = (&'a Path, &'a Node)> {
        let [own, deeper] = directory.runs_below().map(Excluded);
        let entries = self.from(own).take_while(|(path, _)| path.directory() == directory.as_bytes());
        entries.chain(self.from(deeper).take_while(|(path, _)| path.below(directory).is_some()))
    }

    /// The timers from `first` on, in order.
    pub fn timers_from(&self, first: Timer) -> impl Iterator<Item = &(Timer, Path)> {
        self.timers.range((first, Path::root())..)
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Adds or replaces a node.
    pub fn insert(&mut self, path: &Path, node: Node) {
        assert!(!path.is_root(), "the root is read-only");
        assert!(self.get(&path.parent()).is_some_and(Node::is_directory), "{path:?} is in a directory");
        if let Some(old) = self.nodes.get(path).cloned() {
            assert!(node.is_directory() || !old.is_directory(), "no key replaces the directory {path:?}");
            self.forget(path, &old);
        }
        self.timers.extend(node.expiry.map(|expiry| (expiry.timer, path.clone())));
        self.bytes += node.bytes(path);
        self.digest = self.digest.wrapping_add(node.digest(path));
        self.nodes.insert(path.clone(), node);
    }

    /// Removes a node with all that is inside, and returns the paths of the latter.
    pub fn remove(&mut self, path: &Path) -> Vec<Path> {
        let inside: Vec<Path> = self.below(path).map(|(path, _)| path.clone()).collect();
        for path in inside.iter().chain([path]) {
            let node = self.nodes.remove(path).expect("only a node that exists is removed");
            self.forget(path, &node);
        }
        inside
    }

    fn forget(&mut self, path: &Path, node: &Node) {
        if let Some(expiry) = node.expiry {
            assert!(self.timers.remove(&(expiry.timer, path.clone())).is_some(), "{path:?} has its timer");
        }
        self.bytes -= node.bytes(path);
        self.digest = self.digest.wrapping_sub(node.digest(path));
    }

    /// Replaces the timer of a node that has one.
    pub fn set_timer(&mut self, path: &Path, timer: impl FnOnce(Expiry) -> Timer) {
        let mut node = self.nodes[path].clone();
        let expiry = node.expiry.as_mut().expect("it is among the timers");
        expiry.timer = timer(*expiry);
        self.insert(path, node);
    }
}
