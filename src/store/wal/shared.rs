//! State shared by the log's handles and its writer task.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use super::sync_times::SyncTimes;
use crate::metrics::{Counter, Histogram, Page};
use crate::runtime::channel::{Notify, oneshot};
use crate::runtime::sync::atomic::{AtomicBool, Ordering};
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::runtime::{Disk, Instant, Runtime, lock};
use crate::store::codec::log::Extent;
use crate::types::{Gauges, LogEntry, LogPosition, Vote};

use super::index::{Index, Slot};
use super::log_state::{LogState, next_index};
use super::recent::RecentEntries;

pub(super) type Callback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// One operation for the writer, in the order of the calls.
pub(super) enum Operation {
    Append(LogEntry),
    SetIncarnation(u64),
    SaveVote(Vote),
    Truncate(Option<LogPosition>),
    Purge(LogPosition),
    SaveCommitted(Option<LogPosition>),
    /// Deletes the files of purged segments, and reports when they are gone.
    RemoveSpares(oneshot::Sender<()>),
    /// Called once every operation before it is durable.
    Notify(Callback),
}

pub(super) struct Shared<R: Runtime> {
    log: Mutex<Log<R>>,
    /// Notified after each operation that is queued.
    pub(super) wake: Notify,
    /// Whether operations wait because the disk is full.
    is_full: AtomicBool,
    /// See [`super::Wal::needs_space_to_overwrite`].
    pub(super) needs_space_to_overwrite: AtomicBool,
    /// See [`super::Wal::waits_since`].
    waits_since: Mutex<Option<Instant>>,
    /// Notified once the log is closed.
    pub(super) closing: Notify,
    /// Notified when a write that has found the disk full may succeed now.
    pub(super) space_freed: Notify,
    /// Seconds that a write with its sync takes.
    pub(super) sync_seconds: Histogram,
    pub(super) sync_times: Mutex<SyncTimes>,
    pub(super) written_bytes: Counter,
}

/// The log with all operations applied, durable or not.
pub(super) struct Log<R: Runtime> {
    pub(super) queue: VecDeque<Operation>,
    /// A new commit position. It is written together with the next operation, not on its own.
    pub(super) unsaved_commit: Option<Option<LogPosition>>,
    pub(super) state: LogState,
    /// Invariant: covers exactly the entries after `state.purged` up to `state.last`.
    pub(super) index: Index,
    /// Invariant: ends where `index` ends.
    pub(super) recent: RecentEntries,
    /// Open segments by generation.
    pub(super) files: BTreeMap<u64, <R::Disk as Disk>::File>,
    /// Whether the oldest full segment has an index beyond the last purge, if only in an entry that was replaced.
    pub(super) awaits_purge: bool,
}

impl<R: Runtime> Shared<R> {
    pub(super) fn new(log: Log<R>) -> Self {
        log.check();
        let (sync_seconds, written_bytes) = (Histogram::milliseconds(), Counter::default());
        Shared {
            log: Mutex::new(log),
            wake: Notify::new(),
            is_full: AtomicBool::new(false),
            needs_space_to_overwrite: AtomicBool::new(false),
            waits_since: Mutex::new(None),
            closing: Notify::new(),
            space_freed: Notify::new(),
            sync_seconds,
            sync_times: Mutex::default(),
            written_bytes,
        }
    }

    /// Notes whether operations wait because the disk is full. Returns whether that is new.
    pub(super) fn set_full(&self, is_full: bool) -> bool {
        self.is_full.swap(is_full, Ordering::Relaxed) != is_full
    }

    /// See [`super::Wal::is_full`].
    pub(super) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Notes that the disk has completed one of several steps.
    pub(super) fn note_progress(&self) {
        lock(&self.waits_since).iter_mut().for_each(|since| *since = R::now());
    }

    /// Notes that the writer begins to wait for the disk, or has ended.
    pub(super) fn set_waiting(&self, is_waiting: bool) {
        *lock(&self.waits_since) = is_waiting.then(R::now);
    }

    pub(super) fn waits_since(&self) -> Option<Instant> {
        *lock(&self.waits_since)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Log<R>> {
        lock(&self.log)
    }

    /// See [`super::Wal::metrics`].
    pub(super) fn metrics(&self, page: &mut Page) {
        let help = "Time that a write to the log takes with its sync.";
        page.histogram("etcd_disk_wal_fsync_duration_seconds", help).distribution(&[], &self.sync_seconds);
        page.gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the log.")
            .value(self.written_bytes.get());
        let help = "Time for which the log has waited for the sync that is under way. 0 without one.";
        page.gauge("etched_disk_wal_pending_sync_seconds", help)
            .value(self.waits_since().map_or(0.0, |since| (R::now() - since).as_secs_f64()));
    }
}

impl<R: Runtime> Log<R> {
    /// Adds an entry, which must follow the last one.
    pub(super) fn append(&mut self, entry: LogEntry) {
        let (index, expected) = (entry.position.index, next_index(self.state.last));
        assert_eq!(index, expected, "an appended entry must follow the log's last");
        self.state.last = Some(entry.position);
        self.index.push(Slot { position: entry.position, location: None });
        self.recent.push(entry.clone());
        self.queue.push_back(Operation::Append(entry));
    }

    pub(super) fn truncate(&mut self, after: Option<LogPosition>) {
        self.state.truncate(after);
        let end = next_index(self.state.last);
        self.index.truncate(end);
        self.recent.truncate(end);
        self.queue.push_back(Operation::Truncate(after));
        self.check();
    }

    pub(super) fn purge(&mut self, position: LogPosition) {
        self.state.purge(position);
        self.awaits_purge = false;
        let first = next_index(self.state.purged);
        self.index.purge(first);
        self.recent.purge(first);
        self.queue.push_back(Operation::Purge(position));
        self.check();
    }

    /// Records the locations of written entries. Entries that were truncated or purged meanwhile are
    /// skipped.
    pub(super) fn set_locations(&mut self, generation: u64, written: &[(LogPosition, Extent)]) {
        for (position, extent) in written {
            if let Some(slot) = self.index.get_mut(position.index)
                && slot.position == *position
            {
                slot.location = Some((generation, *extent));
            }
        }
        let index = &self.index;
        self.recent.evict(|entry| index.get(entry).is_none_or(|slot| slot.location.is_some()));
    }

    /// See [`super::Wal::gauges`].
    pub(super) fn gauges(&self, gauges: &mut Gauges, idle_entries: usize) {
        gauges.add("log.queued_operations", self.queue.len());
        gauges.add("log.entries", self.index.len()).idle_limit(idle_entries);
        let newest = self.state.last.and_then(|last| self.index.get(last.index));
        gauges.add("log.unwritten_end", usize::from(newest.is_some_and(|slot| slot.location.is_none())));
        gauges.add("log.recent_bytes", self.recent.bytes()).idle_limit(self.recent.max_bytes());
        // A segment is released by the first purge after its end.
        let oldest = self.index.get(self.index.first()).and_then(|slot| slot.location);
        let is_unneeded =
            |generation: &u64| !self.awaits_purge && oldest.is_some_and(|(oldest, _)| *generation < oldest);
        gauges
            .add("log.unneeded_segments", self.files.keys().filter(|it| is_unneeded(it)).count())
            .idle_limit(2);
    }

    /// Checks the invariants of the fields.
    fn check(&self) {
        assert_eq!(self.index.first(), next_index(self.state.purged));
        assert_eq!(self.index.end(), next_index(self.state.last));
        assert_eq!(self.recent.end(), self.index.end());
    }
}
