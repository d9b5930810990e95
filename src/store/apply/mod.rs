//! Applies committed entries in log order, batch by batch, and publishes a view after each batch.
//!
//! An entry first needs room among the unsaved ones (`schedule/saves`) and memory (`memory`). A command that needs an
//! uncached value, changes about 8,192 keys or compares about 65,000 is prepared on another thread (`execute`,
//! `state/cost`), and later entries wait for it; during a large delete, a `preview` answers for them. Shorter entries
//! share one allowance, so apply yields after about 500 changes.

mod execute;
mod logged_value;
mod memory;
mod observe;
mod preview;

use std::sync::Arc;
use std::time::Duration;
use std::{io, vec};

pub(crate) use execute::Committed;
use execute::{Effects, Slow, Stage, TURN_STEPS};

use super::freer::drop_apart;
use super::schedule::{Apply, Batch, Event, LONG_WAIT, Schedule};
use super::{Replica, Store};
use crate::runtime::{Instant, Observation, Runtime, SlowLog, lock, timeout, yield_to_io};
use crate::state::View;
use crate::types::limits::COMPRESSION_LEVEL;
use crate::types::{LogPosition, Steps};

/// The part of the memory that unsaved values may take while saves are slow.
const MEMORY_PART: u64 = 64;

/// The one task that applies entries has this.
pub(crate) struct Applier<R: Runtime> {
    store: Arc<Store<R>>,
    /// Newest level of the replicated state that this member supports.
    newest_level: u32,
    slow_batches: SlowLog,
    /// What may be applied before other tasks run.
    turn: Steps,
}

impl<R: Runtime> Applier<R> {
    /// `slow_apply` is the time after which a batch is logged as slow.
    pub fn new(store: Arc<Store<R>>, newest_level: u32, slow_apply: Duration) -> Self {
        let slow_batches = SlowLog::new("applying log entries took too long", slow_apply);
        Applier { store, newest_level, slow_batches, turn: new_turn() }
    }

    /// Calls `published` with the number of entries in each batch. Errors: the member has stopped.
    pub async fn apply(
        &mut self,
        entries: Vec<Committed>,
        mut published: impl FnMut(usize),
    ) -> io::Result<()> {
        let mut entries = entries.into_iter();
        while let Some(first) = entries.next() {
            if self.turn.is_spent() {
                self.turn = new_turn();
                yield_to_io::<R>().await;
            }
            self.wait_for_save().await;
            let stage = self.store.wait_for_memory(&first).await?;
            let mut slow = self.apply_batch((first, stage), &mut entries, &mut published);
            while let Some((entry, command)) = slow {
                let prepared = Box::pin(self.store.prepare_apart(entry.position, *command)).await?;
                slow = self.apply_batch(
                    (entry, Stage::Prepared(Box::new(prepared))),
                    &mut entries,
                    &mut published,
                );
            }
        }
        Ok(())
    }

    async fn wait_for_save(&self) {
        let store = &self.store;
        loop {
            store.step(Event::Entries { is_memory_tight: store.values.cache().is_suspended() });
            if store.ask(Schedule::apply) == Apply::Ready {
                return;
            }
            sometimes!("entries wait for a checkpoint");
            if timeout::<R, _>(LONG_WAIT, store.apply_resumes.notified()).await.is_none() {
                let spare_bytes = R::memory().map_or(0, |memory| memory.total_bytes / MEMORY_PART);
                store.step(Event::SaveIsSlow { spare_bytes });
            }
        }
    }

    /// Applies `first`, which has its memory, and the entries after it that need not wait for anything, and publishes
    /// their view. Returns the next entry if it must be prepared on another thread.
    fn apply_batch(
        &mut self,
        first: (Committed, Stage),
        rest: &mut vec::IntoIter<Committed>,
        published: &mut impl FnMut(usize),
    ) -> Option<(Committed, Box<Slow>)> {
        let (store, begin, turn) = (&*self.store, R::now(), self.turn);
        let _publishing = lock(&store.publishing);
        let (mut effects, mut next, mut slow) = (Effects::new(rest.len() + 1), Some(first), None);
        let mut replica = store.lock();
        while let Some((entry, stage)) = next.take() {
            self.turn.spend(stage.steps());
            match execute::prepare::<R>(&mut replica, entry.position, stage) {
                Ok(command) => store.execute(&mut replica, entry, command, &mut effects),
                Err(command) => {
                    slow = Some((entry, command));
                    break;
                }
            }
            let following = rest.as_slice().first().filter(|_| !self.turn.is_spent());
            if let Some(stage) = following.and_then(|entry| store.admit(&replica.state, entry, &effects)) {
                next = rest.next().map(|entry| (entry, stage));
            }
        }
        let Some(last) = replica.applied.filter(|_| effects.count > 0) else { return slow };
        replica.state.disposal().advance(self.turn.used() - turn.used());
        let view = self.end_batch(&mut replica, (last, begin), &mut effects);
        drop(replica);
        let (changed, count, replaced) = (R::now(), effects.count, effects.replaced.take());
        self.publish(last, effects, view);
        published(count);
        replaced.into_iter().for_each(drop_apart::<R>);
        self.slow_batches.check("batch", begin, &[("change the state", changed), ("publish", R::now())]);
        slow
    }

    fn end_batch(
        &self,
        replica: &mut Replica,
        (last, now): (LogPosition, Instant),
        effects: &mut Effects,
    ) -> View {
        let (store, level) = (&self.store, replica.state.level());
        if level > self.newest_level {
            R::crash(&format!(
                "the cluster is at state machine version {level}, but this build supports {}; start a newer build",
                self.newest_level
            ));
        }
        assert!(
            self.newest_level >= COMPRESSION_LEVEL || !store.activity.is_compressed(),
            "a member of an earlier release finds no compressed table"
        );
        store.cluster.applied(replica.state.members(), last.index);
        let touched = replica.state.take_touched_leases();
        replica.changes.leases.extend(touched);
        let batch = Batch {
            last,
            entries: effects.count as u64,
            bytes: effects.bytes,
            has_compacted: effects.has_compacted,
            has_adopted_copy: effects.replaced.is_some(),
            is_memory_tight: store.values.cache().is_suspended(),
        };
        store.step_at(now, Event::Applied(batch));
        if let Some(sink) = &store.v2_sink {
            sink.publish(
                replica.state.v2(),
                replica.state.leases().clock(),
                Some(std::mem::take(&mut effects.v2)),
            );
        }
        replica.state.view()
    }

    fn publish(&self, last: LogPosition, effects: Effects, view: View) {
        let store = &self.store;
        R::observe(Observation::Committed(last));
        observe::batch::<R>(effects.observed, &view);
        assert!(!store.applied.includes(last.index), "a batch is published before its reads wake");
        store.sink.applied(effects.entries, view);
        store.milestones.send_if_modified(|known| std::mem::replace(&mut known.term, last.term) != last.term);
        store.applied.advance(last.index);
    }
}

fn new_turn() -> Steps {
    Steps::new(knob!(TURN_STEPS, 64))
}
