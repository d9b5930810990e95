//! Converts a checkpoint from format 2, in bounded memory.
//!
//! While the database of format 2 exists it is the checkpoint, and any tables beside it are an unfinished copy. Older
//! builds open a directory only if its identity has format 2. So the copy is written first, and an
//! interruption at any step leaves a directory that this build opens.

use std::io;
use std::sync::Arc;

use super::folder::{Folder, number_in};
use super::format_2::{self, remove};
use super::layout::Layout;
use super::leases::SavedLeases;
use super::tables::{Staged, Tables};
use super::writer::TableWriter;
use super::{CheckpointError, DIRECTORY, FILE, Loaded, MANIFEST, copies, incoming, reserve};
use crate::runtime::{Disk, Runtime};
use crate::store::codec::meta;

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
    tracing::info!(path, "converted the checkpoint to format 3");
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
