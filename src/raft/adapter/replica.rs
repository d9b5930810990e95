//! This member's copy of the replicated state, shared by the state machine, checkpoints, snapshots
//! and removal.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::apply_times::ApplyTimes;
use super::freer::Freer;
use super::inbox::Inbox;
use super::type_config::{self, SnapshotMeta, StoredMembership};
use crate::metrics::{Counter, Histogram, Page};
use crate::raft::peer::Peers;
use crate::runtime::channel::{Notify, oneshot, watch};
use crate::runtime::{Instant, Runtime, WallTime, lock};
use crate::state::{Preview, State, View};
use crate::store::checkpoint::{Activity, Changes, CheckpointError, Incoming, Tables};
use crate::store::{AppliedIndex, ApplySink, Cluster, V2Batch, V2Sink, Values};
use crate::types::{Gauges, LogPosition, Steps};

/// A preview of the state after the entry at `index`.
pub(in crate::raft) struct Previewed {
    pub index: u64,
    pub preview: Preview,
}

/// How far the sink has followed the log, as far as that decides what became of a proposal.
#[derive(Clone, Copy, Debug, Default)]
pub struct Milestones {
    /// Term of the last entry.
    pub term: u64,
    /// End of the last snapshot from another member. The sink has not seen its entries.
    pub snapshot: Option<LogPosition>,
}

/// Bounds on the entries applied between two checkpoints.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointLimits {
    /// Number of entries.
    pub entries: u64,
    /// Payload bytes.
    pub bytes: u64,
    /// Payload bytes while saves are slow.
    pub slow_disk_bytes: u64,
}

/// The state and its position in the log.
pub struct ReplicaState {
    pub state: State,
    /// Position of the last entry in `state`.
    pub applied: Option<LogPosition>,
    pub membership: StoredMembership,
    /// Records removed and leases touched since the last checkpoint.
    pub changes: Changes,
    /// Entries applied since the last checkpoint.
    pub entries_since_checkpoint: u64,
    /// Payload bytes applied since the last checkpoint.
    pub bytes_since_checkpoint: u64,
    /// Those who wait for the next checkpoint. They learn whether the disk had space.
    pub checkpoint_requests: Vec<oneshot::Sender<bool>>,
    /// The same for a rewrite of all tables with garbage.
    pub rewrite_requests: Vec<oneshot::Sender<bool>>,
    /// The last checkpoint, until openraft has taken it as its snapshot.
    pub unreported: Option<SnapshotMeta>,
    /// Whether an entry is being applied to a copy of `state`, which will replace it.
    pub is_copied: bool,
    /// Whether compaction left records to remove.
    pub is_removing: bool,
    /// Index of the last entry that lowered the level, since the start. Members of the older version cannot apply some of
    /// the entries before it.
    pub lowered_at: Option<u64>,
    /// The checkpoint that was loaded, until openraft runs. During recovery openraft applies entries
    /// again; the checkpoint does not hold them, so they must not count as a snapshot, nor be purged.
    pub loaded: Option<SnapshotMeta>,
    /// What the `V2Sink` has yet to receive.
    pub(in crate::raft) v2_batch: V2Batch,
    /// A fault that waits for a suitable entry.
    #[cfg(mutants)]
    pub tamper: Option<crate::state::Tamper>,
}

impl ReplicaState {
    /// Takes the numbers of entries and payload bytes since the last checkpoint.
    pub fn take_unsaved(&mut self) -> (u64, u64) {
        (std::mem::take(&mut self.entries_since_checkpoint), std::mem::take(&mut self.bytes_since_checkpoint))
    }

    /// Adds them again, because the checkpoint was not saved.
    pub fn add_unsaved(&mut self, (entries, bytes): (u64, u64)) {
        self.entries_since_checkpoint += entries;
        self.bytes_since_checkpoint += bytes;
    }

    /// openraft's description of a snapshot of this state.
    pub fn snapshot_meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.applied.map(type_config::log_id),
            last_membership: self.membership.clone(),
        }
    }
}

