//! openraft's state machine: applies committed entries to the replica, batch by batch in log order.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{io, vec};

use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftLogReader};

use super::log_store::LogStore;
use super::network::entry_bytes;
use super::replica::{AppliedEntry, Milestones, Replica, ReplicaState};
use super::snapshot::{Snapshot, SnapshotBuilder, SnapshotData};
use super::type_config::{
    self, Entry, EntryPayload, LogId, NoResponse, SnapshotMeta, StoredMembership, TypeConfig,
};
use crate::checkpoint::Changes;
use crate::codec::envelope;
use crate::codec::log::fingerprint;
use crate::raft::peer::Roster;
use crate::runtime::{Observation, Runtime, SlowLog, catch, yield_now};
use crate::state::{Applied, State, View};
use crate::types::{AlarmKind, Command, Envelope, Error, LogPosition, RequestId, Response};
use crate::wal::Wal;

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
    /// Newest level of the replicated state that this member supports.
    newest_level: u32,
    slow_batches: SlowLog,
}

/// An applied entry as the simulator's checks see it: position, hash, request and revision.
type ObservedEntry = (LogPosition, u64, Option<RequestId>, i64);

impl<R: Runtime> StateMachine<R> {
    /// `slow_apply` is the time after which a batch is logged as slow.
    pub fn new(
        replica: Arc<Replica<R>>,
        roster: Arc<Roster<R>>,
        newest_level: u32,
        slow_apply: Duration,
    ) -> Self {
        let slow_batches = SlowLog::new("applying log entries took too long", slow_apply);
        StateMachine { replica, roster, newest_level, slow_batches }
    }

    /// Applies the committed entries of the log before openraft starts, which would read 64 at a time, of any size.
    /// openraft continues where this ends, and reports what is wrong with the log.
    pub async fn replayed(mut self, mut log: LogStore<R>, wal: &Wal<R>) -> Self {
        let next = self.replica.lock().applied.map_or(0, |at| at.index + 1);
        if let Some(committed) = wal.committed().filter(|at| wal.position(at.index) == Some(*at))
            && next <= committed.index
            && wal.purged().is_none_or(|purged| purged.index < next)
        {
            let entries = log.entries_stream(next..=committed.index).await;
            let _ = self.apply(pin!(entries.map_ok(|entry| (entry, None)))).await;
        }
        self
    }

    /// Applies entries as memory allows. Errors: the member has stopped.
    async fn apply_all(&self, entries: Vec<EntryResponder<TypeConfig<R>>>) -> io::Result<()> {
        let mut entries = entries.into_iter();
        while let Some((first, _)) = entries.as_mut_slice().first_mut() {
            self.replica.wait_for_memory(first).await?;
            self.apply_batch(&mut entries);
        }
        Ok(())
    }

