//! The write-ahead log of Raft entries and votes. Its sync is the only one on the commit path.
//!
//! One writer task appends batches of records to preallocated segments, which are reused after a purge.
//! Entries, votes, truncations, purges and commit positions share one stream of records, so their order on
//! disk is the order of the calls, except that a purge may overtake entries on a full disk.
//! Format and recovery rules: docs/internals/format.md.

mod error;
mod index;
mod log_state;
#[cfg(mutants)]
#[path = "../../mutants/wal.rs"]
mod mutants;
mod newest_segment;
mod open;
mod read;
mod recent;
pub(crate) mod remains;
mod repair;
mod replay;
pub(crate) mod scan;
pub(crate) mod segment;
mod shared;
mod spares;
mod sync_times;
mod write_batch;
mod writer;

pub use error::WalError;
pub use newest_segment::NAME as NEWEST_SEGMENT;
pub use repair::{Repair, repair};
pub use replay::{Replay, is_started};
pub use segment::{DIRECTORY, parse_segment_name, segment_name};

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::metrics::Page;
use crate::runtime::channel::oneshot;
use crate::runtime::sync::atomic::Ordering;
use crate::runtime::{Instant, Observation, Runtime, Task};
use crate::store::codec::log::fingerprint;
use crate::store::placeholders::Placeholders;
use crate::types::{Gauges, LogEntry, LogPosition, Vote};

use shared::{Callback, Operation, Shared};

/// Time between attempts to write while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);

/// Size limits of a log.
#[derive(Clone, Debug)]
pub struct WalOptions {
    /// Length of a segment, in bytes. A small volume gets shorter ones, and an entry that does not fit a longer one.
    /// At most 4 GiB.
    pub segment_bytes: u64,
    /// Maximum number of purged segments kept for reuse; 0 means no limit.
    pub max_wals: usize,
    /// Maximum size of the recent entries kept in memory, in bytes.
    pub recent_bytes: usize,
}

impl Default for WalOptions {
    fn default() -> Self {
        WalOptions { segment_bytes: 64_000_000, max_wals: 5, recent_bytes: 2 * 1024 * 1024 }
    }
}

/// State of a log when it was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The last saved vote.
    pub vote: Option<Vote>,
    /// The last saved commit position, a lower bound of the real one.
    pub committed: Option<LogPosition>,
    /// Position of the last purged entry.
    pub purged: Option<LogPosition>,
    /// Position of the last entry, or `purged` if there is no entry after it.
    pub last: Option<LogPosition>,
    /// Number of starts of this log, this one included.
    pub incarnation: u64,
}

/// A handle of an open log; clones share it. The writer task stops when the last handle is dropped.
#[derive(Clone)]
pub struct Wal<R: Runtime> {
    shared: Arc<Shared<R>>,
    placeholders: Arc<Placeholders<R::Disk>>,
    _writer: Arc<Task<()>>,
}

impl<R: Runtime> Wal<R> {
    /// Opens the log in folder [`DIRECTORY`] of the data directory `disk`, or creates it. On return the
    /// recovered state and the new incarnation are durable.
    pub async fn open(disk: R::Disk, options: WalOptions) -> Result<(Wal<R>, Recovered), WalError> {
        let (shared, writer, recovered) = open::open::<R>(&disk, options).await?;
        let placeholders = writer.spares.placeholders.clone();
        let writer = Arc::new(R::spawn("wal", writer.run()));
        Ok((Wal { shared, placeholders, _writer: writer }, recovered))
    }

    /// Appends entries, which can be read at once. The first entry must follow the log's last.
    ///
    /// `done` is called when the entries are durable, or with the disk error that ends the node. Callbacks
    /// run in the order of the calls.
    pub fn append(&self, entries: Vec<LogEntry>, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        if R::observing() {
            R::observe(Observation::Appended(entries.iter().map(fingerprint).collect()));
        }
        let mut log = self.shared.lock();
        entries.into_iter().for_each(|entry| log.append(entry));
        log.queue.push_back(Operation::Notify(Box::new(done)));
        drop(log);
        self.shared.wake.notify_one();
    }

