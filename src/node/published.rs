//! The state that this member's watchers, readers and proposers share.
//!
//! Invariant: a client's write of keys completes only after its events and the view with its result are published. So a
//! client that has the response to a write also sees the write in reads and watches on this member. The exception is a
//! write that a preview or the leader answers: it raises the shown revision instead, for which reads and new watches wait.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::pending::PendingProposals;
use crate::runtime::channel::Notify;
use crate::runtime::lock;
use crate::runtime::sync::atomic::{AtomicBool, Ordering};
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::state::View;
use crate::state::watch::{History, Hub, SessionId, SharedHub};
use crate::types::{Event, Gauges, Hold, KeyRange, KeyValue, Revision};

impl History for View {
    fn revision(&self) -> i64 {
        View::revision(self)
    }
    fn compact_revision(&self) -> i64 {
        View::compact_revision(self)
    }
    fn changes(&self, from: Revision) -> impl Iterator<Item = &KeyValue> + Send {
        self.physical_records_from(from)
    }
    fn versions(&self, range: &KeyRange, from: i64) -> impl Iterator<Item = &KeyValue> + Send {
        self.range_versions(range, from)
    }
    fn event(&self, kv: &KeyValue) -> Event {
        View::event(self, kv)
    }
    fn hold(&self) -> Hold {
        View::hold(self).clone()
    }
}

/// The newest state that this member has published.
pub struct Published {
    /// Owns the newest view, so that view and events change together.
    hub: Mutex<Hub<View>>,
    /// Wakes the watch stream when it has output, or when the member stops.
    notifiers: Mutex<BTreeMap<SessionId, Arc<Notify>>>,
    pending: Mutex<PendingProposals>,
    have_watches_ended: AtomicBool,
    /// Wakes the hub's upkeep when it has work, or when the member stops.
    pub upkeep: Notify,
    /// The same for the catch-up.
    pub catch_up: Notify,
    /// Notified when users or roles change, because any watcher may have lost its permission, or when the member stops.
    pub users_changed: Notify,
}

/// Wakes the streams and tasks that a change gives work.
impl SharedHub<View> for Published {
    fn change<T>(&self, change: impl FnOnce(&mut Hub<View>) -> T) -> T {
        let mut hub = self.hub();
        let result = change(&mut hub);
        let (touched, needs_upkeep, needs_catch_up) =
            (hub.take_touched(), hub.needs_upkeep(), hub.needs_catch_up());
        drop(hub);
        self.notify(&touched);
        if needs_upkeep {
            self.upkeep.notify_one();
        }
        if needs_catch_up {
            self.catch_up.notify_one();
        }
        result
    }
}

impl Published {
    pub fn new(view: View, pending: PendingProposals) -> Self {
        Published {
            hub: Mutex::new(Hub::new(view)),
            notifiers: Mutex::new(BTreeMap::new()),
            pending: Mutex::new(pending),
            have_watches_ended: AtomicBool::new(false),
            upkeep: Notify::new(),
            catch_up: Notify::new(),
            users_changed: Notify::new(),
        }
    }

    /// For changes that give streams or tasks work, use [`SharedHub::change`].
    pub fn hub(&self) -> MutexGuard<'_, Hub<View>> {
        lock(&self.hub)
    }

    pub fn pending(&self) -> MutexGuard<'_, PendingProposals> {
        lock(&self.pending)
    }

    /// The newest view.
    pub fn view(&self) -> View {
        self.hub().history().clone()
    }

    /// Opens a watch stream. The returned notifier wakes it when it has output, or when the member stops.
    pub fn open_session(&self) -> (SessionId, Arc<Notify>) {
        let id = self.hub().open();
        let notifier = Arc::new(Notify::new());
        lock(&self.notifiers).insert(id, notifier.clone());
        (id, notifier)
    }

    pub fn close_session(&self, id: SessionId) {
        lock(&self.notifiers).remove(&id);
        self.change(|hub| hub.close(id));
    }

    /// Adds the gauges of proposals and watches.
    pub fn gauges(&self, gauges: &mut Gauges) {
        self.pending().gauges(gauges);
        gauges.add("node.watch_notifiers", lock(&self.notifiers).len());
        self.hub().gauges(gauges);
    }

    /// Ends all proposals and watch streams.
    pub fn stop(&self) {
        self.pending().close();
        self.end_watches();
    }

    /// Ends present and future watch streams.
    pub fn end_watches(&self) {
        self.have_watches_ended.store(true, Ordering::Release);
        self.upkeep.notify_one();
        self.catch_up.notify_one();
        self.users_changed.notify_one();
        self.notify_after(None, usize::MAX);
    }

    /// Changes the hub's history by `publish`, which returns the streams to wake.
    pub fn advance(&self, publish: impl FnOnce(&mut Hub<View>) -> Vec<SessionId>) {
        let (touched, has_other_users) = self.change(|hub| {
            let version = hub.history().auth().version();
            (publish(hub), hub.history().auth().version() != version)
        });
        self.notify(&touched);
        if has_other_users {
            self.users_changed.notify_one();
        }
    }

    /// Wakes the first `count` streams, or those after `last`. Returns the last one, if there are more.
    pub fn notify_after(&self, last: Option<SessionId>, count: usize) -> Option<SessionId> {
        let (notifiers, mut woken) = (lock(&self.notifiers), None);
        let mut streams = notifiers.range((last.map_or(Unbounded, Excluded), Unbounded));
        for (id, notifier) in streams.by_ref().take(count) {
            notifier.notify_one();
            woken = Some(*id);
        }
        streams.next().and(woken)
    }

    /// Whether [`Published::stop`] was called.
    pub fn is_stopped(&self) -> bool {
        self.pending().is_closed()
    }

    pub fn have_watches_ended(&self) -> bool {
        self.have_watches_ended.load(Ordering::Acquire)
    }

    /// Wakes watch streams.
    pub fn notify(&self, sessions: &[SessionId]) {
        if sessions.is_empty() {
            return;
        }
        let notifiers = lock(&self.notifiers);
        for id in sessions {
            if let Some(notifier) = notifiers.get(id) {
                notifier.notify_one();
            }
        }
    }
}
