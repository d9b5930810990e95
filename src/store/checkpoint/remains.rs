//! Reads all that is intact of a damaged checkpoint. Writes nothing.

use std::ops::Range;

use super::copies::any_manifest;
use super::folder::{Claim, Folder, Kind, require_length};
use super::reader::{Named, all_leases, load_block, open_listed};
use super::{CheckpointError, DIRECTORY};
use crate::runtime::{Disk, OpenMode, Runtime};
use crate::state::v2;
use crate::store::codec::manifest::{BlockRef, LeaseFileRef, Manifest};
use crate::store::codec::meta::Meta;
use crate::types::{KeyValue, LeaseRecord, Revision};

pub(crate) struct Remains {
    pub meta: Meta,
    /// In revision order. Their large values are on the disk, and not verified.
    pub records: Vec<KeyValue>,
    /// For each run of unreadable blocks, the revisions of the records around it.
    pub holes: Vec<Range<Revision>>,
    pub leases: Vec<LeaseRecord>,
    pub has_all_leases: bool,
    /// `None` if it is lost.
    pub v2: Option<v2::Store>,
}

/// Errors: the data directory `disk` has no manifest, or one of its files cannot be opened although it may be intact.
pub(crate) async fn read_remains<R: Runtime>(disk: &R::Disk) -> Result<Remains, CheckpointError> {
    let folder = Folder::<R>::detached(disk.subdirectory(DIRECTORY));
    R::spawn_blocking("checkpoint", move || read(&folder)).await.map_err(|_| CheckpointError::Stopped)?
}

fn read<R: Runtime>(folder: &Folder<R>) -> Result<Remains, CheckpointError> {
    let Manifest { meta, tables, lease_file, changed_leases, v2_file } = any_manifest(&folder.disk)?;
    let in_file =
        read_whole(&folder.disk, Kind::Leases, lease_file, |file, stored| file.read_leases(stored))?;
    let v2 = read_whole(&folder.disk, Kind::V2, v2_file, |file, stored| file.read_v2(stored))?;
    let (mut records, mut hole_positions) = (Vec::new(), Vec::new());
    for table in tables {
        let claim = unless_corrupt(folder.open(Kind::Table, table.number, 0))?;
        for block in &table.blocks {
            match claim.as_ref().map(|claim| unless_corrupt(read_block(claim, block))).transpose()?.flatten()
            {
                Some(found) => records.extend(found),
                None => hole_positions.push(records.len()),
            }
        }
    }
    hole_positions.dedup();
    let end = Revision { main: meta.state.revision + 1, sub: 0 };
    let around = |at: usize| {
        records[..at].last().map_or(Revision::default(), KeyValue::revision)
            ..records.get(at).map_or(end, KeyValue::revision)
    };
    let (holes, has_all_leases) = (hole_positions.into_iter().map(around).collect(), in_file.is_some());
    let leases = all_leases(in_file.unwrap_or_default(), &changed_leases);
    Ok(Remains { meta, records, holes, leases, has_all_leases, v2 })
}

fn read_block(Claim { open, .. }: &Claim, block: &BlockRef) -> Result<Vec<KeyValue>, CheckpointError> {
    require_length(&open.name, &*open.descriptor()?, block.offset + block.value_bytes + block.index_bytes)?;
    let mut records = Vec::new();
    load_block(open, block.clone(), &mut records).map(|_| records)
}

/// The content of a file of leases or of the v2 store. It is empty if the manifest lists none.
fn read_whole<T: Default>(
    disk: &impl Disk,
    kind: Kind,
    stored: Option<LeaseFileRef>,
    read: fn(Named<'_>, LeaseFileRef) -> Result<T, CheckpointError>,
) -> Result<Option<T>, CheckpointError> {
    let Some(stored) = stored else { return Ok(Some(T::default())) };
    let name = kind.name(stored.number);
    let file = open_listed(|name| disk.block_file(name, OpenMode::Read), &name, stored.length);
    unless_corrupt(file.and_then(|file| read(Named(&name, &file), stored)))
}

fn unless_corrupt<T>(read: Result<T, CheckpointError>) -> Result<Option<T>, CheckpointError> {
    read.map(Some).or_else(|error| if error.is_corruption() { Ok(None) } else { Err(error) })
}
