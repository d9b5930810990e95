//! Reads the checkpoint of a stopped member, and writes nothing.

use super::folder::Folder;
use super::{CheckpointError, DIRECTORY, Loaded, copies, if_usable, reader};
use crate::runtime::{Disk, Runtime};
use crate::store::codec::meta::Meta;

/// The meta of the checkpoint in `folder`. Verifies all that a start reads, but decodes no record. Blocks.
pub(crate) fn peek_meta<R: Runtime>(folder: R::Disk) -> Result<Meta, CheckpointError> {
    let (manifest, _) = reader::read_manifest(&folder)?;
    reader::verify_indexes(&folder, &manifest).map(|()| manifest.meta)
}

/// The meta in the manifest of the data directory `disk` or in its copy, whatever the state of its tables.
pub(crate) async fn peek_manifest<R: Runtime>(disk: &R::Disk) -> Result<Option<Meta>, CheckpointError> {
    let folder = disk.subdirectory(DIRECTORY);
    let read = R::spawn_blocking("checkpoint", move || copies::any_manifest(&folder)).await;
    Ok(if_usable(read.map_err(|_| CheckpointError::Stopped)?)?.map(|manifest| manifest.meta))
}

/// The disk space of the tables that the manifest of the data directory `disk` lists; 0 if there is none. Blocks.
pub(crate) fn peek_table_bytes(disk: &impl Disk) -> u64 {
    let manifest = copies::any_manifest(&disk.subdirectory(DIRECTORY));
    manifest.map_or(0, |manifest| manifest.tables.iter().map(|table| table.length).sum())
}

/// The content of the checkpoint in `folder`. Its large values stay on the disk. Blocks.
pub(crate) fn peek_state<R: Runtime>(folder: R::Disk) -> Result<Loaded, CheckpointError> {
    let (manifest, _) = reader::read_manifest(&folder)?;
    reader::load(&Folder::<R>::detached(folder), manifest).map(|(loaded, ..)| loaded)
}
