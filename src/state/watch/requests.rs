//! What a watch stream asks of the hub. A [`SessionId`] must be that of an open stream.

use super::History;
use super::allowance::Steps;
use super::hub::{Hub, SessionId};
use super::lag::BATCH_WATCHERS;
use super::output::WatchOutput;
use super::session::Session;
use super::watcher::WatcherSpec;
use crate::types::Raise;

/// What closing a stream does at once. Thousands may close in one round of the scheduler.
const CLOSE_STEPS: usize = 128;

const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

impl<H: History> Hub<H> {
    /// Opens a stream.
    pub fn open(&mut self) -> SessionId {
        SessionId(self.sessions.insert(Box::new(Session::new(BATCH_WATCHERS))))
    }

    /// Closes a stream. The upkeep removes the watchers of one that has many.
    pub fn close(&mut self, id: SessionId) {
        self.rechecks.remove(&id.0);
        self.awaiting_sweep.remove(&id.0);
        self.shedding.remove(&id.0);
        self.sessions[id.0].is_closed = true;
        if !self.dismantle(id.0, &mut Steps(knob!(CLOSE_STEPS, 1))) {
            sometimes!("the watchers of a closed stream are removed later");
            self.closing.push_back(id.0);
        }
    }

    /// Creates a watcher and queues the response (etcd:W1–W10).
    pub fn create(&mut self, id: SessionId, spec: WatcherSpec) {
        let revision = self.history.revision();
        let compacted = self.compacted_for(&spec);
        let session = &mut self.sessions[id.0];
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
        self.widen_hull(id.0, &spec.range);
        self.add_watcher(id.0, watch_id, spec, next);
    }

    /// Why [`Hub::create`] would refuse the watcher, or cancel it at once.
    pub(crate) fn objection(&self, id: SessionId, spec: &WatcherSpec) -> Option<&'static str> {
        refusal(&self.sessions[id.0], spec)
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

    /// Refuses a watcher for a reason outside of the hub, such as a missing permission (etcd:W12).
    pub fn refuse(&mut self, id: SessionId, reason: &'static str) {
        self.sessions[id.0].push(WatchOutput::Refused { revision: self.history.revision(), reason });
    }

    /// Cancels a watcher at the client's request (etcd:W13). Ignores an unknown id.
    pub fn cancel(&mut self, id: SessionId, watch_id: i64) {
        let Some(&number) = self.sessions[id.0].watchers.get(&watch_id) else { return };
        sometimes!("a client cancels a watch that lags", self.is_lagging(number));
        self.with_queue(id.0, |session, trash| session.forget(&[watch_id], trash));
        self.end_watcher(number, 0, "");
    }

    /// Whether the stream has neither messages to come nor lagging watchers. Then only a later call that
    /// reports the stream as touched, or a request of its client, gives it work.
    pub fn is_idle(&self, id: SessionId) -> bool {
        let session = &self.sessions[id.0];
        let has_progress = session.owes_progress || session.notifies_from.is_some();
        session.is_drained() && session.lagging() == 0 && !has_progress && self.sweep.is_none()
    }

    /// Moves queued messages of about `max_bytes` to `outputs`. As the client reads, its lagging watchers become due.
    pub fn take(&mut self, id: SessionId, max_bytes: usize, outputs: &mut Vec<WatchOutput>) {
        self.queue_progress(id.0);
        let (is_rechecking, session) = (self.is_rechecking(id), &mut self.sessions[id.0]);
        session.is_due_unchecked = is_rechecking;
        let end = if is_rechecking { session.permitted } else { u64::MAX };
        let mut taken = 0;
        while taken < max_bytes {
            if self.sessions[id.0].has_lost_hold() {
                // Its watchers read the history again, or learn that it is compacted.
                self.shed_queue(id.0);
            }
            let Some((output, size)) = self.with_queue(id.0, |session, _| session.pop(end)) else { break };
            taken += size;
            outputs.push(output);
        }
        self.make_due(id.0);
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
