//! The names of the files that `legacy` converts and removes before the checkpoint opens.

use std::io::ErrorKind;

use super::CheckpointError;
use crate::runtime::Disk;

pub(super) const FILE: &str = "state.redb";
pub(super) const NEXT_FILE: &str = "next.redb";

/// Removes a file if it exists.
pub(super) async fn remove(folder: &impl Disk, name: &str) -> Result<(), CheckpointError> {
    match folder.remove(name).await {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(CheckpointError::io(name, error)),
        _ => Ok(()),
    }
}
