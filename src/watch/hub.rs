//! The hub: requests of watch streams, and the messages that they get.

use super::History;
use super::output::WatchOutput;
use super::session::Session;
use super::watcher::{Watcher, WatcherSpec};
use super::watcher_index::WatcherIndex;
use crate::types::{Gauges, KeyRange, Raise};

/// Identifies a stream while it is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub(super) usize);

/// A stream with lagging watchers gets a catch-up step after this many messages.
const MESSAGES_PER_CATCH_UP: usize = 256;

const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// All watch streams and watchers of one member.
#[derive(Debug)]
pub struct Hub<H> {
    /// The newest published state. Invariant: all matching events up to its revision were queued for each
    /// synced watcher.
    pub(super) history: H,
    /// By [`SessionId`]; `None` is free.
    pub(super) sessions: Vec<Option<Session>>,
    free_sessions: Vec<usize>,
    /// By the number that sessions and `index` use; `None` is free.
    pub(super) watchers: Vec<Option<Watcher>>,
    free_watchers: Vec<usize>,
    /// Invariant: has exactly the numbers of all watchers.
    pub(super) index: WatcherIndex,
    /// Invariant: the sum of [`Session::queued_bytes`].
    pub(super) queued_bytes: usize,
}

impl<H: History> Hub<H> {
    /// A hub without streams.
    pub fn new(history: H) -> Self {
        Hub {
            history,
            sessions: Vec::new(),
            free_sessions: Vec::new(),
            watchers: Vec::new(),
            free_watchers: Vec::new(),
            index: WatcherIndex::default(),
            queued_bytes: 0,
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
        let session = self.sessions.get(id.0).into_iter().flatten();
        let mut watchers =
            session.flat_map(|it| it.watchers.range(first..)).flat_map(|(_, number)| &self.watchers[*number]);
        let keys = watchers.by_ref().take(count).map(|watcher| watcher.spec.range.key.clone()).collect();
        (keys, watchers.next().map(|watcher| watcher.watch_id))
    }

    /// Number of open streams and of watchers.
    pub fn counts(&self) -> (usize, usize) {
        let streams = self.sessions.len() - self.free_sessions.len();
        (streams, self.watchers.len() - self.free_watchers.len())
    }

    /// Adds the gauges of the hub.
    pub fn gauges(&self, gauges: &mut Gauges) {
        let (streams, watchers) = self.counts();
        let sessions = || self.sessions.iter().flatten();
        gauges.add("watch.streams", streams);
        gauges.add("watch.watchers", watchers);
        self.index.gauges(gauges);
        gauges.add("watch.lagging_watchers", sessions().map(|session| session.lagging.len()).sum());
        gauges.add("watch.queued_messages", sessions().map(Session::queued_messages).sum());
        gauges.add("watch.queued_bytes", self.queued_bytes);
    }

    /// Opens a stream.
    pub fn open(&mut self) -> SessionId {
        let index = self.free_sessions.pop().unwrap_or(self.sessions.len());
        if index == self.sessions.len() {
            self.sessions.push(None);
        }
        let replaced = self.sessions[index].replace(Session::default());
        assert!(replaced.is_none(), "a free id has no stream");
        SessionId(index)
    }

    /// Closes a stream and removes its watchers.
    pub fn close(&mut self, id: SessionId) {
        if let Some(session) = self.sessions[id.0].take() {
            self.queued_bytes -= session.queued_bytes();
            for watcher in session.watchers.into_values() {
                self.remove_watcher(watcher);
            }
            self.free_sessions.push(id.0);
            assert!(self.counts().0 > 0 || self.queued_bytes == 0, "nothing is queued without a stream");
        }
    }

    /// Creates a watcher and queues the response (etcd:W1–W10).
    pub fn create(&mut self, id: SessionId, spec: WatcherSpec) {
        let revision = self.history.revision();
        let compacted = self.compacted_for(&spec);
        let Some(session) = self.sessions[id.0].as_mut() else { return };
        if let Some(reason) = refusal(session, &spec) {
            session.push(WatchOutput::Refused { revision, reason });
            return;
        }
        let watch_id = if spec.watch_id == 0 { session.free_id() } else { spec.watch_id };
        session.push(WatchOutput::Created { watch_id, revision });
        if let Some(compact_revision) = compacted {
            session.push(WatchOutput::Canceled { watch_id, revision, compact_revision, reason: "" });
            return;
        }
        let next = if spec.start_revision == 0 { revision + 1 } else { spec.start_revision };
        mutant!(WatchStartOffByOne => let next = next + i64::from(spec.start_revision > 0));
        self.add_watcher(Watcher {
            session: id.0,
            watch_id,
            spec,
            next,
            lagging: next <= revision,
            active: false,
        });
    }

    /// Why [`Hub::create`] would refuse the watcher, or cancel it at once.
    pub(crate) fn objection(&self, id: SessionId, spec: &WatcherSpec) -> Option<&'static str> {
        refusal(self.sessions[id.0].as_ref()?, spec)
            .or(self.compacted_for(spec).map(|_| crate::types::Error::Compacted.text()))
    }

