//! Errors of opening a log.

use std::fmt;
use std::io;

use crate::store::codec::CodecError;
use crate::types::is_unreadable;

/// The log cannot be opened, and the node must not start.
#[derive(Debug)]
pub enum WalError {
    /// A disk operation failed.
    Io {
        /// The file or folder.
        file: String,
        /// The disk's error.
        error: io::Error,
    },
    /// Bytes that were durable are damaged.
    Corrupt {
        /// The segment's file.
        file: String,
        /// Start of the damage, in bytes.
        offset: u64,
        /// The evidence.
        reason: String,
    },
    /// Another build wrote the log in a format that this build does not know.
    Format {
        /// The segment's file.
        file: String,
        /// Offset of the unknown part, in bytes.
        offset: u64,
        /// The unknown version or kind.
        error: CodecError,
    },
    /// A segment's file is shorter than it was.
    Shortened {
        /// The segment's file.
        file: String,
        /// Its length before, in bytes.
        file_bytes: u64,
        /// Its length now, in bytes.
        found: u64,
    },
    /// The newest segment is not there.
    Deleted {
        /// The segment's file.
        file: String,
        /// Generation of the newest segment that is there; 0 if there is none.
        newest: u64,
    },
    /// Entries that were not purged are in no segment.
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

impl fmt::Display for WalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WalError::Io { file, error } => write!(f, "log {file}: {error}"),
            WalError::Corrupt { file, offset, reason } => {
                write!(f, "log {file}: corrupt at offset {offset}: {reason}")
            }
            WalError::Format { file, offset, error } => write!(f, "log {file}: at offset {offset}: {error}"),
            WalError::Shortened { file, file_bytes, found } => {
                write!(f, "log {file}: the file had {file_bytes} bytes and now has {found}")
            }
            WalError::Deleted { file, .. } => {
                write!(f, "log {file}: the newest segment is missing, along with the entries that it held")
            }
            WalError::Missing { from, to, file } => {
                write!(f, "log entries {from} to {} are missing before segment {file}", to - 1)
            }
        }
    }
}

impl std::error::Error for WalError {}
