//! The state of the hub.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use slab::Slab;

use super::History;
use super::session::Session;
use super::trash::Trash;
use super::watcher::Watcher;
use super::watcher_index::WatcherIndex;
use crate::types::{Gauges, KeyRange, Revision, UserId};

/// Identifies a stream while it is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub(super) usize);

/// Size of all queues together from which on the hub sheds those of slow streams.
const QUEUED_BYTES: usize = if cfg!(test) { 64 * 1024 } else { 32 * 1024 * 1024 };

/// All watch streams and watchers of one member.
#[derive(Debug)]
pub struct Hub<H> {
    /// The newest published state. Invariant: each synced watcher has all its events queued, up to this revision or to
    /// where `sweep` is.
    pub(super) history: H,
    /// By [`SessionId`].
    /// Boxed, as the watchers are, so that growing copies little.
    pub(super) sessions: Slab<Box<Session>>,
    pub(super) watchers: Slab<Box<Watcher>>,
    /// Invariant: counts the watchers of the streams that have a user, and has no 0.
    pub(super) watchers_by_user: BTreeMap<UserId, u64>,
    /// Invariant: has exactly the synced watchers.
    pub(super) index: WatcherIndex,
    /// Invariant: has the pass, next revision and number of each due watcher.
    pub(super) due: BTreeSet<(u64, i64, usize)>,
    /// The pass of the catch-up that is under way.
    pub(super) pass: u64,
    pub(super) last_ticket: u64,
    /// Invariant: the sum of [`Session::queued_bytes`].
    pub(super) queued_bytes: usize,
    /// The streams to wake.
    touched: Vec<SessionId>,
    pub(super) sweep: Option<Sweep<H>>,
    /// Streams whose progress notifications wait for the end of the sweep.
    pub(super) awaiting_sweep: BTreeSet<usize>,
    /// Closed streams that still have watchers.
    pub(super) closing: VecDeque<usize>,
    /// Streams whose queued events are to be dropped.
    pub(super) shedding: BTreeSet<usize>,
    pub(super) rechecks: BTreeMap<usize, Recheck<H>>,
    /// The stream whose recheck comes next, so that all take turns.
    pub(super) next_recheck: usize,
    pub(super) trash: Trash,
}

/// Published records that were not matched with the synced watchers yet.
#[derive(Debug)]
pub(super) struct Sweep<H> {
    /// The first of them.
    pub next: Revision,
    /// The newest state in which that is not compacted, if there was one.
    pub history: H,
}

/// The reason why a stream may not watch a range.
pub(crate) type Objection<H> = Box<dyn Fn(&H, &KeyRange) -> Option<&'static str> + Send>;

/// A check of the permissions of a stream's watchers.
pub(super) struct Recheck<H> {
    /// The first watch id to check.
    pub from: i64,
    /// The number of the first message that was queued after the check began.
    pub sealed: u64,
    pub objection: Objection<H>,
}

impl<H> fmt::Debug for Recheck<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recheck").field("from", &self.from).finish_non_exhaustive()
    }
}

impl<H: History> Hub<H> {
    /// A hub without streams.
    pub fn new(history: H) -> Self {
        Hub {
            history,
            sessions: Slab::new(),
            watchers: Slab::new(),
            watchers_by_user: BTreeMap::new(),
            index: WatcherIndex::default(),
            due: BTreeSet::new(),
            pass: 0,
            last_ticket: 0,
            queued_bytes: 0,
            touched: Vec::new(),
            sweep: None,
            awaiting_sweep: BTreeSet::new(),
            closing: VecDeque::new(),
            shedding: BTreeSet::new(),
            rechecks: BTreeMap::new(),
            next_recheck: 0,
            trash: Trash::default(),
        }
    }

    /// The newest published state.
    pub fn history(&self) -> &H {
        &self.history
    }

    /// The first keys of up to `count` watchers of a stream from the watch ID `first` on, and the ID after them.
    pub(crate) fn watched_keys(
        &self,
        id: SessionId,
        first: i64,
        count: usize,
    ) -> (Vec<bytes::Bytes>, Option<i64>) {
        let session = self.sessions.get(id.0).into_iter();
        let mut watchers =
            session.flat_map(|it| it.watchers.range(first..)).map(|(_, number)| &self.watchers[*number]);
        let keys = watchers.by_ref().take(count).map(|watcher| watcher.spec.range.key.clone()).collect();
        (keys, watchers.next().map(|watcher| watcher.watch_id))
    }

    /// The watchers of `user` in all streams.
    pub(crate) fn watchers_of(&self, user: UserId) -> u64 {
        self.watchers_by_user.get(&user).copied().unwrap_or(0)
    }

    /// Has the watchers of a stream counted for `user`. Those that it has already keep it with their user.
    pub(crate) fn set_user(&mut self, id: SessionId, user: Option<UserId>) {
        let session = &mut self.sessions[id.0];
        if session.watchers.is_empty() {
            session.user = user;
        }
    }

    /// Number of open streams and of watchers.
    pub fn counts(&self) -> (usize, usize) {
        (self.sessions.len() - self.closing.len(), self.watchers.len())
    }

    /// Adds the gauges of the hub.
    pub fn gauges(&self, gauges: &mut Gauges) {
        let (streams, watchers) = self.counts();
        let sessions = || self.sessions.iter().map(|(_, session)| &**session);
        gauges.add("watch.streams", streams);
        gauges.add("watch.watchers", watchers);
        self.index.gauges(gauges);
        gauges.add("watch.lagging_watchers", sessions().map(Session::lagging).sum());
        gauges.add("watch.due_watchers", self.due.len()).limit(watchers);
        gauges.add("watch.queued_messages", sessions().map(Session::queued_messages).sum());
        gauges.add("watch.queued_events", sessions().map(Session::queued_events).sum());
        gauges.add("watch.queued_bytes", self.queued_bytes);
        gauges.add("watch.closing_streams", self.closing.len());
        gauges.add("watch.shedding_streams", self.shedding.len()).limit(streams);
        gauges.add("watch.streams_awaiting_sweep", self.awaiting_sweep.len()).limit(streams);
        gauges.add("watch.rechecks", self.rechecks.len()).limit(streams);
        gauges.add("watch.dropped_messages", self.trash.len());
    }

    /// Whether all queues together hold too much.
    pub(super) fn is_full(&self) -> bool {
        self.queued_bytes > knob!(QUEUED_BYTES, 20_000)
    }

    /// Changes the queue of a stream.
    pub(super) fn with_queue<T>(
        &mut self,
        stream: usize,
        change: impl FnOnce(&mut Session, &mut Trash) -> T,
    ) -> T {
        let session = &mut self.sessions[stream];
        self.queued_bytes -= session.queued_bytes();
        let result = change(session, &mut self.trash);
        self.queued_bytes += session.queued_bytes();
        result
    }

    /// Notes that a stream has work.
    pub(super) fn touch(&mut self, stream: usize) {
        if !std::mem::replace(&mut self.sessions[stream].touched, true) {
            self.touched.push(SessionId(stream));
        }
    }

    /// The streams to wake.
    pub(crate) fn take_touched(&mut self) -> Vec<SessionId> {
        for id in &self.touched {
            if let Some(session) = self.sessions.get_mut(id.0) {
                session.touched = false;
            }
        }
        std::mem::take(&mut self.touched)
    }
}
