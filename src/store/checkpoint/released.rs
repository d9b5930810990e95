//! The checkpoint as released programs use it, outside a member.

use std::sync::Arc;

use bytes::Bytes;

use super::format_2::{self, SUSPECT};
use super::open::Opened;
use super::peek::peek_state;
use super::reader::read_manifest_rows;
use super::tables::Tables;
use super::{Changes, CheckpointError, DIRECTORY, FILE, Loaded, MANIFEST, Row, TABLE_BYTES, main_file};
use crate::metrics::Histogram;
use crate::runtime::{BlockFile, Disk, Observation, OpenMode, Overlay, Runtime};
use crate::state::View;
use crate::store::codec::meta::Meta;
use crate::types::LogPosition;

/// The checkpoint of one data directory. It keeps the directory's format, and creates format 2 in a new one. Each save
/// writes the whole state.
#[derive(Debug)]
pub struct Checkpoint<R: Runtime> {
    disk: R::Disk,
    /// Seconds that each commit takes.
    commit_seconds: Arc<Histogram>,
}

impl<R: Runtime> Checkpoint<R> {
    /// Opens the checkpoint in folder [`DIRECTORY`] of the data directory `disk` and loads it.
    pub async fn open(disk: R::Disk) -> Result<(Checkpoint<R>, Option<Loaded>), CheckpointError> {
        let failed = |error| CheckpointError::io(DIRECTORY, error);
        disk.create_dir(DIRECTORY).await.map_err(failed)?;
        disk.sync_dir("").await.map_err(failed)?;
        // The last process may have ended after a rename but before the sync of the folder.
        disk.sync_dir(DIRECTORY).await.map_err(failed)?;
        let is_suspect = disk.list(DIRECTORY).await.map_err(failed)?.iter().any(|name| name == SUSPECT);
        let loaded = peek_state::<R>(&disk).await?;
        let mut checkpoint = Checkpoint { disk, commit_seconds: Arc::new(Histogram::milliseconds()) };
        if let Some(Loaded { state, applied, membership }) = loaded.as_ref().filter(|_| is_suspect) {
            checkpoint.replace(&state.view(), *applied, membership.clone()).await?;
        }
        Ok((checkpoint, loaded))
    }

    /// Seconds that each commit takes, for metrics. Saves go on meanwhile.
    pub fn commit_seconds(&self) -> Arc<Histogram> {
        self.commit_seconds.clone()
    }

    /// The same as [`Checkpoint::replace`].
    pub async fn save(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        _changes: Changes,
    ) -> Result<(), CheckpointError> {
        self.replace(view, applied, membership).await
    }

    /// Replaces the whole content by `view`.
    ///
    /// The replacement is durable on return, and atomic: after a crash the checkpoint holds the old state or
    /// the new one.
    pub async fn replace(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
    ) -> Result<(), CheckpointError> {
        let began = R::now();
        let names = self.disk.list(DIRECTORY).await.map_err(|error| CheckpointError::io(DIRECTORY, error))?;
        let has = |name: &str| names.iter().any(|other| other == name);
        if has(MANIFEST) && !has(FILE) {
            self.open_tables().await?.tables.replace(view, applied, membership, false).await?;
        } else {
            let meta = Meta { applied, membership, state: view.meta(), rows: 0 };
            format_2::replace::<R>(&self.disk.subdirectory(DIRECTORY), view.clone(), meta).await?;
            R::observe(Observation::Checkpointed { position: applied, digest: view.digest() });
        }
        self.commit_seconds.observe_time(R::now() - began);
        Ok(())
    }

    /// Reads and verifies all files. Writes nothing.
    pub async fn verify(&mut self) -> Result<(), CheckpointError> {
        let Some(main) = main_file(&self.disk).await? else { return Ok(()) };
        let folder = self.disk.subdirectory(DIRECTORY);
        let work = R::spawn_blocking("checkpoint", move || {
            let open = |name: &str| folder.block_file(name, OpenMode::Read).inspect(BlockFile::drop_cache);
            let mut found = Ok(());
            let note = |row| {
                if let Row::Damaged(error) = row {
                    found = Err(error);
                }
            };
            match main {
                MANIFEST => read_manifest_rows(open, note)?,
                _ => {
                    let file = open(FILE)
                        .and_then(Overlay::new)
                        .map_err(|error| CheckpointError::io(FILE, error))?;
                    format_2::read_rows(file, note)?;
                }
            }
            found
        });
        work.await.map_err(|_| CheckpointError::Stopped)?
    }

    /// Opens the checkpoint for a member, which converts it to format 3.
    pub(crate) async fn open_tables(&self) -> Result<Opened<R>, CheckpointError> {
        Tables::open(&self.disk, TABLE_BYTES, async { Ok(()) }).await
    }
}

/// Saves `view` in format 3, in the data directory `disk`, with tables of `table_bytes`. For fuzz targets.
#[cfg(mutants)]
pub async fn write_tables<R: Runtime>(
    disk: &R::Disk,
    table_bytes: u64,
    (view, applied, membership): (&View, LogPosition, Bytes),
    changes: &Changes,
) -> Result<(), CheckpointError> {
    let mut tables = Tables::<R>::open(disk, table_bytes, async { Ok(()) }).await?.tables;
    tables.save(view, applied, membership, changes, false).await
}