    /// Saves the vote. On return it is durable, and so are all earlier operations.
    pub async fn save_vote(&self, vote: Vote) -> io::Result<()> {
        mutant!(VoteNotDurable => return mutants::keep_vote_in_memory(self, vote));
        self.durably(|log| {
            log.state.vote = Some(vote);
            log.queue.push_back(Operation::SaveVote(vote));
        })
        .await
    }

    /// Writes the vote again, so that it survives damage to the log before this point.
    pub(crate) fn restate_vote(&self) {
        let mut log = self.shared.lock();
        let Some(vote) = log.state.vote.filter(|_| !self.is_full()) else { return };
        log.queue.push_back(Operation::SaveVote(vote));
        drop(log);
        self.shared.wake.notify_one();
    }

    /// Saves the commit position. It becomes durable together with the next operation.
    pub fn save_committed(&self, position: Option<LogPosition>) {
        let mut log = self.shared.lock();
        if log.state.committed != position {
            log.state.committed = position;
            log.unsaved_commit = Some(position);
        }
    }

    /// Removes all entries after `position` (`None`: all that are not purged). Durable on return.
    pub async fn truncate_after(&self, position: Option<LogPosition>) -> io::Result<()> {
        if R::observing() {
            R::observe(Observation::Truncated(position));
        }
        self.durably(|log| log.truncate(position)).await
    }

    /// Removes the entries up to `position`, which a durable checkpoint must hold. Durable on return.
    ///
    /// Disk space is released by whole segments. If `position` is after the last entry, the log becomes empty
    /// and continues after `position`.
    pub async fn purge(&self, position: LogPosition) -> io::Result<()> {
        self.durably(|log| log.purge(position)).await
    }

    /// As [`Wal::purge`], but returns at once. The entries may reappear after a crash.
    pub(crate) fn begin_purge(&self, position: LogPosition) {
        let mut log = self.shared.lock();
        let is_inside = log.state.last.is_some_and(|last| position.index <= last.index);
        assert!(is_inside, "a purge that moves the end of the log must be durable");
        log.purge(position);
        drop(log);
        self.shared.wake.notify_one();
    }

    /// Gives the space of purged segments back, instead of keeping it for reuse.
    pub(crate) async fn remove_spares(&self) -> io::Result<()> {
        let (done, removed) = oneshot::channel();
        self.durably(|log| log.queue.push_back(Operation::RemoveSpares(done))).await?;
        removed.await.map_err(|_| io::Error::other("the log has stopped"))
    }

    /// Those that segments and spares leave.
    pub(super) fn placeholders(&self) -> Arc<Placeholders<R::Disk>> {
        self.placeholders.clone()
    }

    /// Index of the first entry whose purge would release no segment.
    pub(crate) fn first_in_newest_segment(&self) -> u64 {
        let log = self.shared.lock();
        let newest = log.files.keys().next_back().copied();
        let is_older = |index: &u64| {
            log.index.get(*index).and_then(|slot| slot.location).is_some_and(|(at, _)| Some(at) < newest)
        };
        (log.index.first()..log.index.end()).rev().find(is_older).map_or(0, |index| index + 1)
    }

    /// Reads entries from index `from` to `to_exclusive` or the log's end. The result has at least one entry
    /// if there is one, and as many as fit into `max_bytes`.
    ///
    /// A purged index is an error of kind `NotFound`, and damage is an error of kind `InvalidData`.
    pub async fn read(&self, from: u64, to_exclusive: u64, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        read::read(&self.shared, from, to_exclusive, max_bytes).await
    }

    /// The time that a small write and its sync take: the shorter of two.
    pub async fn measure_sync(&self) -> io::Result<Duration> {
        let mut shortest = Duration::MAX;
        for _ in 0..2 {
            let began = R::now();
            self.durably(|log| log.queue.push_back(Operation::SaveCommitted(log.state.committed))).await?;
            shortest = shortest.min(R::now() - began);
        }
        Ok(shortest)
    }

    /// Makes all earlier operations durable, the commit position included.
    pub async fn flush(&self) -> io::Result<()> {
        self.durably(|log| {
            if let Some(committed) = log.unsaved_commit.take() {
                log.queue.push_back(Operation::SaveCommitted(committed));
            }
        })
        .await
    }

