//! The errors of redb, as those of a checkpoint.

use std::io::ErrorKind;

use crate::store::checkpoint::CheckpointError;

/// redb also reports files that are too short or have a wrong header as I/O errors, but those are damage.
pub(super) fn failure(error: impl Into<redb::Error>) -> CheckpointError {
    match error.into() {
        redb::Error::Io(error)
            if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) =>
        {
            CheckpointError::io("database", error)
        }
        redb::Error::PreviousIo => CheckpointError::Stopped,
        error => CheckpointError::Damaged(error.to_string()),
    }
}
