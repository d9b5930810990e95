//! The errors of redb and of the disk, as those of a checkpoint.

use std::io::{self, ErrorKind};

use crate::store::checkpoint::CheckpointError;

pub(in crate::legacy) fn io_failure(file: &str, error: io::Error) -> CheckpointError {
    CheckpointError::Io { file: file.to_owned(), error }
}

/// redb also reports files that are too short or have a wrong header as I/O errors, but those are damage.
pub(super) fn failure(error: impl Into<redb::Error>) -> CheckpointError {
    match error.into() {
        redb::Error::Io(error)
            if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) =>
        {
            io_failure("database", error)
        }
        redb::Error::PreviousIo => CheckpointError::Stopped,
        error => CheckpointError::Damaged(error.to_string()),
    }
}
