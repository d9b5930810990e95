//! Saving a state: new records go to tables, and a new manifest commits them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::activity::Activity;
use super::cache::Cache;
use super::copies::Copies;
use super::error::CheckpointError;
use super::file::{of_discarded_file, unrepeatable};
use super::folder::{Claim, Folder};
use super::layout::{Layout, Table};
use super::leases::SavedLeases;
use super::reserve::Reserve;
use super::v2::SavedV2;
use super::writer::{LARGE_STEP_BYTES, SMALL_STEP_BYTES, TableWriter};
use super::{Changes, DIRECTORY, MANIFEST};
use crate::runtime::{BlockFile, Departure, Disk, Observation, OpenMode, Runtime, is_unopened};
use crate::state::View;
use crate::store::codec::Encoding;
use crate::store::codec::manifest::{self, Manifest};
use crate::store::codec::meta::Meta;
use crate::store::placeholders::Placeholders;
use crate::types::{KeyValue, LeaseId, LogPosition, Place, Revision};

/// A table with this many blocks takes no further saves, which bounds the manifest.
const MAX_APPENDED_BLOCKS: usize = 256;
/// Time between attempts to open the folder for a sync.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);

/// The checkpoint of a running member. After an error other than a refusal the member must stop, and recover by
/// opening the checkpoint again. The same holds if a save is cancelled.
pub(crate) struct Tables<R: Runtime> {
    pub(super) folder: Arc<Folder<R>>,
    /// What the durable manifest lists.
    pub(super) layout: Layout,
    pub(super) leases: SavedLeases,
    pub(super) v2: SavedV2,
    /// The checksum of the durable manifest; `None` before the first save.
    pub(super) manifest_checksum: Option<u32>,
    /// The table that the next save continues. Never one from before the start, whose end may not be durable.
    pub(super) appendable: Option<u64>,
    /// Takes effect with the next save.
    pub(super) rewritten: Option<Rewritten>,
    /// What the last state asks for. Rewrites convert the tables that differ. `None` before the first state.
    pub(super) encoding: Option<Encoding>,
    /// Counts the times that the whole state was replaced, or its encoding.
    pub(super) generation: u64,
    copies: Copies,
    reserve: Reserve,
    /// Whether a save has failed or was cancelled.
    is_failed: bool,
}

/// New tables with all live records of others.
#[derive(Clone)]
pub(super) struct Rewritten {
    pub sources: Vec<u64>,
    pub tables: Vec<Table>,
    pub placed: Arc<Vec<(KeyValue, Place)>>,
}

/// Tables that continue a checkpoint's records up to main revision `base`. Their content is durable.
pub(crate) struct Staged {
    pub(super) base: i64,
    pub(super) tables: Vec<Table>,
}

/// The durable tables of a draft, and the places of their large values.
#[derive(Default)]
pub(crate) struct Drafted {
    pub(super) layout: Layout,
    pub(super) placed: Vec<(KeyValue, Place)>,
}

/// A state and its position in the log.
#[derive(Clone)]
struct Target {
    view: View,
    applied: LogPosition,
    membership: Bytes,
}

/// Files that only lack their manifest.
struct Prepared {
    layout: Layout,
    leases: SavedLeases,
    v2: SavedV2,
    placed: Vec<(KeyValue, Place)>,
    /// The table that has taken the last record.
    appended: Option<u64>,
}

impl<R: Runtime> Tables<R> {
    pub(super) fn new(
        folder: Arc<Folder<R>>,
        layout: Layout,
        leases: SavedLeases,
        manifest_checksum: Option<u32>,
    ) -> Self {
        let tables = Tables {
            folder,
            layout,
            leases,
            v2: SavedV2::default(),
            manifest_checksum,
            appendable: None,
            rewritten: None,
            encoding: None,
            generation: 0,
            copies: Copies::default(),
            reserve: Reserve::default(),
            is_failed: false,
        };
        tables.report();
        tables
    }

    pub fn activity(&self) -> Arc<Activity> {
        self.folder.activity.clone()
    }

    pub fn placeholders(&self) -> Arc<Placeholders<R::Disk>> {
        self.folder.placeholders.clone()
    }

    pub fn cache(&self) -> Arc<Cache> {
        self.folder.cache.clone()
    }

