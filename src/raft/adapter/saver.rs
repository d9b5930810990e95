//! Saves checkpoints. A large value stays in memory until it is saved, so entries wait while too much is unsaved.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::MutexGuard;

use super::replica::{Replica, ReplicaState};
use super::type_config;
use crate::runtime::{Either, Runtime, select};
use crate::store::checkpoint::{CheckpointError, Tables};
use crate::types::LogPosition;

/// Maximum time between checkpoints while the state changes.
const INTERVAL: Duration = Duration::from_secs(30);
/// Time after which a checkpoint counts as slow.
const SLOW_SAVE: Duration = Duration::from_secs(60);
/// Time between attempts while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);
/// While memory is tight, a checkpoint is due at this part of the usual bytes.
const TIGHT_PART: u64 = 8;
/// A checkpoint takes several fsyncs. If entries have waited this long for one, more may stay unsaved, up to
/// the limit for slow disks and [`MEMORY_PART`] of the memory, until checkpoints are fast again.
const LONG_WAIT: Duration = Duration::from_secs(1);
const MEMORY_PART: u64 = 64;
/// Less unsaved payload is not worth a checkpoint to a write that waits for memory.
const WORTHWHILE_BYTES: u64 = 512 << 10;

impl<R: Runtime> Replica<R> {
    /// Runs until its task is dropped.
    pub async fn save_checkpoints(self: Arc<Self>) {
        self.checkpoint.lock().await.update_copies(false).await;
        loop {
            let interval = if buggify!("early checkpoint") { INTERVAL / 50 } else { INTERVAL };
            if let Either::Second(()) = select(self.checkpoint_due.notified(), R::sleep(interval)).await {
                let replica = self.lock();
                if replica.entries_since_checkpoint == 0 && replica.changes.removed.is_empty() {
                    continue;
                }
            }
            while !self.save().await {
                select(self.checkpoint_requested.notified(), R::sleep(FULL_DISK_PAUSE)).await;
            }
        }
    }