    /// Whether the disk has no space for the log. Operations wait until there is some.
    pub fn is_full(&self) -> bool {
        self.shared.is_full()
    }

    /// Whether a write within a segment has ever found the disk full. Every batch then needs some free space.
    pub(crate) fn needs_space_to_overwrite(&self) -> bool {
        self.shared.needs_space_to_overwrite.load(Ordering::Relaxed)
    }

    /// Lets a log that waits for space try again at once, before another program takes it.
    pub(crate) fn note_freed_space(&self) {
        self.shared.space_freed.notify_waiters();
    }

    /// Since when the log has waited for the sync or other disk operation that is under way.
    pub(crate) fn waits_since(&self) -> Option<Instant> {
        self.shared.waits_since()
    }

    /// Lets operations fail that wait for space on the disk, now or later. Then all others after them fail as well.
    pub fn close(&self) {
        self.shared.closing.notify_one();
    }

    /// Position of the last entry, or of the last purge if there is no entry after it.
    pub fn last(&self) -> Option<LogPosition> {
        self.shared.lock().state.last
    }

    /// Position of the last purged entry.
    pub fn purged(&self) -> Option<LogPosition> {
        self.shared.lock().state.purged
    }

    /// The current vote.
    pub fn vote(&self) -> Option<Vote> {
        self.shared.lock().state.vote
    }

    pub(crate) fn sync_times(&self) -> sync_times::SyncTimes {
        *crate::runtime::lock(&self.shared.sync_times)
    }

    /// The current commit position.
    pub fn committed(&self) -> Option<LogPosition> {
        self.shared.lock().state.committed
    }

    /// The position of the entry at `index`, if the log holds it.
    pub fn position(&self, index: u64) -> Option<LogPosition> {
        self.shared.lock().index.get(index).map(|slot| slot.position)
    }

    /// Size of the entries from `index` on.
    pub fn bytes_from(&self, index: u64) -> u64 {
        let log = self.shared.lock();
        let slots = (index.max(log.index.first())..log.index.end()).filter_map(|index| log.index.get(index));
        slots.filter_map(|slot| slot.location).map(|(_, extent)| u64::from(extent.length)).sum()
    }

    /// The last entry that lies more than `bytes` before the end of the log; 0 if there is none.
    pub(crate) fn last_beyond(&self, bytes: u64) -> u64 {
        let (log, mut sum) = (self.shared.lock(), 0);
        let is_beyond = |index: &u64| {
            sum += log
                .index
                .get(*index)
                .and_then(|slot| slot.location)
                .map_or(0, |(_, it)| u64::from(it.length));
            sum > bytes
        };
        (log.index.first()..log.index.end()).rev().find(is_beyond).unwrap_or(0)
    }

    /// Number of segments that hold the entries from `index` on.
    pub fn segments_from(&self, index: u64) -> u64 {
        let log = self.shared.lock();
        let generation = |index| Some(log.index.get(index)?.location?.0);
        let newest = log.files.keys().next_back().copied().unwrap_or(0);
        generation(index.max(log.index.first())).map_or(0, |oldest| newest.saturating_sub(oldest) + 1)
    }

    /// Adds the gauges of the log. An idle member keeps at most `idle_entries` entries.
    pub fn gauges(&self, gauges: &mut Gauges, idle_entries: usize) {
        self.shared.lock().gauges(gauges, idle_entries);
    }

    /// Adds the log to the page of metrics.
    pub fn metrics(&self, page: &mut Page) {
        self.shared.metrics(page);
    }

    /// Applies `change` and waits until the operations that it queues are durable.
    async fn durably(&self, change: impl FnOnce(&mut shared::Log<R>)) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        let done: Callback = Box::new(move |result| {
            // The receiver is gone if the caller was cancelled.
            let _ = sender.send(result);
        });
        {
            let mut log = self.shared.lock();
            change(&mut log);
            log.queue.push_back(Operation::Notify(done));
        }
        self.shared.wake.notify_one();
        receiver.await.map_err(|_| io::Error::other("the log's writer has stopped"))?
    }
}

#[cfg(test)]
mod tests;