    /// The compact revision to report, if the watcher begins at a revision that is gone or will never come.
    fn compacted_for(&self, spec: &WatcherSpec) -> Option<i64> {
        let (revision, compact_revision) = (self.history.revision(), self.history.compact_revision());
        if Raise::is_foreign(spec.start_revision, revision) {
            return Some(revision);
        }
        (1..compact_revision).contains(&spec.start_revision).then_some(compact_revision)
    }

    fn add_watcher(&mut self, watcher: Watcher) {
        let number = self.free_watchers.pop().unwrap_or(self.watchers.len());
        if number == self.watchers.len() {
            self.watchers.push(None);
        }
        let session = self.sessions[watcher.session].as_mut().expect("a watcher's stream is open");
        let replaced = session.watchers.insert(watcher.watch_id, number);
        assert!(replaced.is_none(), "watch ids are unique within a stream");
        assert!(self.watchers[number].is_none(), "a free number has no watcher");
        if watcher.lagging {
            session.lagging.push_back(number);
        }
        self.index.insert(&watcher.spec.range, number);
        self.watchers[number] = Some(watcher);
    }

    pub(super) fn remove_watcher(&mut self, number: usize) {
        if let Some(watcher) = self.watchers[number].take() {
            self.index.remove(&watcher.spec.range, number);
            self.free_watchers.push(number);
        }
    }

    /// Refuses a watcher for a reason outside of the hub, such as a missing permission (etcd:W12).
    pub fn refuse(&mut self, id: SessionId, reason: &'static str) {
        let revision = self.history.revision();
        if let Some(session) = self.sessions[id.0].as_mut() {
            session.push(WatchOutput::Refused { revision, reason });
        }
    }

    /// Cancels a watcher at the client's request (etcd:W13). Ignores an unknown id.
    pub fn cancel(&mut self, id: SessionId, watch_id: i64) {
        self.end_watcher(id, watch_id, "");
    }

