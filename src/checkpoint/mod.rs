//! The checkpoint: a copy of the state on disk, so that the log can be purged.
//!
//! It is a redb database with records by revision (`tables.rs`). A new database is built under another name,
//! synced and then renamed, so the file under the final name is always complete. An installed snapshot
//! replaces the database in the same way.

#[path = "../deprecated/checkpoint.rs"]
mod deprecated;

mod backend;
mod error;
mod failed_sync;
pub(crate) mod format_1;
mod load;
#[cfg(mutants)]
#[path = "../mutants/checkpoint.rs"]
mod mutants;
mod panic_guard;
mod peek;
mod rows;
mod save;
mod tables;
mod verify;

pub use error::CheckpointError;
pub(crate) use peek::{peek_meta, peek_state};
pub use rows::{Row, read_rows};

use std::sync::Arc;

use bytes::Bytes;

use crate::codec::meta::Meta;
use crate::metrics::Histogram;
use crate::runtime::{Disk, Observation, OpenMode, Runtime};
use crate::state::{State, View};
use crate::types::{LeaseId, LogPosition, Revision};

use backend::Origin;
use load::Content;
use panic_guard::{OpenDatabase, guarded};
use save::FinalChanges;

/// The checkpoint's folder inside a data directory.
pub const DIRECTORY: &str = "checkpoint";
/// File name of the database.
pub const FILE: &str = "state.redb";
/// File name of a database under construction.
const NEXT_FILE: &str = "next.redb";

/// Bytes between two syncs of a database under construction, which must be durable only at its end. One sync of them all
/// would hold up the log.
const REBUILD_SYNC_BYTES: usize = 64 * 1024 * 1024;

/// The checkpoint of one data directory. After an error the node must stop, and recover by opening the
/// checkpoint again.
#[derive(Debug)]
pub struct Checkpoint<R: Runtime> {
    folder: R::Disk,
    status: Status,
    /// Seconds that each commit takes.
    commit_seconds: Arc<Histogram>,
}

#[derive(Debug)]
enum Status {
    /// Nothing was ever saved.
    Empty,
    /// The database holds the state of a main revision.
    Saved { database: Arc<OpenDatabase>, revision: i64 },
    /// The same, but the database was just built, or the disk was full and redb refuses all work after an error. The next
    /// save opens and verifies the database. It also writes `changes`, which are not saved yet.
    Closed { revision: i64, changes: Changes },
    /// A save failed or was cancelled.
    Failed,
}

/// Changes between the last saved view and the next one, except for new records. Later changes must not be
/// included.
#[derive(Debug, Default)]
pub struct Changes {
    /// Records removed by compaction, as reported by `State::remove_compacted`.
    pub removed: Vec<Revision>,
    /// Changed leases, as reported by `State::take_touched_leases`. Duplicates are allowed.
    pub leases: Vec<LeaseId>,
}

impl Changes {
    /// Adds the leases' content in `view`.
    fn resolve(&mut self, view: &View) -> FinalChanges<'_> {
        let Changes { removed, leases } = self;
        removed.sort_unstable();
        leases.sort_unstable();
        leases.dedup();
        let now = |id: LeaseId| (id, view.leases().get(id).map(|lease| lease.record(id)));
        FinalChanges { removed, leases: leases.iter().copied().map(now).collect() }
    }

    fn extend(&mut self, others: Changes) {
        self.removed.extend(others.removed);
        self.leases.extend(others.leases);
    }
}

/// Content of a checkpoint.
#[derive(Debug)]
pub struct Loaded {
    /// The state.
    pub state: State,
    /// Position of the last log entry applied to the state.
    pub applied: LogPosition,
    /// The membership at `applied`, encoded.
    pub membership: Bytes,
}

