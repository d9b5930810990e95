//! Recovery from a failed sync.
//!
//! The operating system may discard pages that it could not write. It still shows them to readers, and a
//! later sync succeeds without them. Therefore a mark is left beside the database after a failed sync. The
//! next start then replaces the file by a durable copy before it relies on the content.
//!
//! The mark is not synced: a power cut that removes the mark also empties the cache of the operating system.

use crate::runtime::{BlockFile, Disk, OpenMode, Runtime};

use super::{CheckpointError, FILE, NEXT_FILE};

/// File name of the mark.
pub(super) const MARK: &str = "suspect";
/// Length of one step of the copy.
const STEP_BYTES: u64 = 1024 * 1024;

/// Marks the database in `folder` as suspect.
pub(super) fn mark<R: Runtime>(folder: &R::Disk) {
    mutant!(FailedSyncTrusted => return);
    if let Err(error) = folder.block_file(MARK, OpenMode::Create) {
        tracing::warn!(%error, "the checkpoint could not be marked after a failed sync");
    }
}

/// Syncs the file of a database that was just closed. redb leaves its last write unsynced then, and reports no errors.
pub(super) async fn sync_closed<R: Runtime>(folder: &R::Disk) -> Result<(), CheckpointError> {
    let folder = folder.clone();
    let synced = R::spawn_blocking("checkpoint", move || {
        if folder.block_file(MARK, OpenMode::Read).is_ok() {
            return Err(std::io::Error::other("a sync failed while it was closed"));
        }
        folder.block_file(FILE, OpenMode::Write)?.sync().inspect_err(|_| mark::<R>(&folder))
    });
    synced.await.map_err(|_| CheckpointError::Stopped)?.map_err(|error| CheckpointError::io(FILE, error))
}

/// Replaces the database by a durable copy. The new name is durable after the next sync of the folder.
pub(super) async fn replace_by_copy<R: Runtime>(folder: &R::Disk) -> Result<(), CheckpointError> {
    tracing::warn!("copying the checkpoint, because an earlier sync of it failed");
    let from = folder.clone();
    let copied = R::spawn_blocking("checkpoint", move || {
        let failed = |error| CheckpointError::io(FILE, error);
        let old = from.block_file(FILE, OpenMode::Read).map_err(failed)?;
        let new = from.block_file(NEXT_FILE, OpenMode::CreateNew).map_err(failed)?;
        let length = old.len().map_err(failed)?;
        new.set_len(length).map_err(failed)?;
        let mut offset = 0;
        while offset < length {
            let mut step = vec![0; (length - offset).min(STEP_BYTES) as usize];
            old.read_exact_at(offset, &mut step).map_err(failed)?;
            new.write_all_at(offset, &step).map_err(failed)?;
            offset += step.len() as u64;
        }
        new.sync().map_err(failed)
    });
    copied.await.map_err(|_| CheckpointError::Stopped)??;
    folder.rename(NEXT_FILE, FILE).await.map_err(|error| CheckpointError::io(FILE, error))
}