    /// Cancels the watchers of a stream whose range `objection` has a reason against, and drops their queued events.
    pub(crate) fn revoke(
        &mut self,
        id: SessionId,
        objection: impl Fn(&H, &KeyRange) -> Option<&'static str>,
    ) {
        let numbers = self.sessions[id.0].iter().flat_map(|session| session.watchers.values());
        let revoked: Vec<(i64, &'static str)> = numbers
            .flat_map(|number| &self.watchers[*number])
            .filter_map(|watcher| Some((watcher.watch_id, objection(&self.history, &watcher.spec.range)?)))
            .collect();
        for (watch_id, reason) in revoked {
            sometimes!("a watcher loses its permission");
            self.end_watcher(id, watch_id, reason);
        }
    }

    fn end_watcher(&mut self, id: SessionId, watch_id: i64, reason: &'static str) {
        let revision = self.history.revision();
        let Some(session) = self.sessions[id.0].as_mut() else { return };
        let Some(number) = session.watchers.remove(&watch_id) else { return };
        sometimes!("a client cancels a watch that lags", session.lagging.contains(&number));
        session.lagging.retain(|lagging| *lagging != number);
        let before = session.queued_bytes();
        session.forget(watch_id);
        self.queued_bytes -= before - session.queued_bytes();
        session.push(WatchOutput::Canceled { watch_id, revision, compact_revision: 0, reason });
        mutant!(CancelledWatchStays => return super::mutants::silence(self, number));
        self.remove_watcher(number);
    }

    /// Queues one progress notification for the whole stream, if it has watchers and all of them are
    /// current (etcd:W19). All events that it covers are before it in the queue (etcd:W20).
    pub fn request_progress(&mut self, id: SessionId) {
        let revision = self.history.revision();
        let Some(session) = self.sessions[id.0].as_mut() else { return };
        mutant!(IdleProgressIgnored => {
            let is_active = |number: &usize| self.watchers[*number].as_ref().is_some_and(|watcher| watcher.active);
            if !session.watchers.values().any(is_active) {
                return;
            }
        });
        let all_current = session.watchers.values().all(|number| {
            let watcher = self.watchers[*number].as_ref().expect("a session's watcher exists");
            mutant!(ProgressAheadOfEvents => return watcher.spec.start_revision <= revision);
            watcher.is_current(revision)
        });
        if all_current && !session.watchers.is_empty() {
            session.push(WatchOutput::Progress { watch_id: -1, revision });
            if buggify!("queues given back after progress") {
                self.shed_queues();
            }
        }
    }

    /// Queues a progress notification for each watcher of the stream that requested them, is current and
    /// got no event since the last call (etcd:W18).
    pub fn notify_progress(&mut self, id: SessionId) {
        let revision = self.history.revision();
        let Some(session) = self.sessions[id.0].as_mut() else { return };
        let numbers: Vec<usize> = session.watchers.values().copied().collect();
        for number in numbers {
            let watcher = self.watchers[number].as_mut().expect("a session's watcher exists");
            let was_active = std::mem::take(&mut watcher.active);
            if watcher.spec.progress_notify && !was_active && watcher.is_current(revision) {
                session.push(WatchOutput::Progress { watch_id: watcher.watch_id, revision });
            }
        }
    }

    /// Whether the stream has neither queued messages nor lagging watchers. Then only a later call that
    /// reports the stream as touched, or a request of its client, gives it work.
    pub fn is_idle(&self, id: SessionId) -> bool {
        self.sessions[id.0].as_ref().is_none_or(|session| session.is_drained() && session.lagging.is_empty())
    }

    /// Moves queued messages of about `max_bytes` to `outputs`. Stops earlier if the queue is empty or a
    /// catch-up step is due.
    pub fn take(&mut self, id: SessionId, max_bytes: usize, outputs: &mut Vec<WatchOutput>) {
        let Some(session) = self.sessions[id.0].as_mut() else { return };
        let mut taken = 0;
        while taken < max_bytes {
            let is_step_due = !session.lagging.is_empty() && session.taken >= knob!(MESSAGES_PER_CATCH_UP, 1);
            if is_step_due && session.has_capacity() {
                return;
            }
            if session.has_lost_hold() {
                // Its watchers read the history again, or learn that it is compacted.
                return self.shed_queue(id.0);
            }
            let Some((output, bytes)) = session.pop() else { return };
            self.queued_bytes -= bytes;
            taken += output.bytes();
            outputs.push(output);
        }
    }
}

/// The reason to refuse a watcher, in etcd's order.
fn refusal(session: &Session, spec: &WatcherSpec) -> Option<&'static str> {
    if spec.start_revision < 0 {
        Some(COMPACTED)
    } else if spec.range.is_empty() {
        Some(EMPTY_RANGE)
    } else if spec.watch_id != 0 && session.watchers.contains_key(&spec.watch_id) {
        Some(DUPLICATE_ID)
    } else {
        None
    }
}
