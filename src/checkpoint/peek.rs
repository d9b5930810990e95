//! Reads the checkpoint of a stopped member, and writes nothing.

use std::io::ErrorKind;

use redb::{Database, ReadableDatabase};

use super::panic_guard::{OpenDatabase, guarded};
use super::{CheckpointError, DIRECTORY, FILE, Loaded, backend, load, tables};
use crate::codec::meta::Meta;
use crate::runtime::{Disk, OpenMode, Overlay, Runtime};

/// The meta row of the checkpoint in the data directory `disk`. Verifies all pages, but decodes no other row.
pub(crate) async fn peek_meta<R: Runtime>(disk: &R::Disk) -> Result<Option<Meta>, CheckpointError> {
    peek::<R, _>(disk, |database| {
        tables::read_meta(&database.begin_read().map_err(CheckpointError::database)?)
    })
    .await
}

/// The content of the checkpoint in the data directory `disk`.
pub(crate) async fn peek_state<R: Runtime>(disk: &R::Disk) -> Result<Option<Loaded>, CheckpointError> {
    let content = peek::<R, _>(disk, load::load).await?;
    Ok(content.map(|load::Content { meta, state, .. }| Loaded {
        state,
        applied: meta.applied,
        membership: meta.membership,
    }))
}

/// `None` without a checkpoint.
async fn peek<R: Runtime, T: Send + 'static>(
    disk: &R::Disk,
    read: fn(&Database) -> Result<Option<T>, CheckpointError>,
) -> Result<Option<T>, CheckpointError> {
    let disk = disk.clone();
    let work = R::spawn_blocking("checkpoint", move || {
        let file = match disk.block_file(&format!("{DIRECTORY}/{FILE}"), OpenMode::Read) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file.and_then(Overlay::new).map_err(|error| CheckpointError::io(FILE, error))?,
        };
        guarded(|| {
            let database = OpenDatabase::new(backend::open(file, backend::Origin::Stored, || {})?);
            read(&database)?.ok_or(CheckpointError::Count { recorded: 1, found: 0 }).map(Some)
        })
    });
    work.await.map_err(|_| CheckpointError::Stopped)?
}
