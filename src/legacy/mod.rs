//! The data directories of formats 1 and 2 (docs/internals/format.md, "Migration").
//!
//! A start converts them before the store opens: [`format_1`] to format 2, and [`format_2`] to format 3. Offline commands
//! read them as they are. The rules that apply their commands stay in `state`, because logs and backups replay them.

pub mod format_1;
pub mod format_2;

use crate::runtime::{BlockFile, Disk, Runtime, names_in};
use crate::store::checkpoint::{self, CheckpointError, DIRECTORY, Loaded, MANIFEST, Row};
use crate::store::codec::meta::{self, Meta};

/// The one of the `names` in a checkpoint's folder that makes it a checkpoint, of any format.
pub(crate) fn main_file_among(names: &[String]) -> Option<&'static str> {
    [format_2::FILE, MANIFEST].into_iter().find(|main| names.iter().any(|name| name == main))
}

/// The same for the data directory `disk`.
pub(crate) async fn main_file(disk: &impl Disk) -> Result<Option<&'static str>, CheckpointError> {
    let names = names_in(disk, DIRECTORY).await.map_err(|error| CheckpointError::io(DIRECTORY, error))?;
    Ok(main_file_among(&names))
}

/// The meta of the checkpoint of format 2 or later in the data directory `disk`. Verifies all that a start reads, but
/// decodes no record.
pub(crate) async fn peek_meta<R: Runtime>(disk: &R::Disk) -> Result<Option<Meta>, CheckpointError> {
    peek::<R, _>(disk, |folder| format_2::read_meta(&folder), checkpoint::peek_meta::<R>).await
}

/// The content of that checkpoint. The large values of tables stay on the disk.
pub async fn peek_state<R: Runtime>(disk: &R::Disk) -> Result<Option<Loaded>, CheckpointError> {
    peek::<R, _>(
        disk,
        |folder| format_2::read(&folder, meta::decode, |_| Ok(())),
        checkpoint::peek_state::<R>,
    )
    .await
}

/// `None` without a checkpoint. Writes nothing.
async fn peek<R: Runtime, T: Send + 'static>(
    disk: &R::Disk,
    of_format_2: fn(R::Disk) -> Result<T, CheckpointError>,
    of_tables: fn(R::Disk) -> Result<T, CheckpointError>,
) -> Result<Option<T>, CheckpointError> {
    let Some(main) = main_file(disk).await? else { return Ok(None) };
    let read = if main == MANIFEST { of_tables } else { of_format_2 };
    let folder = disk.subdirectory(DIRECTORY);
    R::spawn_blocking("checkpoint", move || read(folder).map(Some))
        .await
        .map_err(|_| CheckpointError::Stopped)?
}

/// Calls `visit` for every row of the database of format 1 or 2 in `file`, to which redb may write a repair.
pub fn read_rows(file: impl BlockFile, visit: impl FnMut(Row)) -> Result<(), CheckpointError> {
    format_2::read_rows(file, format_1::codec::meta::decode, visit)
}
