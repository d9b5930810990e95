//! How a replay takes processor time and memory, and why it fails.

use std::io;

use super::objects::is_unusable;

/// Why a backup was not replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// Nothing is known about the backup.
    #[error("{0}")]
    Unreachable(String),
    /// An object is missing or corrupt.
    #[error("{0}")]
    Damaged(String),
    /// The objects are intact, but they do not give the state that their writer had.
    #[error("{0}")]
    Mismatch(String),
    /// The [`Pace`] has refused a step.
    #[error("there is not enough memory")]
    NoMemory,
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let text = format!("the backup cannot be read: {error}");
        if is_unusable(&error) { Failure::Damaged(text) } else { Failure::Unreachable(text) }
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        failure.to_string()
    }
}

/// The cost of a step.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Step {
    /// Bytes that were downloaded for it.
    pub read_bytes: u64,
    /// Memory that it may take besides what these bytes become.
    pub extra_bytes: u64,
}

/// Runs the steps of a replay.
pub(crate) trait Pace: Sync {
    /// Objects that are read at the same time.
    const READS: usize;

    fn run<T: Send + 'static>(
        &self,
        step: Step,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> impl Future<Output = Result<T, Failure>> + Send;
}

/// The pace of a command, which has its process to itself.
pub(super) struct Unpaced;

impl Pace for Unpaced {
    const READS: usize = 16;

    fn run<T: Send + 'static>(
        &self,
        _: Step,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> impl Future<Output = Result<T, Failure>> + Send {
        std::future::ready(work())
    }
}
