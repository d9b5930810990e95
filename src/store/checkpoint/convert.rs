//! Writes the tables for a checkpoint of an older format, in bounded memory.

use super::folder::{Folder, number_in};
use super::layout::Layout;
use super::leases::SavedLeases;
use super::remove;
use super::tables::{Staged, Tables};
use super::writer::TableWriter;
use super::{CheckpointError, DIRECTORY, Loaded, MANIFEST, copies, incoming, reserve};
use crate::runtime::{Disk, Runtime, fit_to_volume};
use crate::store::codec::Encoding;
use crate::types::KeyValue;

/// Takes the records of a checkpoint in revision order.
type Records<'a> = &'a mut dyn FnMut(&KeyValue) -> Result<(), CheckpointError>;

/// Replaces any tables in the data directory `disk` by those of the checkpoint that `read` loads from another file of
/// their folder. They are durable on return.
pub(crate) async fn write_converted<R: Runtime>(
    disk: &R::Disk,
    table_bytes: u64,
    read: impl FnOnce(Records<'_>) -> Result<Loaded, CheckpointError> + Send + 'static,
) -> Result<(), CheckpointError> {
    let (files, failed) = (disk.subdirectory(DIRECTORY), |error| CheckpointError::io(DIRECTORY, error));
    // The tables may be the only durable copy until the name of that file is synced.
    files.sync_dir("").await.map_err(failed)?;
    let names = files.list("").await.map_err(failed)?;
    remove_tables(&files, &names).await?;
    let folder = Folder::<R>::new(files, &names, fit_to_volume(disk, DIRECTORY, table_bytes).await);
    let mut tables = Tables::new(folder.clone(), Layout::default(), SavedLeases::default(), None);
    let copied = copy(&mut tables, read).await;
    if copied.is_err() {
        // Gives the space back. If this fails as well, the next attempt removes the files.
        folder.sweep().await;
    }
    copied
}

async fn copy<R: Runtime>(
    tables: &mut Tables<R>,
    read: impl FnOnce(Records<'_>) -> Result<Loaded, CheckpointError> + Send + 'static,
) -> Result<(), CheckpointError> {
    let folder = tables.folder.clone();
    let copied = R::spawn_blocking("checkpoint", move || {
        let mut writer = TableWriter::new(folder.clone(), None, Encoding::Plain, u64::MAX);
        let loaded = read(&mut |record| {
            writer.add(record).map(|()| folder.settle(std::mem::take(&mut writer.placed)))
        })?;
        let staged = Staged { base: 0, tables: writer.finish()? };
        folder.settle(std::mem::take(&mut writer.placed));
        Ok((loaded, staged))
    });
    let (loaded, staged): (Loaded, _) = copied.await.map_err(|_| CheckpointError::Stopped)??;
    tables.install_quietly(&loaded.state.view(), loaded.applied, loaded.membership, &staged).await
}

/// Removes the files of the current format among `names`, durably.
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