    /// Saves `view`, of which only the new records and `changes` are written. `is_busy` puts the speed of the save before
    /// the latency of the log.
    ///
    /// The save is durable on return, and atomic: after a crash the checkpoint holds the old state or the new one. If the
    /// disk is full, the next save must get these changes too.
    pub async fn save(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        changes: &Changes,
        is_busy: bool,
    ) -> Result<(), CheckpointError> {
        let is_forward = view.revision() >= self.layout.revision;
        assert!(is_forward, "a save does not go back in time");
        // After a downgrade, no rewrite that is under way may bring compressed tables back.
        if self.encoding != Some(Encoding::of(view)) {
            self.forget_state();
        }
        mutant!(AppliedIndexApart => self.save_applied_first(applied).await?);
        let (mut layout, leases, rewritten) =
            (self.layout.clone(), self.leases.clone(), self.rewritten.clone());
        let (oldest_removed, touched) = (changes.removed.iter().min().copied(), changes.leases.clone());
        let (appendable, step_bytes) =
            (self.appendable, if is_busy { LARGE_STEP_BYTES } else { SMALL_STEP_BYTES });
        let prepare = move |folder: &Arc<Folder<R>>, view: &View| {
            let mut moved = Vec::new();
            if let Some(Rewritten { sources, tables, placed }) = rewritten {
                layout.tables.retain(|table| !sources.contains(&table.number()));
                // They are from an earlier view, and saves since then have not looked at them.
                let mut new = Layout { tables, revision: layout.revision };
                new.retain(view, Revision::default());
                layout.insert(new.tables);
                moved = placed.to_vec();
            }
            oldest_removed.into_iter().for_each(|from| layout.retain(view, from));
            let mut prepared = append(folder, view, layout, appendable, step_bytes)?;
            prepared.leases = leases.updated(folder, view, &distinct(touched))?;
            prepared.placed.extend(moved);
            Ok(prepared)
        };
        let claims = self.claims();
        let placed = self.commit(Target { view: view.clone(), applied, membership }, prepare).await?;
        self.settle(placed, claims).await?;
        observe::<R>(view, applied);
        Ok(())
    }

    /// Replaces the state by `view`, whose records are those of this checkpoint up to the base of `staged`, and then
    /// those of its tables. Durable and atomic like a save.
    pub async fn install(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        staged: &Staged,
    ) -> Result<(), CheckpointError> {
        self.install_quietly(view, applied, membership, staged).await?;
        observe::<R>(view, applied);
        Ok(())
    }

    pub(super) async fn install_quietly(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        staged: &Staged,
    ) -> Result<(), CheckpointError> {
        assert!(staged.base <= self.layout.revision, "a snapshot builds only on saved records");
        let mut own = Layout { tables: self.layout.tables.clone(), revision: staged.base };
        let mut layout = Layout { tables: staged.tables.clone(), revision: view.revision() };
        let prepare = move |folder: &Arc<Folder<R>>, view: &View| {
            own.retain(view, Revision::default());
            layout.retain(view, Revision::default());
            layout.insert(own.tables);
            Ok(Prepared {
                layout,
                leases: SavedLeases::of(folder, view)?,
                v2: SavedV2::default(),
                placed: Vec::new(),
                appended: None,
            })
        };
        self.forget_state();
        self.commit(Target { view: view.clone(), applied, membership }, prepare).await?;
        self.sweep().await;
        Ok(())
    }

    /// Replaces the whole content by a copy of `view`. Durable and atomic like a save.
    ///
    /// The records of `view` go on reading their values where they are, unless `adopts`.
    pub async fn replace(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        adopts: bool,
    ) -> Result<(), CheckpointError> {
        let claims = self.claims();
        let placed =
            self.commit_whole(Target { view: view.clone(), applied, membership }, Layout::default()).await?;
        self.settle(if adopts { placed } else { Vec::new() }, claims).await?;
        observe::<R>(view, applied);
        Ok(())
    }