impl<R: Runtime> Checkpoint<R> {
    /// Opens the checkpoint in folder [`DIRECTORY`] of the data directory `disk` and loads it.
    pub async fn open(disk: R::Disk) -> Result<(Checkpoint<R>, Option<Loaded>), CheckpointError> {
        let folder = disk.subdirectory(DIRECTORY);
        let commit_seconds = Arc::new(Histogram::milliseconds());
        let failed = |error| CheckpointError::io(DIRECTORY, error);
        disk.create_dir(DIRECTORY).await.map_err(failed)?;
        disk.sync_dir("").await.map_err(failed)?;
        let names = folder.list("").await.map_err(failed)?;
        let has = |name: &str| names.iter().any(|other| other == name);
        if has(NEXT_FILE) {
            sometimes!("a start removes an unfinished checkpoint");
            folder.remove(NEXT_FILE).await.map_err(|error| CheckpointError::io(NEXT_FILE, error))?;
        }
        if !has(FILE) {
            // It was about an unfinished file, and must not be taken for a failure of the next one.
            if has(failed_sync::MARK) {
                folder.remove(failed_sync::MARK).await.map_err(failed)?;
            }
            return Ok((Checkpoint { folder, status: Status::Empty, commit_seconds }, None));
        }
        if has(failed_sync::MARK) {
            sometimes!("a start copies a checkpoint whose sync has failed");
            failed_sync::replace_by_copy::<R>(&folder).await?;
        }
        // The last process may have ended after the rename of the file but before the sync of the folder.
        if !mutant!(RenameTrusted) {
            folder.sync_dir("").await.map_err(failed)?;
        }
        if has(failed_sync::MARK) {
            folder.remove(failed_sync::MARK).await.map_err(failed)?;
        }
        let disk = folder.clone();
        let opened = R::spawn_blocking("checkpoint", move || {
            guarded(|| {
                let database = open_file::<R>(&disk, Origin::Stored)?;
                Ok((load::load(&database)?, database))
            })
        });
        let (content, database) = opened.await.map_err(|_| CheckpointError::Stopped)??;
        let Some(Content { meta, state, has_leftovers }) = content else {
            return Err(CheckpointError::Count { recorded: 1, found: 0 });
        };
        let revision = meta.state.revision;
        let status = match has_leftovers {
            // The next save removes them.
            true => {
                close::<R>(Arc::new(database)).await?;
                failed_sync::sync_closed::<R>(&folder).await?;
                Status::Closed { revision, changes: Changes::default() }
            }
            false => Status::Saved { database: Arc::new(database), revision },
        };
        let Meta { applied, membership, .. } = meta;
        Ok((Checkpoint { folder, status, commit_seconds }, Some(Loaded { state, applied, membership })))
    }

    /// Seconds that each commit takes, for metrics. Saves go on meanwhile.
    pub fn commit_seconds(&self) -> Arc<Histogram> {
        self.commit_seconds.clone()
    }

    /// Saves `view`, of which only the new records and `changes` are written.
    ///
    /// The save is durable on return, and atomic: after a crash the checkpoint holds the old state or the new
    /// one. If the disk is full, the next save also writes the changes of this one.
    pub async fn save(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        mut changes: Changes,
    ) -> Result<(), CheckpointError> {
        let (database, saved) = match std::mem::replace(&mut self.status, Status::Failed) {
            Status::Empty => return self.rebuild(view, applied, membership, Status::Empty).await,
            Status::Saved { database, revision } => (database, revision),
            Status::Closed { revision, changes: earlier } => {
                mutant!(UnsavedLeasesForgotten => let earlier = Changes { leases: Vec::new(), ..earlier });
                changes.extend(earlier);
                match self.open_again(revision).await {
                    Ok(database) => (Arc::new(database), revision),
                    Err(error) => {
                        let before = Status::Closed { revision, changes };
                        return self.save_failed(error, before, view, applied, membership).await;
                    }
                }
            }
            Status::Failed => return Err(CheckpointError::Stopped),
        };
        debug_assert!(view.revision() >= saved, "a save must not go back in time");
        let meta = Meta { applied, membership: membership.clone(), state: view.meta(), rows: 0 };
        let (writer, from, times) = (database.clone(), view.clone(), self.commit_seconds.clone());
        let work = R::spawn_blocking("checkpoint", move || {
            let result = guarded(|| {
                mutant!(AppliedIndexApart => mutants::save_applied_first(&writer, &meta)?);
                let changes = changes.resolve(&from);
                let records = from.physical_records(saved.saturating_add(1));
                mutant!(LargeTxnSavedInPart =>
                    return save::save::<R>(&writer, mutants::without_rest_of_first(records), &changes, meta, &times, 0));
                save::save::<R>(&writer, records, &changes, meta, &times, 0)
            });
            (result, changes)
        });
        let (result, changes) = work.await.map_err(|_| CheckpointError::Stopped)?;
        if let Err(error) = result {
            close::<R>(database).await?;
            let before = Status::Closed { revision: saved, changes };
            return self.save_failed(error, before, view, applied, membership).await;
        }
        self.status = Status::Saved { database, revision: view.revision() };
        observe::<R>(view, applied);
        Ok(())
    }

    /// Opens the database after it was closed. It holds the state of main revision `saved`, and perhaps rows that an
    /// unfinished save has left.
    async fn open_again(&self, saved: i64) -> Result<OpenDatabase, CheckpointError> {
        let disk = self.folder.clone();
        let opened = R::spawn_blocking("checkpoint", move || {
            guarded(|| {
                let database = open_file::<R>(&disk, Origin::Stored)?;
                save::remove_rows_after(&database, saved)?;
                Ok(database)
            })
        });
        opened.await.map_err(|_| CheckpointError::Stopped)?
    }