/// See the head of this file. Lock order: `inbox`, `checkpoint`, `publishing`, `state`.
pub struct Replica<R: Runtime> {
    state: Mutex<ReplicaState>,
    /// Held from a change of the state until the sink has received its view, so that the sink never
    /// receives an older view after a newer one.
    publishing: Mutex<()>,
    pub sink: Arc<dyn ApplySink>,
    /// `None` unless the member serves the v2 API.
    pub(super) v2_sink: Option<Arc<dyn V2Sink>>,
    /// Locked for the duration of a save: there is one writer at a time.
    pub checkpoint: tokio::sync::Mutex<Tables<R>>,
    pub inbox: Arc<tokio::sync::Mutex<Inbox<R>>>,
    pub activity: Arc<Activity>,
    pub values: Arc<Values<R>>,
    /// Notified when a checkpoint is due.
    pub checkpoint_due: Notify,
    /// Notified with it when someone waits for the checkpoint.
    pub checkpoint_requested: Notify,
    /// Notified when a save begins or ends.
    pub(super) save_progress: Notify,
    /// Set for the duration of a save, and for good if the save is cancelled. Guarded by the lock of `checkpoint`.
    pub(super) is_save_unfinished: AtomicBool,
    /// Whether the last save was refused, as by a full disk.
    pub is_save_postponed: AtomicBool,
    /// Whether the last save was slow or became urgent, so that the next one has no time for small steps.
    pub(super) are_saves_behind: AtomicBool,
    /// The payload that may stay unsaved because checkpoints are slow, or 0.
    pub(super) slow_disk_bytes: AtomicU64,
    /// Notified when compaction left records to remove.
    pub removal_due: Notify,
    pub(super) limits: CheckpointLimits,
    /// Records removed after compactions.
    removed_records: Counter,
    /// Milliseconds of each step of a removal, and of all its steps with their pauses.
    removal_steps: Histogram,
    removals: Histogram,
    last_removal: Mutex<WallTime>,
    pub(super) apply_times: ApplyTimes,
    freer: Freer,
    /// Whether a snapshot of another member is being installed.
    pub is_installing: AtomicBool,
    /// When such a snapshot last found the disk full. `None` after one was installed.
    pub snapshot_lacked_space: Mutex<Option<Instant>>,
    /// Readings of the memory that have found too little for the next committed entry.
    pub(super) failed_readings: AtomicU32,
    /// Whether the next committed entry needs a value that neither the disk nor another member has supplied so far.
    pub lacks_value: AtomicBool,
    /// Seconds that storing such a snapshot takes.
    pub install_seconds: Histogram,
    /// Batches of log entries that took too long to apply.
    pub slow_batches: Counter,
    /// The last applied index. Invariant: the sink has received a view that holds it.
    pub applied: AppliedIndex,
    /// Invariant: changes after the sink has received the entries, and before `applied` does.
    pub milestones: watch::Sender<Milestones>,
    /// Set while a large delete is applied. Invariant: it is ahead of `applied`, and has only committed entries.
    pub(in crate::raft) preview: watch::Sender<Option<Arc<Previewed>>>,
    /// The last entry that any preview has had. Clients may know its outcome before it is applied.
    pub previewed_index: AtomicU64,
    /// The last position in a durable checkpoint. Invariant: the log is purged no further.
    pub durable: watch::Sender<Option<LogPosition>>,
}

impl<R: Runtime> Replica<R> {
    /// Passes the state of an installed snapshot to the sinks.
    pub(super) fn publish_snapshot(&self, view: View) {
        self.v2_sink.iter().for_each(|sink| sink.publish(view.v2(), view.leases().clock(), None));
        self.sink.installed(view);
    }

