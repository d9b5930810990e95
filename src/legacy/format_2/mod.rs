//! The checkpoint of format 2: one redb database with all records. It is only read and written as a whole. Format 1
//! has the same database with another meta row, and migrates through this one.

mod backend;
mod convert;
mod error;
mod load;
mod panic_guard;
mod rows;
mod save;
mod tables;

pub(crate) use convert::convert;
pub(super) use rows::read_rows;
pub use tables::FILE;

use redb::{Database, ReadableDatabase};

use crate::runtime::{BlockFile, Disk, OpenMode, Overlay, Runtime};
use crate::store::checkpoint::{CheckpointError, Loaded};
use crate::store::codec::meta::{self, Meta};
use crate::types::KeyValue;
use error::failure;
use panic_guard::{OpenDatabase, guarded};
use tables::DecodeMeta;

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
        tables::read_meta(&database.begin_read().map_err(failure)?, meta::decode)?.ok_or(tables::NO_META)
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

/// Writes a checkpoint to the new file `name` in `folder`. Its content is durable on return.
pub async fn write<R: Runtime>(folder: R::Disk, name: String, loaded: Loaded) -> Result<(), CheckpointError> {
    let Loaded { state, applied, membership } = loaded;
    let (view, meta) = (state.view(), Meta { applied, membership, state: state.meta(), rows: 0 });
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