    /// Handles the error of a save; the status was `before`. If the disk is full, the next save can repeat this one. A
    /// damaged or unreadable file is written anew from memory, because no later start could open it.
    async fn save_failed(
        &mut self,
        error: CheckpointError,
        before: Status,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
    ) -> Result<(), CheckpointError> {
        if error.is_disk_full() {
            sometimes!("a checkpoint waits for space on its disk");
            self.status = before;
        } else if error.is_damage() || error.is_unreadable() && !mutant!(UnreadableCheckpointEndsSave) {
            sometimes!("a save finds the checkpoint damaged and writes it anew");
            tracing::error!(%error, "{}", CheckpointError::WRITTEN_ANEW);
            return self.rebuild(view, applied, membership, before).await;
        }
        Err(error)
    }

    /// Replaces the whole content by `view`, for example after a snapshot was installed.
    ///
    /// The replacement is durable on return, and atomic: after a crash the checkpoint holds the old state or
    /// the new one.
    pub async fn replace(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
    ) -> Result<(), CheckpointError> {
        let before = match std::mem::replace(&mut self.status, Status::Failed) {
            Status::Saved { database, revision } => {
                // The old database must be closed before the new one takes its name.
                close::<R>(database).await?;
                Status::Closed { revision, changes: Changes::default() }
            }
            Status::Failed => return Err(CheckpointError::Stopped),
            before => before,
        };
        self.rebuild(view, applied, membership, before).await
    }

    /// Builds a complete database and renames it to the final name. If the disk is full, the status is `before` again.
    async fn rebuild(
        &mut self,
        view: &View,
        applied: LogPosition,
        membership: Bytes,
        before: Status,
    ) -> Result<(), CheckpointError> {
        let meta = Meta { applied, membership, state: view.meta(), rows: 0 };
        let (disk, from, times) = (self.folder.clone(), view.clone(), self.commit_seconds.clone());
        let built = R::spawn_blocking("checkpoint", move || {
            guarded(|| {
                let database = open_file::<R>(&disk, Origin::New)?;
                let leases = from.lease_records().map(|lease| (lease.id, Some(lease))).collect();
                let changes = FinalChanges { leases, ..FinalChanges::default() };
                save::save::<R>(
                    &database,
                    from.physical_records(0),
                    &changes,
                    meta,
                    &times,
                    REBUILD_SYNC_BYTES,
                )
            })
        });
        if let Err(error) = built.await.map_err(|_| CheckpointError::Stopped)? {
            if error.is_disk_full() {
                sometimes!("a new checkpoint does not fit onto its disk");
                self.folder.remove(NEXT_FILE).await.map_err(|error| CheckpointError::io(NEXT_FILE, error))?;
                self.status = before;
            }
            return Err(error);
        }
        let failed = |error| CheckpointError::io(FILE, error);
        self.folder.rename(NEXT_FILE, FILE).await.map_err(failed)?;
        if !mutant!(ReplacedCheckpointNotDurable) {
            self.folder.sync_dir("").await.map_err(failed)?;
        }
        failed_sync::sync_closed::<R>(&self.folder).await?;
        // Opening it reads the whole file. A member that catches up need not wait for that.
        self.status = Status::Closed { revision: view.revision(), changes: Changes::default() };
        observe::<R>(view, applied);
        Ok(())
    }
}

/// Closes a database, which writes to its file.
async fn close<R: Runtime>(database: Arc<OpenDatabase>) -> Result<(), CheckpointError> {
    let closed = R::spawn_blocking("checkpoint", move || drop(database));
    closed.await.map_err(|_| CheckpointError::Stopped)
}

fn open_file<R: Runtime>(folder: &R::Disk, origin: Origin) -> Result<OpenDatabase, CheckpointError> {
    let (name, mode) = match origin {
        Origin::New => (NEXT_FILE, OpenMode::CreateNew),
        Origin::Stored => (FILE, OpenMode::Write),
    };
    let file = folder.block_file(name, mode).map_err(|error| CheckpointError::io(name, error))?;
    let folder = folder.clone();
    backend::open(file, origin, move || failed_sync::mark::<R>(&folder)).map(OpenDatabase::new)
}

fn observe<R: Runtime>(view: &View, position: LogPosition) {
    if R::observing() {
        R::observe(Observation::Checkpointed { position, digest: view.digest() });
    }
}

#[cfg(test)]
mod tests;
