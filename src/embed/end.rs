//! The ways in which a member ends.

use std::fmt;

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
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The configuration has these problems.
    Config(Vec<String>),
    /// The start failed, for example because an address is in use or the data directory is damaged.
    Start(String),
    /// The cluster refuses the member for good.
    Refused(String),
    /// A sync failed or an invariant broke, and the member halted as in a crash. The next start recovers from the disk.
    Fatal(String),
    /// The member ended before it was ready.
    Ended(Exit),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Config(problems) => f.write_str(&problems.join("\n")),
            Error::Start(message) | Error::Refused(message) => f.write_str(message),
            Error::Fatal(message) => write!(f, "fatal: {message}"),
            Error::Ended(Exit::Stopped) => f.write_str("the member was stopped"),
            Error::Ended(Exit::Removed) => f.write_str("the member was removed from its cluster"),
            Error::Ended(Exit::Restart) => {
                f.write_str("a new member has taken over the data directory; start it with the same flags")
            }
        }
    }
}

impl std::error::Error for Error {}
