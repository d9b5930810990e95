//! The ways in which a member ends.

/// The end of a member without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Exit {
    /// It was asked to stop.
    Stopped,
    /// It was removed from its cluster.
    Removed,
    /// A new member has taken over the data directory. Read the flags again and start it.
    Restart,
}

/// Why a member did not start, or cannot go on. Each message is one line and names the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration has these problems.
    #[error("{}", .0.join("\n"))]
    Config(Vec<String>),
    /// The start failed, for example because an address is in use or the data directory is damaged.
    #[error("{0}")]
    Start(String),
    /// The cluster refuses the member for good.
    #[error("{0}")]
    Refused(String),
    /// A sync failed or an invariant broke, and the member halted as in a crash. The next start recovers from the disk.
    #[error("fatal: {0}")]
    Fatal(String),
    /// The member ended before it was ready.
    #[error("{}", match .0 {
        Exit::Stopped => "the member was stopped",
        Exit::Removed => "the member was removed from its cluster",
        Exit::Restart => "a new member has taken over the data directory; start it with the same flags",
    })]
    Ended(Exit),
}