    pub(in crate::raft) fn new(
        mut state: ReplicaState,
        (sink, v2_sink): (Arc<dyn ApplySink>, Option<Arc<dyn V2Sink>>),
        (checkpoint, incoming): (Tables<R>, Incoming<R>),
        peers: Option<Arc<Peers<R>>>,
        limits: CheckpointLimits,
    ) -> Arc<Self> {
        state.state.set_hold(checkpoint.activity().garbage.holds.begin_epoch());
        let freer = Freer::start::<R>();
        *state.state.disposal() = freer.disposal();
        let applied = AppliedIndex::new(state.applied.map(|position| position.index));
        let (durable, _) = watch::channel(state.applied);
        Arc::new(Replica {
            state: Mutex::new(state),
            publishing: Mutex::new(()),
            milestones: watch::channel(Milestones::default()).0,
            preview: watch::channel(None).0,
            previewed_index: AtomicU64::new(0),
            sink,
            v2_sink,
            inbox: Arc::new(tokio::sync::Mutex::new(Inbox::new(incoming))),
            activity: checkpoint.activity(),
            values: Arc::new(Values::new(
                checkpoint.activity(),
                checkpoint.cache(),
                peers.map(|it| it as Arc<dyn Cluster>),
            )),
            checkpoint: tokio::sync::Mutex::new(checkpoint),
            checkpoint_due: Notify::new(),
            checkpoint_requested: Notify::new(),
            save_progress: Notify::new(),
            are_saves_behind: AtomicBool::new(true),
            slow_disk_bytes: AtomicU64::new(0),
            is_save_unfinished: AtomicBool::new(false),
            is_save_postponed: AtomicBool::new(false),
            removal_due: Notify::new(),
            limits,
            removed_records: Counter::default(),
            removal_steps: Histogram::doubling(1.0, 13),
            removals: Histogram::doubling(100.0, 14),
            last_removal: Mutex::default(),
            apply_times: ApplyTimes::default(),
            freer,
            is_installing: AtomicBool::new(false),
            snapshot_lacked_space: Mutex::default(),
            failed_readings: AtomicU32::new(0),
            lacks_value: AtomicBool::new(false),
            install_seconds: Histogram::doubling(0.1, 10),
            slow_batches: Counter::default(),
            applied,
            durable,
        })
    }

    /// Completes once an entry of a later term than `term` is applied.
    pub async fn term_applied_after(&self, term: u64) {
        // Waiting cannot fail: `self` holds the sender.
        let _ = self.milestones.subscribe().wait_for(|applied| applied.term > term).await;
    }

    /// Notes that openraft runs: from now on the current state counts as a snapshot.
    pub fn set_started(&self) {
        self.lock().loaded = None;
    }

    /// Notes that a checkpoint up to `position` is durable.
    pub fn set_durable(&self, position: LogPosition) {
        self.durable.send_if_modified(|durable| {
            let is_newer = durable.is_none_or(|durable| durable.index < position.index);
            if is_newer {
                *durable = Some(position);
            }
            is_newer
        });
    }

    /// Notes that a received snapshot has found the disk full.
    pub fn note_full_disk(&self, error: &CheckpointError) {
        if !self.snapshot_lacks_space() {
            tracing::error!(%error, "{}", error.explain("this member cannot catch up"));
        }
        *lock(&self.snapshot_lacked_space) = Some(R::now());
    }

    /// Whether the member is trying to catch up without space on its disk. The leader tries again within this time.
    pub fn snapshot_lacks_space(&self) -> bool {
        lock(&self.snapshot_lacked_space).is_some_and(|at| R::now() - at < Duration::from_secs(10))
    }

    /// Whether the last checkpoint is from after the last time that the level was lowered.
    pub fn has_saved_level(&self, replica: &ReplicaState) -> bool {
        replica.lowered_at <= self.durable.borrow().map(|at| at.index)
    }

