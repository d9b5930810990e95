//! The result of a check.

use std::fmt;

/// A broken invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's name in sim/data/invariants.md, such as `raft:log-matching`.
    pub checker: &'static str,
    /// The observed and the expected state, with node, index, revision or operation.
    pub message: String,
}

impl Violation {
    /// A violation of the invariant `checker`.
    pub fn new(checker: &'static str, message: impl Into<String>) -> Self {
        Violation { checker, message: message.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.checker, self.message)
    }
}

/// The result of checking one event.
pub type Checked = Result<(), Violation>;

/// Returns a violation from the calling function. The message is formatted as in `format!`.
#[macro_export]
macro_rules! violation {
    ($checker:expr, $($message:tt)*) => {
        return Err($crate::Violation::new($checker, format!($($message)*)))
    };
}
pub(crate) use violation;
