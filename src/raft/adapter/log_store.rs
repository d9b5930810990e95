//! openraft's log storage over the write-ahead log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use futures_util::stream::{self, Stream, StreamExt, TryStreamExt};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};

use super::election_pause::ElectionPause;
use super::type_config::{self, Entry, EntryPayload, LogId, RaftVote, TypeConfig};
use crate::raft::peer::Roster;
use crate::runtime::Runtime;
use crate::runtime::channel::watch;
use crate::store::wal::Wal;
use crate::types::{LogEntry, LogPosition};

/// Maximum payload bytes of one read for replication.
const READ_BYTES: usize = 1024 * 1024;

/// openraft's handle of the write-ahead log. Clones share the log.
#[derive(Clone)]
pub struct LogStore<R: Runtime> {
    pub(super) wal: Wal<R>,
    /// The last position in a durable checkpoint.
    durable: watch::Receiver<Option<LogPosition>>,
    /// Learns the addresses of members when their entries are appended or read, before they are applied.
    roster: Arc<Roster<R>>,
    /// Follows each saved vote.
    pub election_pause: Arc<ElectionPause>,
}

impl<R: Runtime> LogStore<R> {
    pub fn new(wal: Wal<R>, durable: watch::Receiver<Option<LogPosition>>, roster: Arc<Roster<R>>) -> Self {
        LogStore { wal, durable, roster, election_pause: Arc::default() }
    }

    async fn entries(&self, start: u64, end: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let entries = self.wal.read(start, end, max_bytes).await?;
        let convert = |entry: LogEntry| {
            let entry = type_config::raft_entry(entry)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.learn_addresses(&entry);
            Ok(entry)
        };
        entries.into_iter().map(convert).collect()
    }

    fn learn_addresses(&self, entry: &Entry) {
        if let EntryPayload::Membership(_, Some(command)) = &entry.payload {
            self.roster.appended(entry.log_id.index, &command.0);
        }
    }

    /// The entries from `start` to `end` or the log's end, read in chunks.
    pub(super) fn stream(self, start: u64, end: u64) -> impl Stream<Item = io::Result<Entry>> + Send {
        let chunks = stream::unfold((self, start), move |(store, start)| async move {
            if start >= end {
                return None;
            }
            let max_bytes = if buggify!("short log read") { 1 } else { READ_BYTES };
            let (chunk, next) = match store.entries(start, end, max_bytes).await {
                Ok(entries) if entries.is_empty() => return None,
                Ok(entries) => {
                    let next = start + entries.len() as u64;
                    mutant!(LogReadSkipsEntry if next < end => let next = next + 1);
                    (entries.into_iter().map(Ok).collect(), next)
                }
                Err(error) => (vec![Err(error)], end),
            };
            Some((stream::iter(chunk), (store, next)))
        });
        chunks.flatten()
    }
}

/// An index range as start and exclusive end. An unbounded end is `u64::MAX`.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl<R: Runtime> RaftLogReader<TypeConfig<R>> for LogStore<R> {
    async fn try_get_log_entries<B: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: B,
    ) -> io::Result<Vec<Entry>> {
        let (start, end) = bounds(&range);
        // openraft may ask for a range that begins with purged entries.
        let first = self.wal.purged().map_or(0, |purged| purged.index + 1);
        self.clone().stream(start.max(first), end).try_collect().await
    }

    /// openraft collects this stream, a thousand entries or more ahead of the state machine and whatever their size.
    /// So it carries only positions.
    async fn entries_stream<B: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: B,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend {
        let (start, end) = bounds(&range);
        let unread = |at| Ok(Entry { log_id: type_config::log_id(at), payload: EntryPayload::Unread });
        stream::iter((start..end).map_while(|index| self.wal.position(index)).map(unread))
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        Ok(self.wal.vote().and_then(type_config::raft_vote))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.entries(start, end, if buggify!("short append") { 1 } else { READ_BYTES }).await
    }
}

impl<R: Runtime> RaftLogStorage<TypeConfig<R>> for LogStore<R> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig<R>>> {
        let last_purged_log_id = self.wal.purged().map(type_config::log_id);
        let last_log_id = self.wal.last().map(type_config::log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &RaftVote) -> io::Result<()> {
        let is_current = self.wal.vote().is_none_or(|saved| saved.term <= vote.leader_id.term);
        assert!(is_current, "the term of the vote never decreases");
        self.election_pause.around::<R, _>(self.wal.save_vote(type_config::vote(vote))).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.wal.save_committed(committed.as_ref().map(type_config::position));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.wal.committed().map(type_config::log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig<R>>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let convert = |entry: Entry| {
            self.learn_addresses(&entry);
            type_config::log_entry(entry)
        };
        let entries: Vec<LogEntry> = entries.into_iter().map(convert).collect();
        let done = move |result| callback.io_completed(result);
        self.wal.append(entries, done);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let after = last.as_ref().map(type_config::position);
        if self.wal.last().map(|at| at.index) <= after.map(|at| at.index) {
            return Ok(());
        }
        sometimes!("a member replaces the end of its log");
        self.wal.truncate_after(after).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let covered = self.durable.borrow().is_some_and(|durable| upto.index <= durable.index);
        if !covered {
            R::crash(&format!("the log would be purged up to {upto}, which no durable checkpoint holds"));
        }
        let upto = type_config::position(&upto);
        if self.wal.last().is_none_or(|last| last.index < upto.index) {
            return self.wal.purge(upto).await;
        }
        // openraft sends no heartbeats until this returns, so waiting for a slow fsync would cause an election.
        self.wal.begin_purge(upto);
        Ok(())
    }
}
