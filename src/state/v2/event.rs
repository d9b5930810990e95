//! What clients learn of a request for a key: an event, or an error.

use std::sync::Arc;

use super::node::{OVERHEAD_BYTES, Shown};
use super::path::Path;
use crate::types::{Digest, Hasher, Subject};

/// The numbers are part of the digest and the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Set = 0,
    Create = 1,
    Update = 2,
    CompareAndSwap = 3,
    Delete = 4,
    CompareAndDelete = 5,
    Expire = 6,
}

impl Action {
    pub const ALL: [Action; 7] = [
        Action::Set,
        Action::Create,
        Action::Update,
        Action::CompareAndSwap,
        Action::Delete,
        Action::CompareAndDelete,
        Action::Expire,
    ];

    pub fn name(self) -> &'static str {
        ["set", "create", "update", "compareAndSwap", "delete", "compareAndDelete", "expire"][self as usize]
    }

    pub fn removes(self) -> bool {
        matches!(self, Action::Delete | Action::CompareAndDelete | Action::Expire)
    }
}

/// A write or an expiry. Directories that a write creates on its way, or that it removes with their parent, have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    pub action: Action,
    pub path: Path,
    pub node: Shown,
    pub previous: Option<Shown>,
}

impl Event {
    pub fn index(&self) -> u64 {
        self.node.modified
    }

    pub fn bytes(&self) -> u64 {
        let values = self.nodes().filter_map(|node| node.value.as_ref()).map(|value| value.len());
        OVERHEAD_BYTES + (self.path.as_bytes().len() + values.sum::<usize>()) as u64
    }

    fn nodes(&self) -> impl Iterator<Item = &Shown> {
        [&self.node].into_iter().chain(&self.previous)
    }

    pub(super) fn digest(&self) -> Digest {
        let mut hasher = Hasher::new(Subject::V2Event);
        hasher.word(self.action as u64);
        hasher.bytes(self.path.as_bytes());
        for node in self.nodes() {
            hasher.bytes(node.value.as_deref().unwrap_or_default());
            let flags =
                [node.value.is_some(), node.is_directory, node.expiration_ns.is_some()].map(u64::from);
            flags.into_iter().chain([node.created, node.modified, node.ttl_s]).for_each(|it| hasher.word(it));
            hasher.number(node.expiration_ns.unwrap_or(0));
        }
        hasher.finish()
    }

    /// Whether a watch finds this event in the history. etcd is more generous there than with new events: it includes
    /// hidden keys, and the removal of any directory whose path begins the watched one.
    pub fn is_found_by(&self, watched: &Path, is_recursive: bool) -> bool {
        self.path == *watched
            || is_recursive && self.path.below(watched).is_some()
            || self.removes_directory() && watched.as_bytes().starts_with(self.path.as_bytes())
    }

    /// Whether a recursive watcher of the directory `watched` receives this event when it happens.
    pub fn is_visible_in(&self, watched: &Path) -> bool {
        self.path.below(watched).is_some_and(|rest| !rest.windows(2).any(|pair| pair == b"/_"))
    }

    fn removes_directory(&self) -> bool {
        self.action.removes() && self.node.is_directory
    }
}

/// An event that watchers are to receive.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub event: Arc<Event>,
    /// What was inside a removed directory. Its watchers receive the event too.
    pub removed: Vec<Path>,
}

/// etcd's error codes for keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    KeyNotFound = 100,
    CompareFailed = 101,
    NotAFile = 102,
    NotADirectory = 104,
    KeyExists = 105,
    RootIsReadOnly = 107,
    DirectoryNotEmpty = 108,
    HistoryCleared = 401,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyError {
    pub code: Code,
    pub cause: Vec<u8>,
    /// The store's index.
    pub index: u64,
}
