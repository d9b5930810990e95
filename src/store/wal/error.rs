//! Errors of opening a log.

use std::io;

use crate::store::codec::CodecError;
use crate::types::is_unreadable;

/// The log cannot be opened, and the node must not start.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// A disk operation failed.
    #[error("log {file}: {error}")]
    Io {
        /// The file or folder.
        file: String,
        /// The disk's error.
        error: io::Error,
    },
    /// Bytes that were durable are damaged.
    #[error("log {file}: corrupt at offset {offset}: {reason}")]
    Corrupt {
        /// The segment's file.
        file: String,
        /// Start of the damage, in bytes.
        offset: u64,
        /// The evidence.
        reason: String,
    },
    /// Another build wrote the log in a format that this build does not know.
    #[error("log {file}: at offset {offset}: {error}")]
    Format {
        /// The segment's file.
        file: String,
        /// Offset of the unknown part, in bytes.
        offset: u64,
        /// The unknown version or kind.
        error: CodecError,
    },
    /// A segment's file is shorter than it was.
    #[error("log {file}: the file had {file_bytes} bytes and now has {found}")]
    Shortened {
        /// The segment's file.
        file: String,
        /// Its length before, in bytes.
        file_bytes: u64,
        /// Its length now, in bytes.
        found: u64,
    },
    /// The newest segment is not there.
    #[error("log {file}: the newest segment is missing, along with the entries that it held")]
    Deleted {
        /// The segment's file.
        file: String,
        /// Generation of the newest segment that is there; 0 if there is none.
        newest: u64,
    },
    /// Entries that were not purged are in no segment.
    #[error("log entries {from} to {} are missing before segment {file}", .to - 1)]
    Missing {
        /// First missing index.
        from: u64,
        /// Index after the last missing one.
        to: u64,
        /// The oldest segment's file.
        file: String,
    },
}

impl WalError {
    pub(super) fn io(file: &str, error: io::Error) -> Self {
        WalError::Io { file: file.to_owned(), error }
    }

    /// Whether a disk operation failed. The bytes on the disk may still be sound.
    pub fn is_io(&self) -> bool {
        matches!(self, WalError::Io { .. })
    }

    /// Whether an operation has failed for a reason that says nothing about the file, so that a retry may find it intact.
    pub(crate) fn is_inconclusive(&self) -> bool {
        matches!(self, WalError::Io { error, .. } if !is_unreadable(error))
    }

    /// Whether a newer build wrote the log. The log is not damaged.
    pub fn is_newer_format(&self) -> bool {
        matches!(self, WalError::Format { error, .. } if error.is_newer_format())
    }
}