    /// Saves the first state, whose older records are `drafted`. All its records then read their values from here.
    pub async fn save_imported(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        Drafted { layout, mut placed }: Drafted,
    ) -> Result<(), CheckpointError> {
        assert!(self.manifest_checksum.is_none(), "an import begins a checkpoint");
        // A discarded draft may take the space that is needed.
        self.sweep().await;
        placed.extend(self.commit_whole(Target { view: view.clone(), applied, membership }, layout).await?);
        self.settle(placed, Vec::new()).await?;
        observe::<R>(view, applied);
        Ok(())
    }

    /// Commits a state without building on the present one. `layout` has its records up to some revision.
    async fn commit_whole(
        &mut self,
        target: Target,
        mut layout: Layout,
    ) -> Result<Vec<(KeyValue, Place)>, CheckpointError> {
        let prepare = move |folder: &Arc<Folder<R>>, view: &View| {
            layout.retain(view, Revision::default());
            let prepared = append(folder, view, layout, None, u64::MAX)?;
            Ok(Prepared { leases: SavedLeases::of(folder, view)?, ..prepared })
        };
        self.forget_state();
        self.commit(target, prepare).await
    }

    /// Gives up the work that belongs to a state which is about to be replaced.
    fn forget_state(&mut self) {
        (self.appendable, self.rewritten) = (None, None);
        self.generation += 1;
    }

    /// Keeps the present tables, for as long as records of the current state may have their values there.
    pub fn claims(&self) -> Vec<Claim> {
        let rewritten = self.rewritten.iter().flat_map(|rewritten| &rewritten.tables);
        self.layout.tables.iter().chain(rewritten).map(|table| table.claim.clone()).collect()
    }

    /// Brings the copies of the manifest and the indexes up to date. With `verifies`, it reads the existing ones again.
    pub async fn update_copies(&mut self, verifies: bool) {
        if verifies {
            self.copies = Copies::default();
        }
        if self.manifest_checksum.is_some() {
            self.copies.update(&self.folder).await;
        }
    }

    /// Sets disk space aside as far as there is any, or gives some of it to a log that waits.
    pub async fn adjust_reserve(&mut self, is_log_full: bool) {
        if is_log_full {
            self.reserve.lend_to_log(&self.folder).await
        } else {
            let largest = self.layout.tables.iter().map(|table| table.length).max();
            self.reserve.fill(&self.folder, largest.unwrap_or(0)).await
        }
    }

    /// From now on, the reserve grows only while it leaves the log some space.
    pub fn spare_space_for_log(&mut self) {
        self.reserve.spares_log = true;
    }

    /// Gives that space back. False if there was none.
    pub async fn release_reserve(&mut self) -> bool {
        self.reserve.release(&self.folder).await
    }

    /// Removes the files that are no longer needed.
    pub fn sweep(&self) -> impl Future<Output = ()> + use<R> {
        let folder = self.folder.clone();
        async move { folder.sweep().await }
    }

    /// `before` are the tables that the values move away from.
    async fn settle(
        &self,
        placed: Vec<(KeyValue, Place)>,
        before: Vec<Claim>,
    ) -> Result<(), CheckpointError> {
        if !placed.is_empty() {
            let folder = self.folder.clone();
            R::spawn_blocking("checkpoint", move || folder.settle(placed))
                .await
                .map_err(|_| CheckpointError::Stopped)?;
        }
        drop(before);
        self.sweep().await;
        Ok(())
    }

