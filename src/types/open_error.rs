//! The error of opening a member.

/// Why a member cannot open, with a message of one line that includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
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

impl From<OpenError> for String {
    fn from(error: OpenError) -> Self {
        error.to_string()
    }
}
