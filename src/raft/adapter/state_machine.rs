//! openraft's state machine: applies committed entries to the replica, batch by batch in log order.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{io, vec};

use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};

use super::execute::{self, Slow, Stage, TURN_STEPS};
use super::log_store::LogStore;
use super::network::entry_bytes;
use super::replica::{Milestones, Replica, ReplicaState};
use super::snapshot::{Snapshot, SnapshotBuilder, SnapshotData};
use super::type_config::{
    self, Entry, EntryPayload, LogId, NoResponse, SnapshotMeta, StoredMembership, TypeConfig,
};
use crate::raft::peer::Roster;
use crate::runtime::{Observation, Runtime, SlowLog, lock, yield_to_io};
use crate::state::{State, View};
use crate::store::AppliedEntry;
use crate::store::checkpoint::Changes;
use crate::store::codec::log::fingerprint;
use crate::types::{Hold, LogPosition, RequestId, Steps};

/// Entries applied before a view is published.
const BATCH: usize = 1024;
/// Size of the entries after which a batch ends early. They stay in memory until they are applied.
const BATCH_BYTES: usize = 1024 * 1024;

/// Time between attempts to store a received snapshot while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);

/// openraft's handle of the replica.
pub struct StateMachine<R: Runtime> {
    replica: Arc<Replica<R>>,
    roster: Arc<Roster<R>>,
    log: LogStore<R>,
    /// Newest level of the replicated state that this member supports.
    newest_level: u32,
    slow_batches: SlowLog,
    /// What may be applied before other tasks run.
    turn: Steps,
}

/// An applied entry as the simulator's checks see it: position, hash, request and revision.
type ObservedEntry = (LogPosition, u64, Option<RequestId>, i64);

/// An entry that is applied next and has its memory.
type Next<R, Command> = (EntryResponder<TypeConfig<R>>, Command);

impl<R: Runtime> StateMachine<R> {
    /// `slow_apply` is the time after which a batch is logged as slow.
    pub fn new(
        replica: Arc<Replica<R>>,
        roster: Arc<Roster<R>>,
        log: LogStore<R>,
        newest_level: u32,
        slow_apply: Duration,
    ) -> Self {
        let slow_batches = SlowLog::new("applying log entries took too long", slow_apply);
        StateMachine { replica, roster, log, newest_level, slow_batches, turn: new_turn() }
    }

    /// Applies the committed entries of the log before openraft starts, which would read 64 at a time, of any size.
    /// openraft continues where this ends, and reports what is wrong with the log.
    pub async fn replayed(mut self) -> Self {
        let wal = &self.log.wal;
        let next = self.replica.lock().applied.map_or(0, |at| at.index + 1);
        if let Some(committed) = wal.committed().filter(|at| wal.position(at.index) == Some(*at))
            && next <= committed.index
            && wal.purged().is_none_or(|purged| purged.index < next)
        {
            let entries = self.log.clone().stream(next, committed.index + 1);
            let _ = self.apply(pin!(entries.map_ok(|entry| (entry, None)))).await;
        }
        self
    }

    /// Applies entries as memory allows. Errors: the member has stopped.
    async fn apply_all(&mut self, entries: Vec<EntryResponder<TypeConfig<R>>>) -> io::Result<()> {
        let mut entries = entries.into_iter();
        while let Some((first, _)) = entries.as_mut_slice().first_mut() {
            if self.turn.is_spent() {
                self.turn = new_turn();
                yield_to_io::<R>().await;
            }
            self.replica.wait_for_save().await;
            let stage = self.replica.wait_for_memory(first).await?;
            let mut slow = self.apply_batch(entries.next().map(|entry| (entry, stage)), &mut entries);
            while let Some((entry, command)) = slow {
                let position = type_config::position(&entry.0.log_id);
                let prepared =
                    Box::pin(self.replica.prepare_apart(&self.log.wal, position, *command)).await?;
                slow = self.apply_batch(Some((entry, Stage::Prepared(Box::new(prepared)))), &mut entries);
            }
        }
        Ok(())
    }