    /// Writes the files with `prepare`, then the manifest. Returns the new places of values.
    async fn commit(
        &mut self,
        target: Target,
        prepare: impl FnOnce(&Arc<Folder<R>>, &View) -> Result<Prepared, CheckpointError> + Send + 'static,
    ) -> Result<Vec<(KeyValue, Place)>, CheckpointError> {
        if std::mem::replace(&mut self.is_failed, true) {
            return Err(CheckpointError::Stopped);
        }
        self.encoding = Some(Encoding::of(&target.view));
        let (folder, v2, began) = (self.folder.clone(), self.v2.clone(), R::now());
        let written = R::spawn_blocking("checkpoint", move || {
            let mut prepared = prepare(&folder, &target.view)?;
            prepared.v2 = v2.updated(&folder, target.view.v2())?;
            prepared.layout.assert_holds(&target.view);
            if buggify!("full disk inside a checkpoint") {
                return Err(CheckpointError::io(MANIFEST, io::ErrorKind::StorageFull.into()));
            }
            let bytes = manifest::encode(&manifest_of(&prepared, target));
            let began = R::now();
            write_temporary(&folder.disk, MANIFEST, &bytes)?;
            Ok((prepared, crc32c::crc32c(&bytes), R::now() - began))
        });
        let (prepared, checksum, write_time) = match written.await.map_err(|_| CheckpointError::Stopped)? {
            Ok(written) => written,
            Err(error) if error.is_refusal() => return Err(self.give_space_back(error).await),
            Err(error) => return Err(error),
        };
        let switch_time = match self.switch_manifest(&prepared).await {
            Ok(time) => time,
            Err(error) => {
                drop(prepared);
                return Err(if error.is_refusal() { self.give_space_back(error).await } else { error });
            }
        };
        let Prepared { layout, leases, v2, placed, appended } = prepared;
        self.count_rewrite();
        (self.layout, self.leases, self.v2, self.manifest_checksum) = (layout, leases, v2, Some(checksum));
        (self.appendable, self.is_failed) = (appended.or(self.appendable), false);
        self.folder.activity.commit_seconds.observe_time(write_time + switch_time);
        self.folder.activity.save_seconds.observe_time(R::now() - began);
        self.report();
        Ok(placed)
    }

    /// After a save that was refused and has changed nothing.
    async fn give_space_back(&mut self, error: CheckpointError) -> CheckpointError {
        sometimes!("a checkpoint waits for space on its disk");
        if let Some(table) = self.layout.tables.last().filter(|it| Some(it.number()) == self.appendable) {
            let (open, length) = (table.claim.open.clone(), table.length);
            // No manifest counts what the save has appended, so no rewrite would free it. After an error, a start does.
            let cut = move || open.descriptor().map(|file| file.set_len(length));
            let _ = R::spawn_blocking("checkpoint", cut).await;
        }
        self.is_failed = false;
        self.sweep().await;
        error
    }

    /// Returns the time of the rename and its sync.
    async fn switch_manifest(&self, prepared: &Prepared) -> Result<Duration, CheckpointError> {
        let (disk, listed) = (&self.folder.disk, numbers(&self.layout, &self.leases, &self.v2));
        let sync = async || loop {
            match disk.sync_dir("").await {
                // After the rename there is no way back, so this waits instead of failing.
                Err(error) if is_unopened(&error) => {
                    let error = CheckpointError::io(DIRECTORY, error);
                    tracing::error!(%error, "{}", error.explain("a checkpoint waits"));
                    R::sleep(REOPEN_PAUSE).await;
                }
                synced => break synced.map_err(|error| CheckpointError::io(MANIFEST, unrepeatable(error))),
            }
        };
        // A power cut may keep any of the unsynced names, so those of new files go first.
        if numbers(&prepared.layout, &prepared.leases, &prepared.v2)
            .iter()
            .any(|number| listed.binary_search(number).is_err())
        {
            sync().await?;
        }
        sometimes!("a checkpoint lacks only the rename of its manifest");
        let began = R::now();
        let renamed =
            self.folder.placeholders.vacate(&temporary(MANIFEST), Departure::Rename(MANIFEST)).await;
        renamed.map_err(|error| CheckpointError::io(MANIFEST, error))?;
        sync().await.map(|()| R::now() - began)
    }

    fn count_rewrite(&mut self) {
        let Some(Rewritten { sources, tables, .. }) = self.rewritten.take() else { return };
        let is_repaired = |table: &&Table| sources.contains(&table.number()) && table.claim.open.is_damaged();
        self.folder.activity.repaired_tables.add_size(self.layout.tables.iter().filter(is_repaired).count());
        self.folder.activity.rewritten_bytes.add(tables.iter().map(|table| table.length).sum());
    }

    fn report(&self) {
        let (activity, tables) = (&self.folder.activity, &self.layout.tables);
        activity.saved_revision.store(self.layout.revision, Ordering::Release);
        activity.tables.store(tables.len() as u64, Ordering::Relaxed);
        activity.live_bytes.store(tables.iter().map(Table::live_bytes).sum(), Ordering::Relaxed);
        activity.garbage_bytes.store(tables.iter().map(Table::garbage_bytes).sum(), Ordering::Relaxed);
        activity.plain_bytes.store(self.layout.uncompressed(Table::live_bytes), Ordering::Relaxed);
        let is_plain = tables.iter().all(|table| table.has_only(Encoding::Plain));
        activity.is_compressed.store(!is_plain, Ordering::Release);
        activity.garbage.note_size(tables.iter().map(|table| table.length).sum());
        activity.rewrite_due.notify_one();
    }

