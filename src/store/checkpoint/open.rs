//! Opens the checkpoint of a member that starts.

use std::sync::Arc;

use super::folder::Folder;
use super::incoming::{self, Incoming};
use super::layout::{Layout, Table};
use super::leases::SavedLeases;
use super::tables::{Tables, temporary};
use super::{CheckpointError, DIRECTORY, Loaded, MANIFEST, corrupt, reader, remove};
use crate::runtime::{BlockFile, Disk, OpenMode, Runtime, fit_to_volume};
use crate::store::codec::Encoding;
use crate::store::placeholders::is_placeholder;

/// An open checkpoint.
pub(crate) struct Opened<R: Runtime> {
    pub tables: Tables<R>,
    /// `None` if nothing was ever saved.
    pub loaded: Option<Loaded>,
    /// What the last process has received of a snapshot.
    pub incoming: Incoming<R>,
}

impl<R: Runtime> Opened<R> {
    pub fn new(tables: Tables<R>, mut loaded: Option<Loaded>, incoming: Incoming<R>) -> Self {
        if let Some(loaded) = &mut loaded {
            loaded.state.set_hold(tables.folder.activity.garbage.holds.begin_epoch());
        }
        Opened { tables, loaded, incoming }
    }
}

impl<R: Runtime> Tables<R> {
    /// Opens the checkpoint in folder [`DIRECTORY`] of the data directory `disk` and loads it.
    pub async fn open(disk: &R::Disk, table_bytes: u64) -> Result<Opened<R>, CheckpointError> {
        let failed = |error| CheckpointError::io(DIRECTORY, error);
        disk.create_dir(DIRECTORY).await.map_err(failed)?;
        disk.sync_dir("").await.map_err(failed)?;
        let files = disk.subdirectory(DIRECTORY);
        // The last process may have ended after the rename of its manifest but before the sync of the folder.
        if !mutant!(RenameTrusted) {
            files.sync_dir("").await.map_err(failed)?;
        }
        let names = files.list("").await.map_err(failed)?;
        let has = |name: &str| names.iter().any(|other| other == name);
        for name in [&temporary(MANIFEST), &temporary(incoming::FILE)] {
            if has(name) {
                sometimes!(
                    "a start removes an unfinished checkpoint",
                    is_placeholder(&files, name).await.is_ok_and(|is_empty| !is_empty)
                );
                remove(&files, name).await?;
            }
        }
        if has(corrupt::MARK) {
            remove(&files, corrupt::MARK).await?;
            files.sync_dir("").await.map_err(failed)?;
        }
        let folder = Folder::<R>::new(files, &names, fit_to_volume(disk, DIRECTORY, table_bytes).await);
        let (has_manifest, has_incoming) = (has(MANIFEST), has(incoming::FILE));
        let opened = R::spawn_blocking("checkpoint", move || load(folder, has_manifest, has_incoming));
        let opened = opened.await.map_err(|_| CheckpointError::Stopped)??;
        if has_incoming && opened.incoming.is_empty() {
            // Without a readable manifest, a rebuild would take the tables in an outdated list for its own.
            remove(&opened.tables.folder.disk, incoming::FILE).await?;
        }
        opened.tables.folder.give_up_others(&names);
        // Tables without a manifest may be all that is left of the data. They stay until the log is known to have it.
        if has_manifest {
            opened.tables.sweep().await;
        }
        Ok(opened)
    }
}

/// Blocks.
fn load<R: Runtime>(
    folder: Arc<Folder<R>>,
    has_manifest: bool,
    has_incoming: bool,
) -> Result<Opened<R>, CheckpointError> {
    let (tables, loaded) = if has_manifest {
        let (manifest, checksum) = reader::read_manifest(&folder.disk)?;
        let (loaded, layout, leases, v2) = reader::load(&folder, manifest)?;
        layout.tables.iter().try_for_each(|table| cut_tail(&folder, table))?;
        let mut tables = Tables::new(folder.clone(), layout, leases, Some(checksum));
        (tables.v2, tables.encoding) = (v2, Some(Encoding::of(&loaded.state.view())));
        (tables, Some(loaded))
    } else {
        (Tables::new(folder.clone(), Layout::default(), SavedLeases::default(), None), None)
    };
    let resumed = has_incoming.then(|| Incoming::resume(&tables, &tables.numbers())).flatten();
    Ok(Opened::new(tables, loaded, resumed.unwrap_or_else(|| Incoming::new(folder))))
}

/// Removes what an interrupted save has appended to a table. Blocks.
fn cut_tail<R: Runtime>(folder: &Folder<R>, table: &Table) -> Result<(), CheckpointError> {
    let open = &table.claim.open;
    let file = open.descriptor()?;
    let cut = || {
        if file.len()? == table.length {
            return Ok(());
        }
        sometimes!("a start finds the blocks of an interrupted save");
        let file = folder.disk.block_file(&open.name, OpenMode::Write)?;
        file.set_len(table.length).and_then(|()| file.sync())
    };
    cut().map_err(|error| open.failed(error))
}
