//! The checkpoint of format 2: one redb database with all records. It is only read and written as a whole.

mod backend;
mod load;
mod panic_guard;
mod rows;
mod save;
mod tables;

pub use rows::read_rows;

use std::io::ErrorKind;

use redb::{Database, ReadableDatabase};

use super::{CheckpointError, FILE, Loaded};
use crate::runtime::{BlockFile, Disk, OpenMode, Overlay, Runtime};
use crate::state::View;
use crate::store::codec::meta::Meta;
use crate::types::KeyValue;
use panic_guard::{OpenDatabase, guarded};
use tables::DecodeMeta;

/// File name of a database under construction.
pub(super) const NEXT_FILE: &str = "next.redb";
/// Left beside a database after a failed sync: the page cache may show more of it than the disk has.
pub(super) const SUSPECT: &str = "suspect";

/// Loads and verifies the database in `folder`, and calls `each` with its records. Changes nothing. Blocks.
pub(super) fn read(
    folder: &impl Disk,
    decode: DecodeMeta,
    each: impl FnMut(&KeyValue) -> Result<(), CheckpointError>,
) -> Result<Loaded, CheckpointError> {
    with_database(folder, |database| load::load(database, decode, each))
}

/// Verifies all pages of the database in `folder`, and decodes only its meta row. Blocks.
pub(super) fn read_meta(folder: &impl Disk) -> Result<Meta, CheckpointError> {
    with_database(folder, |database| {
        tables::read_meta(&database.begin_read().map_err(CheckpointError::database)?)?.ok_or(tables::NO_META)
    })
}

fn with_database<T>(
    folder: &impl Disk,
    read: impl FnOnce(&Database) -> Result<T, CheckpointError>,
) -> Result<T, CheckpointError> {
    let file = folder.block_file(FILE, OpenMode::Read).and_then(Overlay::new);
    let file = file.map_err(|error| CheckpointError::io(FILE, error))?;
    guarded(|| read(&OpenDatabase::new(backend::open(file)?)))
}

/// Writes `view` to the new file `name` in `folder`. Its content is durable on return.
pub(super) async fn write<R: Runtime>(
    folder: R::Disk,
    name: String,
    view: View,
    meta: Meta,
) -> Result<(), CheckpointError> {
    let work = R::spawn_blocking("checkpoint", move || {
        let failed = |error| CheckpointError::io(&name, error);
        let file = folder.block_file(&name, OpenMode::CreateNew).map_err(failed)?;
        // redb does not report a sync that fails while it closes the database. A second handle learns of it.
        let witness = folder.block_file(&name, OpenMode::Write).map_err(failed)?;
        guarded(|| save::save(&OpenDatabase::new(backend::open(file)?), &view, meta))?;
        witness.sync().map_err(failed)
    });
    work.await.map_err(|_| CheckpointError::Stopped)?
}

/// Makes `view` the database of `folder`, atomically and durably.
pub(super) async fn replace<R: Runtime>(
    folder: &R::Disk,
    view: View,
    meta: Meta,
) -> Result<(), CheckpointError> {
    if !view.v2().is_unused() {
        return Err(CheckpointError::io(FILE, ErrorKind::Unsupported.into()));
    }
    remove(folder, NEXT_FILE).await?;
    if let Err(error) = write::<R>(folder.clone(), NEXT_FILE.to_owned(), view, meta).await {
        // Gives the space back. If this fails as well, the next attempt removes the file.
        let _ = remove(folder, NEXT_FILE).await;
        return Err(error);
    }
    let failed = |error| CheckpointError::io(FILE, error);
    folder.rename(NEXT_FILE, FILE).await.map_err(failed)?;
    folder.sync_dir("").await.map_err(failed)?;
    remove(folder, SUSPECT).await
}

/// Removes a file if it exists.
pub(super) async fn remove(folder: &impl Disk, name: &str) -> Result<(), CheckpointError> {
    match folder.remove(name).await {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(CheckpointError::io(name, error)),
        _ => Ok(()),
    }
}