    /// `AppliedIndexApart`: saves `applied` before the effects of those entries.
    #[cfg(mutants)]
    async fn save_applied_first(&self, applied: LogPosition) -> Result<(), CheckpointError> {
        let disk = &self.folder.disk;
        let Ok((mut older, _)) = super::reader::read_manifest(disk) else { return Ok(()) };
        older.meta.applied = applied;
        let replaced = crate::runtime::replace_file(disk, MANIFEST, manifest::encode(&older)).await;
        replaced.map_err(|error| CheckpointError::io(MANIFEST, error))
    }
}

/// Adds the records of `view` that `layout` lacks, to the table `appendable` if that is its last one. Blocks.
fn append<R: Runtime>(
    folder: &Arc<Folder<R>>,
    view: &View,
    mut layout: Layout,
    appendable: Option<u64>,
    step_bytes: u64,
) -> Result<Prepared, CheckpointError> {
    let continues = |table: &mut Table| {
        Some(table.number()) == appendable
            && table.uncompressed(table.length) < folder.table_bytes()
            && table.blocks.len() < knob!(MAX_APPENDED_BLOCKS, 3)
            && !table.claim.open.is_damaged()
    };
    let current = layout.tables.pop_if(continues);
    let mut writer = TableWriter::new(folder.clone(), current, Encoding::of(view), step_bytes).for_save();
    let from = Revision { main: layout.revision + 1, sub: 0 };
    for record in view.physical_records_from(from) {
        mutant!(LargeTxnSavedInPart if record.revision().main == from.main && record.revision().sub > 0 => continue);
        writer.add(record)?;
    }
    let written = writer.finish()?;
    let appended = written.last().map(Table::number);
    layout.tables.extend(written);
    layout.revision = view.revision();
    Ok(Prepared {
        layout,
        leases: SavedLeases::default(),
        v2: SavedV2::default(),
        placed: std::mem::take(&mut writer.placed),
        appended,
    })
}

fn distinct(mut leases: Vec<LeaseId>) -> Vec<LeaseId> {
    leases.sort_unstable();
    leases.dedup();
    leases
}

/// The numbers of all files, in order.
fn numbers(layout: &Layout, leases: &SavedLeases, v2: &SavedV2) -> Vec<u64> {
    let mut numbers: Vec<u64> = layout.tables.iter().map(Table::number).collect();
    numbers.extend(leases.file.iter().chain(&v2.file).map(|(stored, _)| stored.number));
    numbers.sort_unstable();
    numbers
}

fn manifest_of(
    Prepared { layout, leases, v2, .. }: &Prepared,
    Target { view, applied, membership }: Target,
) -> Manifest {
    Manifest {
        meta: Meta { applied, membership, state: view.meta(), rows: layout.record_count() as u64 },
        tables: layout.tables.iter().map(Table::to_ref).collect(),
        lease_file: leases.file.as_ref().map(|(stored, _)| *stored),
        changed_leases: leases.changed.clone(),
        v2_file: v2.file.as_ref().map(|(stored, _)| *stored),
    }
}

/// The name under which the file `name` is written.
pub(super) fn temporary(name: &str) -> String {
    format!("{name}.tmp")
}

/// Writes and syncs the next content of the file `name`. Blocks.
pub(super) fn write_temporary(disk: &impl Disk, name: &str, bytes: &[u8]) -> Result<(), CheckpointError> {
    let write = || {
        let file = disk.block_file(&temporary(name), OpenMode::Create)?;
        file.set_len(0)?;
        file.write_all_at(0, bytes)?;
        file.sync().map_err(of_discarded_file)
    };
    write().map_err(|error| CheckpointError::io(name, error))
}

fn observe<R: Runtime>(view: &View, position: LogPosition) {
    if R::observing() {
        R::observe(Observation::Checkpointed { position, digest: view.digest() });
    }
}
