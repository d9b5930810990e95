//! Reads a checkpoint of format 1, which differs only in its meta row, and writes its successor.

use super::backend::Origin;
use super::load::{Content, load_with};
use super::panic_guard::{OpenDatabase, guarded};
use super::save::{FinalChanges, save};
use super::{CheckpointError, FILE, Loaded, REBUILD_SYNC_BYTES, backend};
use crate::codec::format_1;
use crate::codec::meta::Meta;
use crate::metrics::Histogram;
use crate::runtime::{BlockFile, Disk, OpenMode, Overlay, Runtime};

/// Loads and verifies the checkpoint in `folder`. Changes nothing.
pub(crate) async fn read<R: Runtime>(folder: R::Disk) -> Result<Loaded, CheckpointError> {
    let work = R::spawn_blocking("checkpoint", move || {
        let file = folder.block_file(FILE, OpenMode::Read).and_then(Overlay::new);
        let file = file.map_err(|error| CheckpointError::io(FILE, error))?;
        guarded(|| {
            load_with(&OpenDatabase::new(backend::open(file, Origin::Stored, || {})?), format_1::meta::decode)
        })
    });
    let content = work.await.map_err(|_| CheckpointError::Stopped)??;
    let Content { meta, state, .. } = content.ok_or(CheckpointError::Count { recorded: 1, found: 0 })?;
    Ok(Loaded { state, applied: meta.applied, membership: meta.membership })
}

/// Writes a checkpoint to the new file `name` in `folder`. Its content is durable on return.
pub(crate) async fn write<R: Runtime>(
    folder: R::Disk,
    name: String,
    loaded: Loaded,
) -> Result<(), CheckpointError> {
    let work = R::spawn_blocking("checkpoint", move || {
        let failed = |error| CheckpointError::io(&name, error);
        let Loaded { state, applied, membership } = loaded;
        let view = state.view();
        let meta = Meta { applied, membership, state: view.meta(), rows: 0 };
        let leases = view.lease_records().map(|lease| (lease.id, Some(lease))).collect();
        let changes = FinalChanges { leases, ..FinalChanges::default() };
        let file = folder.block_file(&name, OpenMode::CreateNew).map_err(failed)?;
        // redb does not report a sync that fails while it closes the database. A second handle learns of it.
        let witness = folder.block_file(&name, OpenMode::Write).map_err(failed)?;
        guarded(|| {
            let (database, times) =
                (OpenDatabase::new(backend::open(file, Origin::New, || {})?), Histogram::milliseconds());
            save::<R>(&database, view.physical_records(0), &changes, meta, &times, REBUILD_SYNC_BYTES)
        })?;
        witness.sync().map_err(failed)
    });
    work.await.map_err(|_| CheckpointError::Stopped)?
}