    /// Locks the state for a change that the sink must receive.
    pub fn publishing(&self) -> MutexGuard<'_, ()> {
        lock(&self.publishing)
    }

    /// Locks the state.
    pub fn lock(&self) -> MutexGuard<'_, ReplicaState> {
        lock(&self.state)
    }

    /// Adds the gauges of the checkpoint.
    pub fn gauges(&self, gauges: &mut Gauges) {
        let replica = self.lock();
        let due = usize::try_from(self.limits.entries).unwrap_or(usize::MAX);
        let entries = usize::try_from(replica.entries_since_checkpoint).unwrap_or(usize::MAX);
        gauges.add("checkpoint.unsaved_entries", entries).idle_limit(due);
        gauges.add("checkpoint.removal_runs", usize::from(replica.is_removing));
        self.values.cache().gauges(gauges);
        self.activity.garbage.gauges(gauges);
        self.freer.gauges(gauges);
    }

    /// Adds the checkpoint to the page of metrics.
    pub fn metrics(&self, page: &mut Page) {
        self.values.metrics(page);
        page.gauge("etched_storage_checkpoint_failing", "1 while the member cannot save a checkpoint.")
            .value(self.is_save_postponed.load(Ordering::Relaxed));
        page.counter("etcd_debugging_mvcc_db_compaction_keys_total", "Records removed after compactions.")
            .value(self.removed_records.get());
        page.counter("etcd_server_slow_apply_total", "Batches of log entries that took too long to apply.")
            .value(self.slow_batches.get());
        let help = "Time for which a step of a compaction holds up writes.";
        page.histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", help)
            .distribution(&[], &self.removal_steps);
        page.histogram(
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Time that a compaction takes.",
        )
        .distribution(&[], &self.removals);
        page.gauge(
            "etcd_debugging_mvcc_db_compaction_last",
            "Unix time of the last compaction since the start.",
        )
        .value((lock(&self.last_removal).0 / 1_000_000_000) as f64);
        page.gauge(
            "etcd_server_snapshot_apply_in_progress_total",
            "1 while a received snapshot is installed.",
        )
        .value(self.is_installing.load(Ordering::Relaxed));
        page.histogram(
            "etcd_snap_db_save_total_duration_seconds",
            "Time that storing a received snapshot takes.",
        )
        .distribution(&[], &self.install_seconds);
        self.apply_times.add_to(page);
    }

    /// Counts a compaction whose records are removed now.
    pub fn count_compaction(&self, time: Duration) {
        self.removals.observe(time.as_secs_f64() * 1000.0);
        *lock(&self.last_removal) = R::wall_time();
    }

    /// Notifies the tasks that have work after a batch was applied.
    pub fn notify_tasks(&self, replica: &ReplicaState) {
        let is_full = replica.entries_since_checkpoint >= self.limits.entries
            || replica.bytes_since_checkpoint >= self.unsaved_limit();
        if is_full || !self.has_saved_level(replica) {
            self.checkpoint_due.notify_one();
        }
        if replica.bytes_since_checkpoint >= self.unsaved_limit() / 2 {
            self.activity.is_save_urgent.store(true, Ordering::Relaxed);
        }
        if replica.is_removing {
            self.removal_due.notify_one();
        }
    }

    /// Looks at `records` records for some that compaction left to remove. Returns whether there are more.
    pub fn remove_compacted(&self, records: usize) -> bool {
        let _publishing = self.publishing();
        let (garbage, mut resident) = (&self.activity.garbage, Vec::new());
        let (view, more) = {
            let mut replica = self.lock();
            if !replica.is_removing || replica.is_copied {
                return replica.is_removing;
            }
            let began = R::now();
            let removal = replica
                .state
                .remove_compacted_into(records, |it| resident.extend(it.is_resident().then_some(it)));
            if !removal.removed.is_empty() {
                replica.state.set_hold(garbage.holds.begin_epoch());
            }
            replica.state.disposal().advance(removal.removed.len() * Steps::CHANGE);
            self.removal_steps.observe((R::now() - began).as_secs_f64() * 1000.0);
            self.removed_records.add_size(removal.removed.len());
            replica.changes.note_removed(&removal.removed);
            replica.is_removing = removal.more;
            (replica.state.view(), removal.more)
        };
        // Readers of the older view keep the removed records in memory.
        self.sink.installed(view);
        garbage.release_values(resident);
        more
    }
}