    /// Applies the first entry and those after it that have memory, publishes their view, and responds to openraft.
    fn apply_batch(&self, batch: &mut vec::IntoIter<EntryResponder<TypeConfig<R>>>) {
        let begin = R::now();
        let _publishing = self.replica.publishing();
        let mut applied_entries = Vec::with_capacity(batch.len());
        let mut responders = Vec::with_capacity(batch.len());
        let mut observed = Vec::new();
        let (view, last) = {
            let mut replica = self.replica.lock();
            let compact_revision = replica.state.compact_revision();
            while let Some((entry, responder)) = batch.next() {
                responders.extend(responder);
                let hash = if R::observing() { hash_of(&entry) } else { 0 };
                let (position, applied) = apply(&mut replica, entry, &self.replica);
                if R::observing() {
                    let request_id = applied.as_ref().map(|entry| entry.request_id);
                    observed.push((position, hash, request_id, replica.state.revision()));
                }
                applied_entries.extend(applied);
                replica.is_removing |= replica.state.compact_revision() != compact_revision;
                if batch.as_slice().first().is_some_and(|(next, _)| !self.replica.take_memory(&replica, next))
                {
                    break;
                }
            }
            let level = replica.state.level();
            if level > self.newest_level {
                R::crash(&format!(
                    "the cluster is at state machine version {level}, but this build supports {}; \
                     start a newer build",
                    self.newest_level
                ));
            }
            self.roster.applied(replica.state.members(), replica.applied.map(|at| at.index));
            let touched = replica.state.take_touched_leases();
            replica.changes.leases.extend(touched);
            self.replica.notify_tasks(&replica);
            (replica.state.view(), replica.applied)
        };
        let changed = R::now();
        if let Some(position) = last {
            R::observe(Observation::Committed(position));
        }
        observe_applied::<R>(observed, &view);
        self.replica.sink.applied(applied_entries, view);
        if let Some(position) = last {
            let term = position.term;
            self.replica.milestones.send_if_modified(|last| std::mem::replace(&mut last.term, term) != term);
            self.replica.applied.advance(position.index);
        }
        for responder in responders {
            responder.send(NoResponse);
        }
        let stages = [("change the state", changed), ("publish", R::now())];
        if self.slow_batches.check("batch", begin, &stages) {
            self.replica.slow_batches.increment();
        }
    }
}

/// Applies one entry. Crashes the member if the entry does not decode or the state panics: the state is
/// unknown then, and nothing of the batch may be published.
fn apply<R: Runtime>(
    replica: &mut ReplicaState,
    entry: Entry,
    shared: &Replica<R>,
) -> (LogPosition, Option<AppliedEntry>) {
    let position = type_config::position(&entry.log_id);
    let next = replica.applied.map_or(0, |last| last.index + 1);
    assert_eq!(position.index, next, "entries are applied once, in order and without gaps");
    let command = match entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(proposal) => Some(proposal),
        EntryPayload::Membership(membership, command) => {
            replica.membership = StoredMembership::new(Some(entry.log_id), membership);
            command
        }
    };
    let applied_entry = command.map(|proposal| apply_command(replica, position, &proposal.0, shared));
    replica.applied = Some(position);
    replica.entries_since_checkpoint += 1;
    (position, applied_entry)
}

fn apply_command<R: Runtime>(
    replica: &mut ReplicaState,
    position: LogPosition,
    encoded: &Bytes,
    shared: &Replica<R>,
) -> AppliedEntry {
    let name = || format!("log entry {} of term {}", position.index, position.term);
    let envelope = envelope::decode(encoded)
        .unwrap_or_else(|error| R::crash(&format!("{} cannot be applied: {error}", name())));
    #[cfg(mutants)]
    let envelope = crate::raft::mutants::tamper(replica, position.index, envelope);
    let request_id = envelope.request_id;
    let (compact_revision, level) = (replica.state.compact_revision(), replica.state.level());
    let refused = refusals::<R>(&replica.state);
    if replica.state.is_numbered_in_format_1(&envelope) {
        // As after a lowered level, the older version needs a checkpoint that has this entry.
        replica.lowered_at = Some(position.index);
    }
    let (sink, began) = (&shared.sink, R::now());
    let applied = catch(|| replica.state.apply_deferring(&envelope))
        .unwrap_or_else(|_| R::crash(&format!("applying {} panicked ({request_id:?})", name())));
    shared.apply_times.observe(&envelope.command, applied.response.is_ok(), R::now() - began);
    if replica.state.compact_revision() != compact_revision {
        let revision = replica.state.compact_revision();
        R::observe(Observation::Compacted { index: position.index, revision });
    }
    if replica.state.level() < level {
        replica.lowered_at = Some(position.index);
    }
    let (no_space, corrupt) = refusals::<R>(&replica.state);
    if (no_space, corrupt) != refused {
        R::observe(Observation::AlarmsChanged { index: position.index, no_space, corrupt });
    }
    if R::observing() {
        observe_command::<R>(position, &envelope, &applied);
    }
    sink.executed(&envelope.command, &applied);
    if matches!(envelope.command, Command::Acknowledged(_)) {
        sink.noted(position.index, replica.state.digest());
    }
    replica.bytes_since_checkpoint += encoded.len() as u64;
    AppliedEntry { position, request_id, applied }
}

