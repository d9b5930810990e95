//! Errors of reading and writing a checkpoint.

use std::io;

use crate::runtime::{is_disk_full, is_refusal};
use crate::state::RestoreError;
use crate::store::codec::CodecError;
use crate::types::{Unread, is_unreadable};

/// A checkpoint cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// A disk operation failed.
    #[error("checkpoint {file}: {error}")]
    Io {
        /// The file or folder.
        file: String,
        /// The disk's error.
        error: io::Error,
    },
    /// A database of format 1 or 2 is corrupt.
    #[error("checkpoint database is corrupt: {0}")]
    Damaged(String),
    /// A file, or a row of the database, is corrupt.
    #[error("checkpoint {row}: {error}")]
    Row {
        /// Its name.
        row: String,
        /// The decoder's error.
        error: CodecError,
    },
    /// The number of rows is wrong.
    #[error("checkpoint has {found} rows, expected {recorded}")]
    Count {
        /// Number in the meta row.
        recorded: u64,
        /// Number of rows found.
        found: u64,
    },
    /// The rows decode, but do not form a valid state.
    #[error("checkpoint: {0}")]
    State(RestoreError),
    /// The operation was aborted, or an earlier save failed. The node must stop.
    #[error("checkpoint: stopped after an earlier failure")]
    Stopped,
}

impl CheckpointError {
    /// What a member logs when it replaces a damaged checkpoint.
    pub const WRITTEN_ANEW: &str =
        "the checkpoint is corrupt and is being rewritten; check this machine's disk";

    pub(crate) fn io(file: &str, error: io::Error) -> Self {
        CheckpointError::Io { file: file.to_owned(), error }
    }

    pub(super) fn corrupt(file: &str, error: CodecError) -> Self {
        CheckpointError::Row { row: file.to_owned(), error }
    }

    pub(super) fn unread(unread: Unread) -> Self {
        let error = CodecError::Malformed { subject: "value", reason: unread.to_string() };
        if unread.is_damage() {
            CheckpointError::corrupt("table", error)
        } else {
            CheckpointError::io("table", unread.error)
        }
    }

    /// Whether a disk operation failed. The bytes on the disk may still be sound.
    pub fn is_io(&self) -> bool {
        match self {
            CheckpointError::Io { .. } => true,
            CheckpointError::Row { .. } if mutant!(DamagedHeaderIsIoError) => true,
            _ => false,
        }
    }

    /// Whether the disk cannot read a sector. File systems with checksums report a changed bit in this way.
    pub fn is_unreadable(&self) -> bool {
        match self {
            CheckpointError::Io { error, .. } => is_unreadable(error),
            _ => false,
        }
    }

    /// Whether an operation has failed for a reason that says nothing about the file, so that a retry may find it intact.
    pub(crate) fn is_inconclusive(&self) -> bool {
        self.is_io() && !self.is_unreadable()
    }

    /// Whether the content of the file is wrong.
    pub fn is_damage(&self) -> bool {
        match self {
            CheckpointError::Stopped => false,
            _ => !self.is_io(),
        }
    }

    /// Whether the disk is full. The last durable content is still there, and the operation may be repeated.
    pub fn is_disk_full(&self) -> bool {
        match self {
            CheckpointError::Io { error, .. } => is_disk_full(error),
            _ => false,
        }
    }

    /// Whether a write may be repeated: the disk is full, or a file cannot be created.
    pub(crate) fn is_refusal(&self) -> bool {
        use io::ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, NotFound};
        let CheckpointError::Io { error, .. } = self else { return false };
        is_refusal(error) || matches!(error.kind(), NotFound | AlreadyExists | IsADirectory | NotADirectory)
    }

    /// The log message for a [refusal](Self::is_refusal) with this `consequence`.
    pub(crate) fn explain(&self, consequence: &str) -> String {
        match self.is_disk_full() {
            true => format!("the disk is full, so {consequence}; free some space on it"),
            false => format!(
                "a file cannot be written, so {consequence}; check the permissions of the data directory and the \
                 limits of this process"
            ),
        }
    }

    /// Whether the files are corrupt, so that another copy would help.
    pub(crate) fn is_corruption(&self) -> bool {
        (self.is_damage() || self.is_unreadable()) && !self.is_newer_format()
    }

    /// Whether a newer build wrote the checkpoint, rather than something damaging it.
    pub fn is_newer_format(&self) -> bool {
        matches!(self, CheckpointError::Row { error, .. } if error.is_newer_format())
    }
}

/// What was `read`, or `None` if the file is of no use. Errors: those that are inconclusive.
pub(crate) fn if_usable<T>(read: Result<T, CheckpointError>) -> Result<Option<T>, CheckpointError> {
    match read {
        Err(error) if error.is_inconclusive() => Err(error),
        read => Ok(read.ok()),
    }
}
