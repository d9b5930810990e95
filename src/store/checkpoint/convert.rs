//! Converts a checkpoint from format 2 and back, in bounded memory.
//!
//! While the database of format 2 exists it is the checkpoint, and any tables beside it are an unfinished copy. Older
//! builds open a directory only if its identity has format 2. So each direction writes the copy first, and an
//! interruption at any step leaves a directory that this build opens.

use std::io;
use std::sync::Arc;

use super::folder::{Folder, number_in};
use super::format_2::{self, remove};
use super::layout::Layout;
use super::leases::SavedLeases;
use super::peek::peek_state;
use super::tables::{Staged, Tables};
use super::writer::TableWriter;
use super::{CheckpointError, DIRECTORY, FILE, Loaded, MANIFEST, copies, incoming, main_file, reserve};
use crate::runtime::{Disk, Runtime};
use crate::store::codec::meta::{self, Meta};

/// Replaces the database in `folder`, whose files are `names`, by tables. See [`Tables::open`] for `fence`.
pub(super) async fn upgrade<R: Runtime>(
    folder: Arc<Folder<R>>,
    names: &[String],
    fence: impl Future<Output = io::Result<()>>,
) -> Result<(Tables<R>, Loaded), CheckpointError> {
    let (disk, path) = (&folder.disk, folder.disk.display());
    tracing::info!(path, "converting the checkpoint from format 2 to format 3");
    remove_tables(disk, names).await?;
    let mut tables = Tables::new(folder.clone(), Layout::default(), SavedLeases::default(), None);
    let loaded = match copy(&mut tables).await {
        Ok(loaded) => loaded,
        Err(error) => {
            // Gives the space back. If this fails as well, the next attempt removes the files.
            folder.sweep().await;
            return Err(error);
        }
    };
    sometimes!("a converted checkpoint is complete beside the old one");
    fence.await.map_err(|error| CheckpointError::io(DIRECTORY, error))?;
    remove(disk, FILE).await?;
    disk.sync_dir("").await.map_err(|error| CheckpointError::io(FILE, error))?;
    remove(disk, format_2::SUSPECT).await?;
    tracing::info!(path, "converted the checkpoint to format 3; 'etched util downgrade' converts it back");
    Ok((tables, loaded))
}

async fn copy<R: Runtime>(tables: &mut Tables<R>) -> Result<Loaded, CheckpointError> {
    let folder = tables.folder.clone();
    let copied = R::spawn_blocking("checkpoint", move || {
        let mut writer = TableWriter::new(folder.clone(), None, u64::MAX);
        let loaded = format_2::read(&folder.disk, meta::decode, |record| {
            writer.add(record).map(|()| folder.settle(std::mem::take(&mut writer.placed)))
        })?;
        let staged = Staged { base: 0, tables: writer.finish()? };
        folder.settle(std::mem::take(&mut writer.placed));
        Ok((loaded, staged))
    });
    let (loaded, staged): (Loaded, _) = copied.await.map_err(|_| CheckpointError::Stopped)??;
    tables.install_quietly(&loaded.state.view(), loaded.applied, loaded.membership.clone(), &staged).await?;
    Ok(loaded)
}

/// Replaces the tables of the locked data directory `disk` by a database of format 2. `unfence` lets older builds open
/// the directory again. Can be repeated after an interruption.
pub(crate) async fn downgrade<R: Runtime>(
    disk: &R::Disk,
    unfence: impl Future<Output = io::Result<()>>,
) -> Result<(), CheckpointError> {
    let (folder, failed) = (disk.subdirectory(DIRECTORY), |error| CheckpointError::io(DIRECTORY, error));
    let names = match folder.list("").await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return unfence.await.map_err(failed),
        listed => listed.map_err(failed)?,
    };
    let has = |name: &str| names.iter().any(|other| other == name);
    if !has(FILE)
        && let Some(Loaded { state, applied, membership }) = peek_state::<R>(disk).await?
    {
        let meta = Meta { applied, membership, state: state.meta(), rows: 0 };
        format_2::replace::<R>(&folder, state.view(), meta).await?;
    }
    // An earlier attempt may have ended before this.
    folder.sync_dir("").await.map_err(failed)?;
    // Without a database, tables may be all that is left of the data.
    if main_file(disk).await? == Some(FILE) {
        remove_tables(&folder, &names).await?;
    }
    unfence.await.map_err(failed)
}

/// Removes the files of format 3 among `names`, durably.
async fn remove_tables(folder: &impl Disk, names: &[String]) -> Result<(), CheckpointError> {
    let is_new = |name: &&String| {
        number_in(name).is_some()
            || name.ends_with(copies::SUFFIX)
            || [MANIFEST, incoming::FILE, reserve::FILE].contains(&name.as_str())
    };
    for name in names.iter().filter(is_new) {
        remove(folder, name).await?;
    }
    folder.sync_dir("").await.map_err(|error| CheckpointError::io(DIRECTORY, error))
}