/// Whether alarms refuse writes that need space, and all writes. Only for observations.
fn refusals<R: Runtime>(state: &State) -> (bool, bool) {
    (R::observing() && state.is_out_of_space(), R::observing() && state.alarms().has(AlarmKind::CORRUPT))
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

/// Reports the outcomes of commands that clients cannot see to the simulator's checks.
fn observe_command<R: Runtime>(position: LogPosition, envelope: &Envelope, applied: &Applied) {
    match (&envelope.command, &applied.response) {
        (Command::LeaseGrant { id, .. }, Ok(_)) => {
            R::observe(Observation::LeaseGranted { index: position.index, id: *id });
        }
        (
            _,
            Err(
                error @ (Error::AuthOldRevision
                | Error::UserEmpty
                | Error::PermissionDenied
                | Error::UserNotFound),
            ),
        ) => {
            R::observe(Observation::CallerRefused { index: position.index, error: *error });
        }
        (Command::LeaseTick(tick), Ok(Response::LeaseTick(response))) => {
            let known = tick.renewed.iter().zip(&response.ttls).filter(|(_, ttl)| **ttl > 0);
            R::observe(Observation::LeaseTicked {
                index: position.index,
                term: tick.term,
                clock_ms: tick.clock_ms,
                renewed: known.map(|(id, _)| *id).collect(),
                expired: response.expired.clone(),
            });
        }
        _ => {}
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
        while let Some(entry) = entries.next().await {
            let entry = entry?;
            bytes += entry_bytes(&entry.0);
            batch.push(entry);
            if batch.len() == BATCH || bytes >= BATCH_BYTES {
                bytes = 0;
                self.apply_all(std::mem::take(&mut batch)).await?;
                // Other tasks must run while a member applies a long log.
                yield_now().await;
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
        let (view, digest) = (state.view(), state.digest());
        let membership = type_config::encode_stored(&meta.last_membership);
        self.replica.is_installing.store(true, Ordering::Relaxed);
        let (mut checkpoint, began) = (self.replica.checkpoint.lock().await, R::now());
        while let Err(error) = checkpoint.replace(&view, position, membership.clone()).await {
            if !error.is_disk_full() {
                R::crash(&format!("the checkpoint cannot store the snapshot at {}: {error}", position.index));
            }
            if !self.replica.snapshot_lacks_space.swap(true, Ordering::Relaxed) {
                tracing::error!(%error, "the disk is full, so this member cannot catch up; free some space on it");
            }
            R::sleep(FULL_DISK_PAUSE).await;
        }
        self.replica.snapshot_lacks_space.store(false, Ordering::Relaxed);
        self.replica.set_durable(position);
        self.replica.install_seconds.observe_time(R::now() - began);
        self.replica.is_installing.store(false, Ordering::Relaxed);
        let _publishing = self.replica.publishing();
        {
            let mut replica = self.replica.lock();
            sometimes!("a snapshot is installed while compacted records are removed", replica.is_removing);
            sometimes!("a snapshot replaces a state with leases", !replica.state.leases().is_empty());
            self.roster.applied(state.members(), Some(position.index));
            replica.state = state;
            replica.applied = Some(position);
            replica.membership = meta.last_membership.clone();
            replica.changes = Changes::default();
            (replica.entries_since_checkpoint, replica.bytes_since_checkpoint) = (0, 0);
            replica.is_removing = false;
        }
        R::observe(Observation::SnapshotInstalled { position, digest });
        self.replica.sink.installed(view);
        self.replica.sink.skipped(position.index);
        self.replica.milestones.send_if_modified(|last| {
            *last = Milestones { term: position.term, snapshot: Some(position) };
            true
        });
        self.replica.applied.advance(position.index);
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
