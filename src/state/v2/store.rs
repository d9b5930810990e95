//! The whole state of the v2 API, and the commands that change it.

use std::ops::Bound::Unbounded;
use std::sync::Arc;

use super::access::Access;
use super::command::{Command, Outcome, Reply};
use super::event::{Change, Code, Event, KeyError};
use super::history::{FIRST_INDEX, History};
use super::node::Node;
use super::path::Path;
use super::tree::Tree;
use super::users::Need;
use crate::types::{Digest, Hasher, Subject};

/// A clone copies a few pointers.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(super) tree: Tree,
    pub(super) history: History,
    pub(super) access: Access,
}

impl Default for Store {
    fn default() -> Self {
        Store { tree: Tree::default(), history: History::new(1, FIRST_INDEX), access: Access::default() }
    }
}

impl Store {
    /// Applies a command at the lease clock `clock`. A refusal changes no key, user or role.
    pub fn apply(&mut self, command: &Command, clock: u64, changes: &mut Vec<Change>) -> Outcome {
        match command {
            Command::Write(caller, write) => {
                self.access.permit(caller, &write.need())?;
                Ok(Reply::Event(self.write(write, clock, changes)?))
            }
            Command::Auth(caller, change) => {
                self.access.permit(caller, &Need::Root)?;
                let (outcome, indexes) = self.access.change(change);
                self.skip(indexes);
                outcome
            }
            Command::StartImported { now_ns } => {
                self.start_imported(*now_ns);
                Ok(Reply::Done)
            }
        }
    }

    /// Takes indexes that have no event.
    pub fn skip(&mut self, indexes: u64) {
        (0..indexes).for_each(|_| self.history.advance());
    }

    /// The index of the last change.
    pub fn index(&self) -> u64 {
        self.history.index
    }

    pub fn access(&self) -> &Access {
        &self.access
    }

    pub fn get(&self, path: &Path) -> Result<&Node, KeyError> {
        self.tree.find(path).map_err(|(code, cause)| self.error(code, cause.as_bytes()))
    }

    /// The events from `index` on. Errors: some of them are gone.
    pub fn events_from(&self, index: u64) -> Result<impl Iterator<Item = &Arc<Event>>, KeyError> {
        if index < self.history.start {
            let cause = format!("the requested history has been cleared [{}/{index}]", self.history.start);
            return Err(self.error(Code::HistoryCleared, cause.as_bytes()));
        }
        Ok(self.history.from(index))
    }

    pub(super) fn error(&self, code: Code, cause: &[u8]) -> KeyError {
        KeyError { code, cause: cause.to_vec(), index: self.index() }
    }

    /// Whether it is that of a new cluster, which files and snapshots leave out.
    pub fn is_unused(&self) -> bool {
        self.index() == FIRST_INDEX && self.history.start == 1 && self.bytes() + self.history.bytes == 0
    }

    /// What would be lost without it, if anything.
    pub fn summary(&self) -> Option<String> {
        let (nodes, users, roles) =
            (self.tree.len(), self.access.users().count(), self.access.roles().count());
        let first = self.tree.from(Unbounded).take(5).map(|(path, _)| path).collect::<Vec<_>>();
        let among = if first.is_empty() { String::new() } else { format!(", including {first:?}") };
        (nodes + users + roles > 0)
            .then(|| format!("{users} users, {roles} roles and {nodes} keys and directories{among}"))
    }

    /// The size that counts against the quota. Without the history, so that deletes free space.
    pub fn bytes(&self) -> u64 {
        self.tree.bytes + self.access.bytes
    }

    /// An upper bound, because events share their values with nodes.
    pub fn resident_bytes(&self) -> u64 {
        self.bytes() + self.history.bytes
    }

    /// 0 while it is unused, so that releases without the v2 API agree.
    pub fn digest(&self) -> Digest {
        if self.is_unused() {
            return 0;
        }
        let mut hasher = Hasher::new(Subject::V2Store);
        let is_enabled = self.access.is_enabled.map_or(2, u64::from);
        [self.index(), self.history.start, is_enabled].into_iter().for_each(|word| hasher.word(word));
        [self.tree.digest, self.history.digest, self.access.digest]
            .into_iter()
            .for_each(|it| hasher.digest(it));
        hasher.finish()
    }
}
