//! Reads the checkpoint of a stopped member, and writes nothing.

use super::folder::Folder;
use super::{CheckpointError, DIRECTORY, FILE, Loaded, copies, format_2, if_usable, main_file, reader};
use crate::runtime::{Disk, Runtime};
use crate::store::codec::meta::{self, Meta};

/// The meta of the checkpoint in the data directory `disk`. Verifies all that a start reads, but decodes no record.
pub(crate) async fn peek_meta<R: Runtime>(disk: &R::Disk) -> Result<Option<Meta>, CheckpointError> {
    let of_tables = |folder: R::Disk| {
        let (manifest, _) = reader::read_manifest(&folder)?;
        reader::verify_indexes(&folder, &manifest).map(|()| manifest.meta)
    };
    peek::<R, _>(disk, |folder| format_2::read_meta(&folder), of_tables).await
}

/// The meta in the manifest of the data directory `disk` or in its copy, whatever the state of its tables.
pub(crate) async fn peek_manifest<R: Runtime>(disk: &R::Disk) -> Result<Option<Meta>, CheckpointError> {
    let folder = disk.subdirectory(DIRECTORY);
    let read = R::spawn_blocking("checkpoint", move || copies::any_manifest(&folder)).await;
    Ok(if_usable(read.map_err(|_| CheckpointError::Stopped)?)?.map(|manifest| manifest.meta))
}

/// The content of the checkpoint in the data directory `disk`. Its large values stay on the disk.
pub(crate) async fn peek_state<R: Runtime>(disk: &R::Disk) -> Result<Option<Loaded>, CheckpointError> {
    let of_tables = |folder: R::Disk| {
        let (manifest, _) = reader::read_manifest(&folder)?;
        reader::load(&Folder::<R>::detached(folder), manifest).map(|(loaded, ..)| loaded)
    };
    peek::<R, _>(disk, |folder| format_2::read(&folder, meta::decode, |_| Ok(())), of_tables).await
}

/// `None` without a checkpoint.
async fn peek<R: Runtime, T: Send + 'static>(
    disk: &R::Disk,
    of_format_2: fn(R::Disk) -> Result<T, CheckpointError>,
    of_tables: fn(R::Disk) -> Result<T, CheckpointError>,
) -> Result<Option<T>, CheckpointError> {
    let Some(main) = main_file(disk).await? else { return Ok(None) };
    let read = if main == FILE { of_format_2 } else { of_tables };
    let folder = disk.subdirectory(DIRECTORY);
    R::spawn_blocking("checkpoint", move || read(folder).map(Some))
        .await
        .map_err(|_| CheckpointError::Stopped)?
}
