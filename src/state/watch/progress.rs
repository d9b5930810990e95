//! Progress notifications. They wait while a sweep or a check of permissions leaves open what a watcher has been given.

use super::History;
use super::hub::{Hub, SessionId};
use super::output::WatchOutput;
use super::watcher::Place;

/// Watchers that one call considers for periodic notifications.
const NOTIFIED_WATCHERS: usize = 1024;

impl<H: History> Hub<H> {
    /// Queues one progress notification for the whole stream, if it has watchers and all of them are
    /// current (etcd:W19). All events that it covers are before it in the queue (etcd:W20).
    pub fn request_progress(&mut self, id: SessionId) {
        self.sessions[id.0].owes_progress = true;
        self.queue_progress(id.0);
    }

    /// Queues a progress notification for each watcher of the stream that requested them, is current and
    /// got no event since the last call (etcd:W18). Those of many watchers follow as the client reads.
    pub fn notify_progress(&mut self, id: SessionId) {
        self.sessions[id.0].notifies_from.get_or_insert(i64::MIN);
        self.queue_progress(id.0);
    }

    /// Whether [`Hub::take`] would go on with periodic notifications.
    pub(crate) fn is_notifying(&self, id: SessionId) -> bool {
        self.sessions[id.0].notifies_from.is_some() && self.sweep.is_none() && !self.is_rechecking(id)
    }

    /// Queues the notifications that are due.
    pub(super) fn queue_progress(&mut self, stream: usize) {
        let session = &self.sessions[stream];
        if !session.owes_progress && session.notifies_from.is_none() || self.is_rechecking(SessionId(stream))
        {
            return;
        }
        if self.sweep.is_some() {
            self.awaiting_sweep.insert(stream);
            return;
        }
        self.notify_watchers(stream);
        let (revision, session) = (self.history.revision(), &mut self.sessions[stream]);
        let is_current = (session.lagging() == 0)
            && session.future_starts.last().is_none_or(|(start, _)| *start <= revision);
        if std::mem::take(&mut session.owes_progress) && is_current && !session.watchers.is_empty() {
            session.push(WatchOutput::Progress { watch_id: -1, revision });
            if buggify!("queues given back after progress") {
                self.shed_queues();
            }
        }
    }

    fn notify_watchers(&mut self, stream: usize) {
        let (revision, session) = (self.history.revision(), &mut self.sessions[stream]);
        // Notifications must leave room for events.
        let has_room = session.queued_messages() < NOTIFIED_WATCHERS;
        let Some(from) = session.notifies_from.filter(|_| has_room) else { return };
        let mut rest = session.notified.range(from..).map(|(watch_id, number)| (*watch_id, *number));
        let batch: Vec<_> = rest.by_ref().take(knob!(NOTIFIED_WATCHERS, 1)).collect();
        session.notifies_from = rest.next().map(|(watch_id, _)| watch_id);
        for (watch_id, number) in batch {
            let watcher = &mut self.watchers[number];
            let is_current = watcher.place == Place::Synced && watcher.spec.start_revision <= revision;
            if !std::mem::take(&mut watcher.active) && is_current {
                session.push(WatchOutput::Progress { watch_id, revision });
            }
        }
    }
}
