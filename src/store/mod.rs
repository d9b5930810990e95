//! A member's storage: the log, the checkpoint, and the [`Store`], which applies the one and saves the other.
//!
//! Memory holds every key, its history, and small values. A large value leaves only its length, checksums and location
//! there. A *record* is one version of a key. Views share their records, so all of them see the new location when a
//! value moves.
//!
//! - `codec`, `wal`, `checkpoint`: the formats and the files
//! - `schedule`: the work in progress, and all decisions on what starts next. It is pure; begin there.
//! - `driver`: passes events to the schedule, and starts its jobs
//! - `save`, `rewrite`, `removal`, `scrub`: the jobs
//! - `apply`, `install`: what Raft's own task does with committed entries and with snapshots. It asks the schedule
//!   directly, so a write passes through no further task.
//! - `placeholders`: the names of files that are gone
//! - `sink`, `applied_index`: how others learn of the results
//! - `values`: reads of saved values. Readers use it, views and holds without the schedule.
//! - `snapshot_rows`: the records of a snapshot for a peer or a backup

mod applied_index;
mod apply;
pub mod checkpoint;
mod cluster;
pub mod codec;
mod driver;
mod freer;
mod inbox;
mod install;
mod metrics;
#[cfg(mutants)]
#[path = "../mutants/store.rs"]
mod mutants;
mod placeholders;
mod removal;
mod rewrite;
mod save;
#[cfg(mutants)]
pub mod schedule;
#[cfg(not(mutants))]
mod schedule;
mod scrub;
mod sink;
mod snapshot_rows;
mod values;
pub mod wal;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use applied_index::AppliedIndex;
pub(crate) use apply::{Applier, Committed};
use checkpoint::{Activity, Changes, Loaded, Opened, Tables};
pub(crate) use cluster::Cluster;
use driver::Control;
use freer::Freer;
pub(crate) use inbox::Inbox;
use metrics::Metrics;
use placeholders::Placeholders;
pub use removal::RemovalPace;
use schedule::{Apply, MEMORY_PATIENCE, Schedule};
pub(crate) use schedule::{CheckpointLimits, Urgency};
pub(crate) use sink::{AppliedEntry, ApplySink, V2Batch, V2Sink};
pub(crate) use snapshot_rows::encode_rows;
pub(crate) use values::{Caching, LoadError, Values};
use wal::Wal;

use crate::runtime::channel::{Notify, watch};
use crate::runtime::{Runtime, lock};
use crate::state::{Preview, State};
use crate::types::LogPosition;

/// This member's copy of the replicated state, and what keeps it on the disk.
///
/// Lock order: `inbox`, `tables`, `publishing`, `replica`, `control`.
pub(crate) struct Store<R: Runtime> {
    replica: Mutex<Replica>,
    /// Held from a change of the state until the sink has received its view, so that the sink never receives an older
    /// view after a newer one.
    publishing: Mutex<()>,
    /// The schedule has a lock of its own, so that questions about it never wait for a batch.
    control: Mutex<Control>,
    /// Notified when the driver has jobs to start or an earlier timer, and when the applying task can go on.
    driver_wakes: Notify,
    apply_resumes: Notify,
    /// Locked throughout a save or an installation. Other jobs take brief turns between those.
    pub tables: tokio::sync::Mutex<Tables<R>>,
    pub inbox: Arc<tokio::sync::Mutex<Inbox<R>>>,
    pub activity: Arc<Activity>,
    pub values: Arc<Values<R>>,
    pub sink: Arc<dyn ApplySink>,
    /// `None` unless the member serves the v2 API.
    v2_sink: Option<Arc<dyn V2Sink>>,
    cluster: Arc<dyn Cluster>,
    wal: Wal<R>,
    /// Those of the log and of the checkpoint.
    placeholders: [Arc<Placeholders<R::Disk>>; 2],
    freer: Freer,
    metrics: Metrics,
    /// The last applied index. Invariant: the sink has received a view that holds it.
    pub applied: AppliedIndex,
    /// Invariant: changes after the sink has received the entries, and before `applied` does.
    pub milestones: watch::Sender<Milestones>,
    /// Set while a large delete is applied. Invariant: it is ahead of `applied`, and has only committed entries.
    pub preview: watch::Sender<Option<Arc<Previewed>>>,
    /// The last entry that any preview has had. Clients may know its outcome before it is applied.
    previewed_index: AtomicU64,
    /// The last position in a durable checkpoint. Invariant: the log is purged no further.
    pub durable: watch::Sender<Option<LogPosition>>,
}

/// The state and its position in the log.
pub(crate) struct Replica {
    pub state: State,
    /// Position of the last entry in `state`.
    pub applied: Option<LogPosition>,
    /// The membership at that position, encoded.
    pub membership: Bytes,
    /// Records removed and leases touched since the last checkpoint.
    changes: Changes,
    /// The position and membership of the last checkpoint, until Raft has taken it as its snapshot.
    pub unreported: Option<(Option<LogPosition>, Bytes)>,
    /// Index of the last entry that lowered the level, since the start. Members of the older version cannot apply some of
    /// the entries before it.
    lowered_at: Option<u64>,
    /// A fault that waits for a suitable entry.
    #[cfg(mutants)]
    pub tamper: Option<crate::state::Tamper>,
}

