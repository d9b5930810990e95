//! The life of a watcher: it moves between the lists of [`Place`].

use super::History;
use super::hub::Hub;
use super::output::WatchOutput;
use super::watcher::{Place, Watcher, WatcherSpec};

/// Watchers that share one search of the history.
pub(super) const BATCH_WATCHERS: usize = 1024;
/// The parked watchers of a stream whose queue never empties become due after this many messages.
const MESSAGES_PER_CATCH_UP: usize = 256;

impl<H: History> Hub<H> {
    pub(super) fn is_lagging(&self, number: usize) -> bool {
        self.watchers[number].place != Place::Synced
    }

    pub(super) fn add_watcher(&mut self, stream: usize, watch_id: i64, spec: WatcherSpec, next: i64) {
        let (revision, start, is_notified) =
            (self.history.revision(), spec.start_revision, spec.progress_notify);
        let place = if next <= revision { Place::Parked } else { Place::Synced };
        self.last_ticket += 1;
        let watcher =
            Watcher { session: stream, watch_id, spec, next, place, ticket: self.last_ticket, active: false };
        let (number, session) = (self.watchers.insert(Box::new(watcher)), &mut self.sessions[stream]);
        assert!(session.watchers.insert(watch_id, number).is_none(), "watch ids are unique within a stream");
        session.notified.extend(is_notified.then_some((watch_id, number)));
        session.future_starts.extend((start > revision).then_some((start, number)));
        if let Some(user) = session.user {
            *self.watchers_by_user.entry(user).or_default() += 1;
        }
        self.list(number, place);
    }

    pub(super) fn remove_watcher(&mut self, number: usize) {
        self.unlist(number);
        let watcher = self.watchers.remove(number);
        let session = &mut self.sessions[watcher.session];
        session.watchers.remove(&watcher.watch_id);
        session.notified.remove(&watcher.watch_id);
        session.future_starts.remove(&(watcher.spec.start_revision, number));
        if let Some(user) = session.user {
            match self.watchers_of(user) - 1 {
                0 => self.watchers_by_user.remove(&user),
                left => self.watchers_by_user.insert(user, left),
            };
        }
    }

    /// Removes a watcher and tells its client.
    pub(super) fn end_watcher(&mut self, number: usize, compact_revision: i64, reason: &'static str) {
        let (&Watcher { session, watch_id, .. }, revision) =
            (&*self.watchers[number], self.history.revision());
        self.sessions[session].push(WatchOutput::Canceled { watch_id, revision, compact_revision, reason });
        self.touch(session);
        self.remove_watcher(number);
    }

    /// Makes a watcher lag from revision `next` on, behind the other parked watchers of its stream.
    pub(super) fn park(&mut self, number: usize, next: i64) {
        self.advance(number, next, Place::Parked);
        self.touch(self.watchers[number].session);
    }

    /// Sets the next revision and the place of a watcher.
    pub(super) fn advance(&mut self, number: usize, next: i64, place: Place) {
        self.unlist(number);
        self.last_ticket += 1;
        let watcher = &mut self.watchers[number];
        (watcher.next, watcher.ticket) = (next, self.last_ticket);
        self.list(number, place);
    }

    /// Moves a watcher that keeps its ticket.
    pub(super) fn relist(&mut self, number: usize, place: Place) {
        self.unlist(number);
        self.list(number, place);
    }

    /// Lets parked watchers catch up if their client reads. Those of a stalled stream thus cost nothing.
    pub(super) fn make_due(&mut self, stream: usize) {
        let session = &mut self.sessions[stream];
        let has_read = session.is_drained() || session.taken >= knob!(MESSAGES_PER_CATCH_UP, 1);
        if session.parked.is_empty() || !has_read || !session.has_capacity() {
            return;
        }
        session.taken = 0;
        for _ in session.due..session.window {
            let Some(&number) = self.sessions[stream].parked.values().next() else { return };
            self.relist(number, Place::Due(self.pass + 1));
        }
    }

    fn list(&mut self, number: usize, place: Place) {
        let watcher = &mut self.watchers[number];
        let session = &mut self.sessions[watcher.session];
        watcher.place = place;
        match place {
            Place::Synced => self.index.insert(&watcher.spec.range, number),
            Place::Parked => {
                assert!(session.parked.insert(watcher.ticket, number).is_none(), "tickets are unique")
            }
            Place::Due(pass) => {
                assert!(self.due.insert((pass, watcher.next, number)), "a watcher is due once");
                session.due += 1;
            }
        }
    }

    fn unlist(&mut self, number: usize) {
        let watcher = &self.watchers[number];
        let stream = watcher.session;
        let session = &mut self.sessions[stream];
        match watcher.place {
            Place::Synced => self.index.remove(&watcher.spec.range, number),
            Place::Parked => assert_eq!(session.parked.remove(&watcher.ticket), Some(number), "it is parked"),
            Place::Due(pass) => {
                assert!(self.due.remove(&(pass, watcher.next, number)), "it is due");
                session.due -= 1;
                if !session.parked.is_empty() {
                    self.touch(stream);
                }
            }
        }
    }
}