    /// Applies `next` and the entries after it that need not wait for memory or another turn, publishes their view, and
    /// responds to openraft. Returns the next entry if it must be prepared on another thread.
    fn apply_batch(
        &mut self,
        mut next: Option<Next<R, Stage>>,
        rest: &mut vec::IntoIter<EntryResponder<TypeConfig<R>>>,
    ) -> Option<Next<R, Box<Slow>>> {
        let begin = R::now();
        let _publishing = self.replica.publishing();
        let mut applied_entries = Vec::with_capacity(rest.len() + 1);
        let mut responders = Vec::with_capacity(rest.len() + 1);
        let (mut observed, mut slow, mut replaced) = (Vec::new(), None, None);
        let mut replica = self.replica.lock();
        let (compact_revision, before, turn) = (replica.state.compact_revision(), replica.applied, self.turn);
        while let Some(((entry, responder), stage)) = next.take() {
            self.turn.spend(stage.steps());
            let command = match execute::prepare::<R>(&mut replica, &entry, stage) {
                Ok(command) => command,
                Err(command) => {
                    slow = Some(((entry, responder), command));
                    break;
                }
            };
            responders.extend(responder);
            let hash = if R::observing() { hash_of(&entry) } else { 0 };
            let (position, applied) =
                execute::apply(&mut replica, (entry, command), &self.replica, &mut replaced);
            if R::observing() {
                let request_id = applied.as_ref().map(|entry| entry.request_id);
                observed.push((position, hash, request_id, replica.state.revision()));
            }
            applied_entries.extend(applied);
            replica.is_removing |= replica.state.compact_revision() != compact_revision;
            let goes_on = !self.turn.is_spent() && !self.replica.has_too_much_unsaved(&replica);
            let following = rest.as_slice().first().filter(|_| goes_on);
            if let Some(stage) = following.and_then(|(entry, _)| self.replica.admit(&replica, entry)) {
                next = rest.next().map(|entry| (entry, stage));
            }
        }
        let Some(last) = replica.applied.filter(|_| replica.applied != before) else { return slow };
        replica.state.disposal().advance(self.turn.used() - turn.used());
        let view = self.end_batch(&mut replica);
        drop(replica);
        let changed = R::now();
        self.publish(last, observed, applied_entries, view);
        responders.into_iter().for_each(|responder| responder.send(NoResponse));
        replaced.into_iter().for_each(drop_apart::<R>);
        if self.slow_batches.check("batch", begin, &[("change the state", changed), ("publish", R::now())]) {
            self.replica.slow_batches.increment();
        }
        slow
    }

    fn end_batch(&self, replica: &mut ReplicaState) -> View {
        let level = replica.state.level();
        if level > self.newest_level {
            R::crash(&format!(
                "the cluster is at state machine version {level}, but this build supports {}; start a newer build",
                self.newest_level
            ));
        }
        self.roster.applied(replica.state.members(), replica.applied.map(|at| at.index));
        let touched = replica.state.take_touched_leases();
        replica.changes.leases.extend(touched);
        self.replica.notify_tasks(replica);
        if let Some(sink) = &self.replica.v2_sink {
            let batch = std::mem::take(&mut replica.v2_batch);
            sink.publish(replica.state.v2(), replica.state.leases().clock(), Some(batch));
        }
        replica.state.view()
    }

    fn publish(
        &self,
        last: LogPosition,
        observed: Vec<ObservedEntry>,
        entries: Vec<AppliedEntry>,
        view: View,
    ) {
        R::observe(Observation::Committed(last));
        observe_applied::<R>(observed, &view);
        assert!(!self.replica.applied.includes(last.index), "a batch is published before its reads wake");
        self.replica.sink.applied(entries, view);
        self.replica
            .milestones
            .send_if_modified(|known| std::mem::replace(&mut known.term, last.term) != last.term);
        self.replica.applied.advance(last.index);
    }

    /// Publishes the state of a snapshot that the checkpoint has stored.
    fn replace_state(&self, mut state: State, position: LogPosition, membership: &StoredMembership) {
        let _publishing = self.replica.publishing();
        state.set_hold(self.replica.activity.garbage.holds.begin_epoch());
        *state.disposal() = self.replica.lock().state.disposal().clone();
        state.disposal().advance(Steps::LONG);
        let (view, digest) = (state.view(), state.digest());
        let mut replaced = {
            let mut replica = self.replica.lock();
            sometimes!("a snapshot is installed while compacted records are removed", replica.is_removing);
            sometimes!("a snapshot replaces a state with leases", !replica.state.leases().is_empty());
            self.roster.applied(state.members(), Some(position.index));
            replica.unreported = None;
            replica.applied = Some(position);
            replica.membership = membership.clone();
            replica.changes = Changes::default();
            (replica.entries_since_checkpoint, replica.bytes_since_checkpoint) = (0, 0);
            replica.is_removing = false;
            std::mem::replace(&mut replica.state, state)
        };
        replaced.set_hold(Hold::default());
        R::observe(Observation::SnapshotInstalled { position, digest });
        assert!(
            !self.replica.applied.includes(position.index),
            "a snapshot is published before its reads wake"
        );
        self.replica.publish_snapshot(view);
        self.replica.sink.skipped(position.index);
        self.replica.milestones.send_if_modified(|last| {
            *last = Milestones { term: position.term, snapshot: Some(position) };
            true
        });
        self.replica.applied.advance(position.index);
        drop_apart::<R>(replaced);
    }
}

