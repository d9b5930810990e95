//! The commands of the v2 API in the log, and their outcomes.

use std::sync::Arc;

use super::event::{Action, Event, KeyError};
use super::node::{Expiry, OVERHEAD_BYTES};
use super::path::Path;
use super::users::{AuthChange, Caller, Need, Role, User};
use crate::types::Error;

/// The length of the name of an in-order key.
pub(super) const IN_ORDER_DIGITS: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Write(Caller, Write),
    Auth(Caller, AuthChange),
    /// The leader gives its wall time to imported timers.
    StartImported {
        now_ns: i64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Put,
    /// Creates an in-order key in the directory.
    Post,
    Delete,
}

/// A request that changes a key, with etcd's parameters. Each action ignores some of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Write {
    pub method: Method,
    pub path: Path,
    /// Permissions are matched against the path as the client wrote it.
    pub has_final_slash: bool,
    pub value: Arc<[u8]>,
    pub expiry: Option<Expiry>,
    pub is_directory: bool,
    pub is_recursive: bool,
    pub is_refresh: bool,
    pub prev_exist: Option<bool>,
    /// Empty for any.
    pub prev_value: Vec<u8>,
    /// 0 for any.
    pub prev_index: u64,
}

impl Write {
    pub fn action(&self) -> Action {
        let compares = self.prev_index > 0 || !self.prev_value.is_empty();
        match (self.method, self.prev_exist) {
            (Method::Delete, _) if compares => Action::CompareAndDelete,
            (Method::Delete, _) => Action::Delete,
            (Method::Post, _) | (Method::Put, Some(false)) => Action::Create,
            (Method::Put, _) if compares => Action::CompareAndSwap,
            (Method::Put, Some(true)) => Action::Update,
            (Method::Put, None) => Action::Set,
        }
    }

    /// Whether it keeps the value of a node that exists, and wakes no watcher.
    pub(super) fn refreshes(&self) -> bool {
        self.is_refresh && self.action() != Action::Create && !self.action().removes()
    }

    pub fn need(&self) -> Need {
        Need::key(&self.path, self.has_final_slash, self.is_recursive, true)
    }

    /// Any directory on the way may be missing.
    pub(super) fn space_bytes(&self) -> usize {
        if self.action().removes() || self.refreshes() {
            return 0;
        }
        let length = self.path.as_bytes().len();
        let in_order = (self.method == Method::Post).then_some(length + 1 + IN_ORDER_DIGITS);
        let lengths = self.path.ancestor_lengths().chain([length]).chain(in_order);
        lengths.map(|length| OVERHEAD_BYTES as usize + length).sum::<usize>() + self.value.len()
    }
}

/// What a get or a watch is about.
#[derive(Clone, Debug)]
pub(crate) struct Read {
    pub path: Path,
    pub has_final_slash: bool,
    pub is_recursive: bool,
}

impl Read {
    pub fn need(&self) -> Need {
        Need::key(&self.path, self.has_final_slash, self.is_recursive, false)
    }
}

impl Command {
    /// The most that it can add to the size of the store. 0 for commands that a full store accepts.
    pub fn space_bytes(&self) -> usize {
        match self {
            Command::Write(_, write) => write.space_bytes(),
            // As in the v3 API, a full store must not lock its operator out.
            Command::Auth(..) | Command::StartImported { .. } => 0,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Event(Arc<Event>),
    User { user: User, is_created: bool },
    Role { role: Role, is_created: bool },
    Done,
}

/// Why a request has changed nothing, or, for [`Error::Timeout`], may not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Key(KeyError),
    Denied,
    /// About users or roles, with etcd's HTTP status and text.
    Auth(u16, String),
    /// The cluster is not at the state machine version of the v2 API.
    Unsupported,
    Member(Error),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Refusal::Member(error)
    }
}

impl From<KeyError> for Refusal {
    fn from(error: KeyError) -> Self {
        Refusal::Key(error)
    }
}

pub(crate) type Outcome = Result<Reply, Refusal>;
