//! Publishes each applied batch to this member's watchers, readers and proposers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::auth::Logins;
use super::integrity::Integrity;
use super::journal::Journal;
use super::lease::Lessor;
use super::metrics::Metrics;
use super::published::Published;
use super::requests::{log_change, log_large_delete};
use super::space::Space;
use crate::backup::continuous::Backlog;
use crate::runtime::{Observation, Runtime};
use crate::state::{Applied, Growth, MANY_KEYS, State, View, v2};
use crate::store::{AppliedEntry, ApplySink};
use crate::types::{Digest, Envelope, RequestId};

/// The node's implementation of [`ApplySink`].
pub(super) struct NodeApplySink<R: Runtime> {
    pub published: Arc<Published>,
    pub lessor: Arc<Lessor>,
    pub logins: Arc<Logins<R>>,
    pub metrics: Arc<Metrics>,
    /// The member and the incarnation in the ids of this process's requests.
    pub proposer: (u64, u64),
    pub space: Arc<Space>,
    pub integrity: Arc<Integrity>,
    pub journal: Arc<Journal>,
    /// `None` without a continuous backup.
    pub backlog: Option<Arc<Backlog>>,
}

impl<R: Runtime> ApplySink for NodeApplySink<R> {
    fn take_memory(&self, state: &State, envelope: &Envelope, is_removing: bool) -> bool {
        self.space.memory.take(state, envelope, is_removing)
    }

    fn take_memory_for_v2(&self, state: &State, command: &v2::Command) -> bool {
        self.space.memory.take_for_v2(state, Growth::of_v2(command))
    }

    fn fits_snapshot(&self, held_bytes: u64, more_bytes: u64) -> bool {
        self.space.memory.fits_snapshot(held_bytes, more_bytes)
    }

    fn read_memory(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.space.read_memory::<R>())
    }

    fn executed(&self, state: &State, index: u64, envelope: &Envelope, applied: &Applied) {
        let RequestId { member, incarnation, .. } = envelope.request_id;
        self.metrics.applied.count(&envelope.command, applied, (member, incarnation) == self.proposer);
        if applied.response.is_ok() {
            self.journal.note::<R>(state, envelope, applied);
            log_change(state, index, envelope);
            log_large_delete(state, envelope, applied);
        }
    }

    fn took(&self, time: Duration) {
        self.metrics.requests.note_if_slow(time);
    }

    fn noted(&self, index: u64, digest: Digest) {
        self.integrity.note(index, digest);
    }

    fn previewed(&self, entry: AppliedEntry) {
        self.published.pending().complete(entry.request_id, entry.applied);
    }

    fn applied(&self, mut batch: Vec<AppliedEntry>, view: View) {
        assert!(
            batch.is_sorted_by(|left, right| left.position.index < right.position.index),
            "a batch has each entry once, in log order"
        );
        let mut events =
            batch.first_mut().map_or_else(Vec::new, |first| std::mem::take(&mut first.applied.events));
        events.reserve_exact(batch.iter().map(|entry| entry.applied.events.len()).sum());
        batch.iter_mut().for_each(|entry| events.extend(std::mem::take(&mut entry.applied.events)));
        if let Some((backlog, last)) = self.backlog.as_ref().zip(batch.last()) {
            backlog.applied::<R>(last.position.index, &view);
        }
        self.journal.published(&view, !events.is_empty());
        self.lessor.published(&view);
        batch.iter().for_each(|entry| self.logins.applied(entry));
        self.space.published(&view);
        let (revision, take_memory) = (view.revision(), |bytes| self.space.memory.take_for_events(bytes));
        self.published.advance(|hub| hub.publish(view, &events, &take_memory));
        R::observe(Observation::Published { revision });
        let is_large = events.len() >= MANY_KEYS;
        if is_large {
            R::spawn_blocking("free", move || drop(events)).detach();
        }
        let mut pending = self.published.pending();
        for entry in batch {
            assert!(entry.applied.events.is_empty(), "a write completes only after its events are published");
            if let Some(unclaimed) = pending.complete(entry.request_id, entry.applied).filter(|_| is_large) {
                R::spawn_blocking("free", move || drop(unclaimed)).detach();
            }
        }
    }

    fn skipped(&self, index: u64) {
        self.space.memory.old_views.replaced_all();
        self.published.pending().cover(index);
    }

    fn installed(&self, view: View) {
        self.space.published(&view);
        let revision = view.revision();
        self.published.advance(|hub| hub.reset_history(view));
        R::observe(Observation::Published { revision });
    }
}