fn new_turn() -> Steps {
    Steps::new(knob!(TURN_STEPS, 64))
}

/// Freeing a large state takes long.
fn drop_apart<R: Runtime>(state: State) {
    R::spawn_blocking("free", move || drop(state)).detach();
}

fn hash_of(entry: &Entry) -> u64 {
    fingerprint(&type_config::log_entry(entry.clone())).hash
}

/// Reports a batch to the simulator's checks, with the state's digest after the last entry.
fn observe_applied<R: Runtime>(observed: Vec<ObservedEntry>, view: &View) {
    if !R::observing() {
        return;
    }
    let last = observed.len().saturating_sub(1);
    for (at, (position, hash, request_id, revision)) in observed.into_iter().enumerate() {
        let digest = (at == last).then(|| view.digest());
        R::observe(Observation::Applied { position, hash, request_id, revision, digest });
    }
}

impl<R: Runtime> RaftStateMachine<TypeConfig<R>> for StateMachine<R> {
    type SnapshotData = Box<SnapshotData>;
    type SnapshotBuilder = SnapshotBuilder<R>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let replica = self.replica.lock();
        Ok((replica.applied.map(type_config::log_id), replica.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig<R>>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        let mut stored = None;
        if (0..2).all(|_| buggify!("slow apply")) {
            R::sleep(Duration::from_millis(60)).await;
        }
        while let Some(entry) = entries.next().await {
            let mut entry = entry?;
            if let Entry { log_id, payload: EntryPayload::Unread } = entry.0 {
                let end = entries.size_hint().1.map_or(u64::MAX, |rest| log_id.index + 1 + rest as u64);
                let stored =
                    stored.get_or_insert_with(|| Box::pin(self.log.clone().stream(log_id.index, end)));
                entry.0 = stored.next().await.expect("the log keeps an entry until it is applied")?;
                assert_eq!(entry.0.log_id, log_id, "a committed entry is never replaced");
            }
            bytes += entry_bytes(&entry.0);
            batch.push(entry);
            if batch.len() == knob!(BATCH, 2) || bytes >= BATCH_BYTES {
                bytes = 0;
                self.apply_all(std::mem::take(&mut batch)).await?;
                // Other tasks must run while a member applies a long log.
                yield_to_io::<R>().await;
            }
        }
        self.apply_all(batch).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<R> {
        SnapshotBuilder::new(self.replica.clone())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: Box<SnapshotData>) -> io::Result<()> {
        let Some(state) = data.received else {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a snapshot without a state"));
        };
        let Some(position) = meta.last_log_id.as_ref().map(type_config::position) else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a snapshot without a log position"));
        };
        let applied = self.replica.lock().applied;
        assert!(
            applied.is_none_or(|applied| applied.index < position.index && applied.term <= position.term),
            "a snapshot moves the state forward, but {position:?} does not follow {applied:?}"
        );
        let view = state.view();
        let membership = type_config::encode_stored(&meta.last_membership);
        self.replica.is_installing.store(true, Ordering::Relaxed);
        let Some(mut checkpoint) = self.replica.lock_for_commit().await else {
            return Err(io::Error::other("the member has stopped while a snapshot waited for a save"));
        };
        let began = R::now();
        // Requests read the old state until the new one is published.
        let _old_tables = checkpoint.claims();
        loop {
            let stored = match &data.staged {
                Some(staged) => checkpoint.install(&view, position, membership.clone(), staged).await,
                None => checkpoint.replace(&view, position, membership.clone(), true).await,
            };
            match stored {
                Ok(()) => break,
                Err(error) if error.is_refusal() => self.replica.note_full_disk(&error),
                Err(error) => R::crash(&format!(
                    "the checkpoint cannot store the snapshot at {}: {error}",
                    position.index
                )),
            }
            R::sleep(FULL_DISK_PAUSE).await;
        }
        *lock(&self.replica.snapshot_lacked_space) = None;
        self.replica.set_durable(position);
        self.replica.install_seconds.observe_time(R::now() - began);
        self.replica.is_installing.store(false, Ordering::Relaxed);
        self.replace_state(state, position, &meta.last_membership);
        self.replica.activity.rewrite_due.notify_one();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let replica = self.replica.lock();
        if replica.applied.is_none() {
            return Ok(None);
        }
        let meta = replica.loaded.clone().unwrap_or_else(|| replica.snapshot_meta());
        if meta.last_log_id.is_none() {
            return Ok(None);
        }
        Ok(Some(Snapshot { meta, snapshot: SnapshotData::to_send(replica.state.view()) }))
    }
}