/// How far the sink has followed the log, as far as that decides what became of a proposal.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Milestones {
    /// Term of the last entry.
    pub term: u64,
    /// End of the last snapshot from another member. The sink has not seen its entries.
    pub snapshot: Option<LogPosition>,
}

/// A preview of the state after the entry at `index`.
pub(crate) struct Previewed {
    pub index: u64,
    pub preview: Preview,
}

impl Replica {
    fn new(loaded: Option<Loaded>) -> Replica {
        let (state, applied, membership) = match loaded {
            Some(Loaded { state, applied, membership }) => (state, Some(applied), membership),
            None => (State::new(), None, codec::membership::encode(&Default::default())),
        };
        Replica {
            state,
            applied,
            membership,
            changes: Changes::default(),
            unreported: None,
            lowered_at: None,
            #[cfg(mutants)]
            tamper: None,
        }
    }
}

impl<R: Runtime> Store<R> {
    /// Begins with the content of the checkpoint. No job runs before [`Store::spawn_driver`].
    pub fn new(
        Opened { tables, loaded, incoming }: Opened<R>,
        wal: Wal<R>,
        (sink, v2_sink): (Arc<dyn ApplySink>, Option<Arc<dyn V2Sink>>),
        cluster: Arc<dyn Cluster>,
        limits: CheckpointLimits,
    ) -> Arc<Self> {
        let (mut replica, activity, freer) = (Replica::new(loaded), tables.activity(), Freer::start::<R>());
        replica.state.set_hold(activity.garbage.holds.begin_epoch());
        *replica.state.disposal() = freer.disposal();
        let applied = replica.applied;
        let schedule = Schedule::new(R::now(), limits, applied, replica.state.compact_revision() > 0);
        Arc::new(Store {
            replica: Mutex::new(replica),
            publishing: Mutex::new(()),
            control: Mutex::new(Control::new(schedule)),
            driver_wakes: Notify::new(),
            apply_resumes: Notify::new(),
            values: Arc::new(Values::new(activity.clone(), tables.cache(), cluster.clone())),
            placeholders: [wal.placeholders(), tables.placeholders()],
            tables: tokio::sync::Mutex::new(tables),
            inbox: Arc::new(tokio::sync::Mutex::new(Inbox::new(incoming))),
            activity,
            sink,
            v2_sink,
            cluster,
            wal,
            freer,
            metrics: Metrics::default(),
            applied: AppliedIndex::new(applied.map(|at| at.index)),
            milestones: watch::channel(Milestones::default()).0,
            preview: watch::channel(None).0,
            previewed_index: AtomicU64::new(0),
            durable: watch::channel(applied).0,
        })
    }

    /// Locks the state.
    pub fn lock(&self) -> MutexGuard<'_, Replica> {
        lock(&self.replica)
    }

    /// Completes once an entry of a later term than `term` is applied.
    pub async fn term_applied_after(&self, term: u64) {
        // Waiting cannot fail: `self` holds the sender.
        let _ = self.milestones.subscribe().wait_for(|applied| applied.term > term).await;
    }

    /// The last entry whose outcome a client may have learned from a preview, unless it is applied.
    pub fn unapplied_preview(&self) -> Option<u64> {
        let index = self.previewed_index.load(Ordering::Acquire);
        (index > 0 && !self.applied.includes(index)).then_some(index)
    }

    /// Whether the last checkpoint is from after the last time that the level was lowered, and has only plain tables.
    pub fn has_saved_level(&self) -> bool {
        self.lock().lowered_at <= self.durable.borrow().map(|at| at.index) && !self.activity.is_compressed()
    }

    /// Whether [`Store::end_replay`] has yet to be called.
    pub fn is_replaying(&self) -> bool {
        self.ask(Schedule::is_replaying)
    }

    /// Whether an entry has been waiting for memory for a while.
    pub fn lacks_memory(&self) -> bool {
        self.ask(Schedule::failed_readings) >= MEMORY_PATIENCE
    }

    /// Whether an entry waits for memory at all. Further ones would use up what is left.
    pub fn refuses_entries(&self) -> bool {
        self.ask(Schedule::failed_readings) > 0
    }

    /// Whether the next entry needs a value that neither the disk nor another member has supplied so far.
    pub fn lacks_value(&self) -> bool {
        self.ask(Schedule::apply) == Apply::AwaitsValue
    }

    /// Whether a snapshot of another member is being installed.
    pub fn is_installing(&self) -> bool {
        self.ask(Schedule::is_installing)
    }

    /// Whether the member is trying to catch up without space on its disk.
    pub fn snapshot_lacks_space(&self) -> bool {
        self.ask(|schedule| schedule.snapshot_lacks_space(R::now()))
    }

    /// Whether compaction left records to remove.
    pub fn is_removing(&self) -> bool {
        self.ask(Schedule::is_removing)
    }

    /// Whether a save would let tables shrink.
    pub fn has_unsaved_removals(&self) -> bool {
        self.ask(Schedule::has_unsaved_removals)
    }

    /// The number of empty files that are waiting for their removal.
    pub fn placeholder_count(&self) -> usize {
        self.placeholders.iter().map(|folder| folder.count()).sum()
    }

    /// Removes them.
    pub async fn remove_placeholders(&self) {
        for folder in &self.placeholders {
            folder.remove_all().await;
        }
    }

    /// The payload bytes that stay in memory, because the disk is full.
    pub fn stranded_bytes(&self) -> u64 {
        self.ask(Schedule::stranded_bytes)
    }
}