    /// Locks the checkpoint in order to write a state to it. `None` if a stop has cancelled a save: its changes are gone,
    /// and its thread may still be writing. The callers are then openraft's tasks, which outlive the stop.
    pub(super) async fn lock_for_commit(&self) -> Option<MutexGuard<'_, Tables<R>>> {
        let checkpoint = self.checkpoint.lock().await;
        mutant!(CommitAfterCancelledSave => return Some(checkpoint));
        (!self.is_save_unfinished.load(Ordering::Relaxed)).then_some(checkpoint)
    }

    /// Saves the current state. False if the disk refuses it. Once a save is cancelled, all later ones fail.
    pub(in crate::raft) async fn save(&self) -> bool {
        // Locked before the view is taken: a snapshot installed meanwhile must not be overwritten by an older view.
        let Some(mut checkpoint) = self.lock_for_commit().await else { return false };
        self.is_save_unfinished.store(true, Ordering::Relaxed);
        let (view, applied, meta, changes, unsaved, requests) = {
            let mut replica = self.lock();
            let (unsaved, changes) = (replica.take_unsaved(), std::mem::take(&mut replica.changes));
            let requests = std::mem::take(&mut replica.checkpoint_requests);
            (replica.state.view(), replica.applied, replica.snapshot_meta(), changes, unsaved, requests)
        };
        self.activity.is_save_urgent.store(false, Ordering::Relaxed);
        self.save_progress.notify_one();
        let (began, mut saved) = (R::now(), Ok(()));
        if let Some(position) = applied {
            let is_full = unsaved.1 >= self.unsaved_limit();
            let is_busy = is_full && self.are_saves_behind.load(Ordering::Relaxed);
            // Entries wait for full saves, so a series of slow ones would be a slow disk that no check knows of.
            if buggify!("slow checkpoint") && !is_full {
                R::sleep(Duration::from_millis(300)).await;
            }
            let membership = type_config::encode_stored(&meta.last_membership);
            if !mutant!(PurgeBeforeCheckpoint) {
                saved = checkpoint.save(&view, position, membership.clone(), &changes, is_busy).await;
            }
            if saved.as_ref().is_err_and(CheckpointError::is_disk_full) && checkpoint.release_reserve().await
            {
                saved = checkpoint.save(&view, position, membership, &changes, is_busy).await;
                // At once, before another program takes the space.
                checkpoint.adjust_reserve(false).await;
            }
        }
        self.note_save_time(R::now() - began, applied);
        match &saved {
            Ok(()) => {
                // Before the log is purged, which makes the older copies useless.
                checkpoint.update_copies(false).await;
                self.lock().unreported = Some(meta);
                applied.into_iter().for_each(|position| self.set_durable(position));
            }
            Err(error) if error.is_refusal() => {
                tracing::error!(%error, "{}", error.explain("no checkpoint was saved and the log grows"));
                let mut replica = self.lock();
                replica.add_unsaved(unsaved);
                replica.changes.put_back(changes);
            }
            Err(error) => R::crash(&format!(
                "the checkpoint at log index {} failed: {error}",
                applied.unwrap_or_default().index
            )),
        }
        self.is_save_unfinished.store(false, Ordering::Relaxed);
        self.is_save_postponed.store(saved.is_err(), Ordering::Relaxed);
        self.save_progress.notify_one();
        requests.into_iter().for_each(|waiting| _ = waiting.send(saved.is_ok()));
        saved.is_ok()
    }

    fn note_save_time(&self, took: Duration, applied: Option<LogPosition>) {
        let is_behind = took >= LONG_WAIT || self.activity.is_save_urgent.load(Ordering::Relaxed);
        self.are_saves_behind.store(is_behind, Ordering::Relaxed);
        if took < LONG_WAIT {
            self.slow_disk_bytes.store(0, Ordering::Relaxed);
        }
        if took > SLOW_SAVE {
            tracing::warn!(index = applied.map(|at| at.index), "a checkpoint is taking longer than usual");
        }
    }

    /// The payload bytes at which a checkpoint is due.
    pub(super) fn unsaved_limit(&self) -> u64 {
        (self.limits.bytes / if self.values.cache().is_suspended() { TIGHT_PART } else { 1 }).max(1)
    }

    /// Starts a checkpoint early if that may free memory for a write that waits.
    pub fn save_for_memory(&self) {
        if self.lock().bytes_since_checkpoint >= WORTHWHILE_BYTES {
            self.checkpoint_due.notify_one();
        }
    }

    /// The payload bytes that stay in memory, because the disk is full.
    pub fn stranded_bytes(&self) -> u64 {
        if self.is_save_postponed.load(Ordering::Relaxed) { self.lock().bytes_since_checkpoint } else { 0 }
    }

    /// Whether further entries must wait for a save. They go on while the disk is full, because they may free space.
    pub(super) fn has_too_much_unsaved(&self, replica: &ReplicaState) -> bool {
        let allowed =
            if self.values.cache().is_suspended() { 0 } else { self.slow_disk_bytes.load(Ordering::Relaxed) };
        replica.bytes_since_checkpoint >= self.unsaved_limit().max(allowed)
            && !self.is_save_postponed.load(Ordering::Relaxed)
    }

    /// For the one task that applies entries.
    pub(super) async fn wait_for_save(&self) {
        while self.has_too_much_unsaved(&self.lock()) && !self.applied.is_closed() {
            sometimes!("entries wait for a checkpoint");
            self.checkpoint_due.notify_one();
            if let Either::Second(()) = select(self.save_progress.notified(), R::sleep(LONG_WAIT)).await {
                let spare = R::memory().map_or(0, |memory| memory.total_bytes / MEMORY_PART);
                self.slow_disk_bytes.store(spare.min(self.limits.slow_disk_bytes), Ordering::Relaxed);
            }
        }
    }
}
