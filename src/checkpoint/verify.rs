//! Verifies the checkpoint on the disk while the member runs.

use std::sync::Arc;

use super::rows::{Row, read_rows};
use super::{Checkpoint, CheckpointError, FILE, Status};
use crate::runtime::{BlockFile, Disk, OpenMode, Overlay, Runtime};

impl<R: Runtime> Checkpoint<R> {
    /// Reads the whole file again, as the next start would. Writes nothing, and no save can begin meanwhile.
    pub async fn verify(&mut self) -> Result<(), CheckpointError> {
        let in_use = match &self.status {
            Status::Saved { database, .. } => Some(Arc::clone(database)),
            Status::Closed { .. } => None,
            Status::Empty | Status::Failed => return Ok(()),
        };
        let folder = self.folder.clone();
        let work = R::spawn_blocking("checkpoint", move || {
            let failed = |error| CheckpointError::io(FILE, error);
            let mut found = Ok(());
            let file = folder.block_file(FILE, OpenMode::Read).map_err(failed)?;
            file.drop_cache();
            let file = Overlay::new(file).map_err(failed)?;
            // Opening the database verifies the checksums of all pages. The rows have their own, because a page that was
            // damaged before it was changed has a checksum that fits.
            let read = read_rows(file, |row| {
                if let Row::Damaged(error) = row {
                    found = Err(error);
                }
            });
            drop(in_use);
            read.and(found)
        });
        work.await.map_err(|_| CheckpointError::Stopped)?
    }
}
