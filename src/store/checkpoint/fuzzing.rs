//! [`Tables`] for the simulator's fuzz targets and checks.

use bytes::Bytes;

use super::folder::Kind;
use super::reader::read_manifest_rows;
use super::tables::Tables;
use super::{Changes, CheckpointError, DIRECTORY, Loaded, Row, TABLE_BYTES};
use crate::runtime::{Disk, OpenMode, Runtime};
use crate::state::View;
use crate::store::codec::manifest;
use crate::types::LogPosition;

/// Saves `view` in the data directory `disk`, with tables of `table_bytes`.
pub async fn write_tables<R: Runtime>(
    disk: &R::Disk,
    table_bytes: u64,
    (view, applied, membership): (&View, LogPosition, Bytes),
    changes: &Changes,
) -> Result<(), CheckpointError> {
    let mut tables = Tables::<R>::open(disk, table_bytes).await?.tables;
    tables.save(view, applied, membership, changes, false).await
}

/// Opens the checkpoint in the data directory `disk` as a start does, and then verifies all its values too. The state is
/// passed to `inspect` while they can be read. Blocks.
pub async fn verify_tables<R: Runtime, T>(
    disk: &R::Disk,
    inspect: impl FnOnce(Loaded) -> T,
) -> Result<Option<T>, CheckpointError> {
    let opened = Tables::<R>::open(disk, TABLE_BYTES).await?;
    let Some(loaded) = opened.loaded else { return Ok(None) };
    let (folder, mut damage) = (disk.subdirectory(DIRECTORY), None);
    let note = |row| {
        if let Row::Damaged(error) = row {
            damage = Some(error);
        }
    };
    read_manifest_rows(|name| folder.block_file(name, OpenMode::Read), note)?;
    damage.map_or_else(|| Ok(Some(inspect(loaded))), Err)
}

/// The name and the least length of each file that a manifest needs. `None` if it is corrupt.
pub fn listed_files(manifest: &[u8]) -> Option<Vec<(String, u64)>> {
    let manifest = manifest::decode(manifest).ok()?;
    let tables = manifest.tables.iter().map(|table| (Kind::Table.name(table.number), table.length));
    let others = [(Kind::Leases, manifest.lease_file), (Kind::V2, manifest.v2_file)].into_iter();
    let others = others.filter_map(|(kind, file)| file.map(|file| (kind.name(file.number), file.length)));
    Some(tables.chain(others).collect())
}
