//! The error of opening a member.

use std::fmt;

/// Why a member cannot open, with a message of one line that includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpenError {
    /// The configuration is inconsistent, or does not match the data directory.
    Config(String),
    /// The data directory cannot be read or written.
    Disk(String),
    /// The data directory cannot be used, or Raft cannot start with it.
    Damaged(String),
    /// A peer address is not available.
    Listen(String),
}

impl OpenError {
    /// The error of a member whose name is missing in the initial cluster.
    pub(crate) fn not_in_initial_cluster(name: &str) -> Self {
        OpenError::Config(format!(
            "member {name:?} is not in --initial-cluster; add {name}=URL or correct --name"
        ))
    }
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (OpenError::Config(message)
        | OpenError::Disk(message)
        | OpenError::Damaged(message)
        | OpenError::Listen(message)) = self;
        f.write_str(message)
    }
}

impl From<OpenError> for String {
    fn from(error: OpenError) -> Self {
        error.to_string()
    }
}

impl std::error::Error for OpenError {}
