//! A checkpoint that the member cannot run on, and that its next start replaces.

use super::folder::Folder;
use super::incoming::Incoming;
use super::layout::Layout;
use super::leases::SavedLeases;
use super::reader::read_manifest;
use super::remove;
use super::tables::Tables;
use super::{CheckpointError, DIRECTORY, MANIFEST};
use crate::runtime::{Disk, Runtime, fit_to_volume, names_in, replace_file};
use crate::store::codec::CodecError;

/// An empty file. A start reads no values, so it would not find by itself that one is gone. Opening removes it.
pub(super) const MARK: &str = "corrupt";

/// Errors: the checkpoint of the data directory `disk` is [marked](Tables::mark_corrupt).
pub(crate) async fn check_unmarked(disk: &impl Disk) -> Result<(), CheckpointError> {
    let names = names_in(disk, DIRECTORY).await.map_err(|error| CheckpointError::io(DIRECTORY, error))?;
    if ![MARK, MANIFEST].iter().all(|wanted| names.iter().any(|name| name == wanted)) {
        return Ok(());
    }
    let reason = "a log entry needs it, and the other members have compacted it".to_owned();
    Err(CheckpointError::corrupt("table", CodecError::Malformed { subject: "value", reason }))
}

/// Makes the next start begin without a checkpoint. The log must have all entries.
pub(crate) async fn discard_manifest(disk: &impl Disk) -> Result<(), CheckpointError> {
    let folder = disk.subdirectory(DIRECTORY);
    remove(&folder, MANIFEST).await?;
    folder.sync_dir("").await.map_err(|error| CheckpointError::io(MANIFEST, error))
}

impl<R: Runtime> Tables<R> {
    pub async fn mark_corrupt(&self) -> Result<(), CheckpointError> {
        replace_file(&self.folder.disk, MARK, Vec::new())
            .await
            .map_err(|error| CheckpointError::io(MARK, error))
    }

    /// An empty checkpoint in the folder of a corrupt one, and what an earlier attempt has received for it. The old files
    /// are untouched until [`Tables::install`], and are removed by the next [`Tables::open`].
    pub async fn beside_corrupt(
        disk: &R::Disk,
        table_bytes: u64,
    ) -> Result<(Self, Incoming<R>), CheckpointError> {
        let failed = |error| CheckpointError::io(DIRECTORY, error);
        disk.create_dir(DIRECTORY).await.map_err(failed)?;
        disk.sync_dir("").await.map_err(failed)?;
        let files = disk.subdirectory(DIRECTORY);
        let names = files.list("").await.map_err(failed)?;
        let folder = Folder::<R>::new(files, &names, fit_to_volume(disk, DIRECTORY, table_bytes).await);
        let tables = Tables::new(folder.clone(), Layout::default(), SavedLeases::default(), None);
        let resume = move || {
            let listed = read_manifest(&folder.disk).map_or(Vec::new(), |(manifest, _)| manifest.tables);
            let installed: Vec<u64> = listed.iter().map(|table| table.number).collect();
            let incoming =
                Incoming::resume(&tables, &installed).unwrap_or_else(|| Incoming::new(folder.clone()));
            // A list that does not load may name tables of the old checkpoint.
            folder.spare_unclaimed();
            (tables, incoming)
        };
        R::spawn_blocking("checkpoint", resume).await.map_err(|_| CheckpointError::Stopped)
    }
}
