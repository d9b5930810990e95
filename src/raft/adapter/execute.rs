//! Executes one entry. A command that needs a value from the disk, or compares or changes very many keys, is first prepared
//! on another thread, so that heartbeats and reads go on.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::execute_v2;
use super::logged_value::repair_from_log;
use super::replica::{Replica, ReplicaState};
use super::type_config::{self, Entry, EntryPayload, StoredMembership};
use crate::runtime::{Either, Observation, Runtime, catch, select};
use crate::state::v2;
use crate::state::{Applied, Cost, Logged, Resolved, State, reads_values};
use crate::store::AppliedEntry;
use crate::store::LoadError;
use crate::store::codec::decode_logged;
use crate::store::wal::Wal;
use crate::types::{AlarmKind, Command, Envelope, LogPosition, Reads, RequestId, Steps};

/// Time between attempts to get a value that a committed entry needs.
const REPAIR_PAUSE: Duration = Duration::from_millis(200);

/// The steps of applied entries after which other tasks run.
pub(super) const TURN_STEPS: usize = 4096;

/// What has been made of an entry.
pub(super) enum Stage {
    /// With its steps.
    Encoded(usize),
    Decoded(Envelope, Cost),
    Prepared(Box<Prepared>),
}

impl Stage {
    /// That of the entry that `state` applies next.
    pub fn of(entry: &Entry, state: &State) -> Stage {
        match command_of(entry).map(decode_logged) {
            Some(Ok(Logged::V3(envelope))) => {
                let cost = state.cost(&envelope.command);
                Stage::Decoded(envelope, cost)
            }
            Some(Ok(Logged::V2(_, command))) => Stage::Encoded(state.steps_of_v2(&command)),
            _ => Stage::Encoded(Steps::CHANGE),
        }
    }

    pub fn is_long(&self) -> bool {
        matches!(self, Stage::Decoded(_, cost) if cost.is_long())
    }

    /// One that was prepared on another thread ends its turn.
    pub fn steps(&self) -> usize {
        match self {
            Stage::Encoded(steps) => *steps,
            Stage::Decoded(_, cost) => cost.steps(),
            Stage::Prepared(prepared) => match &**prepared {
                Prepared::V3(PreparedV3 { executed: None, .. }) => TURN_STEPS,
                Prepared::V3(_) | Prepared::V2(..) => Steps::LONG,
            },
        }
    }
}

/// A command that can be executed at once, in the state that it was prepared in.
pub(super) enum Prepared {
    V3(PreparedV3),
    /// Perhaps with a copy of the state that has it applied.
    V2(RequestId, v2::Command, Option<Box<(State, v2::Outcome)>>),
}

pub(super) struct PreparedV3 {
    envelope: Envelope,
    resolved: Resolved,
    /// A copy of the state that has it applied.
    executed: Option<Box<(State, Applied)>>,
}

/// A command that needs [`Replica::prepare_apart`].
pub(super) struct Slow {
    command: Logged,
    changes_many: bool,
    /// If only its changes take long.
    resolved: Option<Resolved>,
}

fn name(position: LogPosition) -> String {
    format!("log entry {} of term {}", position.index, position.term)
}

fn command_of(entry: &Entry) -> Option<&Bytes> {
    match &entry.payload {
        EntryPayload::Unread => unreachable!("an entry is read before it is applied"),
        EntryPayload::Blank => None,
        EntryPayload::Normal(proposal) => Some(&proposal.0),
        EntryPayload::Membership(_, command) => command.as_ref().map(|proposal| &proposal.0),
    }
}

/// Crashes the member if `work` panics: the state is unknown then, and nothing of the batch may be published.
fn or_crash<R: Runtime, T>(position: LogPosition, request_id: RequestId, work: impl FnOnce() -> T) -> T {
    catch(work)
        .unwrap_or_else(|_| R::crash(&format!("applying {} panicked ({request_id:?})", name(position))))
}

/// `None` if the entry has no command.
pub(super) fn prepare<R: Runtime>(
    replica: &mut ReplicaState,
    entry: &Entry,
    stage: Stage,
) -> Result<Option<Prepared>, Box<Slow>> {
    let Some(encoded) = command_of(entry) else { return Ok(None) };
    let position = type_config::position(&entry.log_id);
    let (envelope, cost) = match stage {
        Stage::Encoded(_) => return prepare_v2::<R>(&replica.state, position, encoded).map(Some),
        Stage::Decoded(envelope, cost) => (envelope, cost),
        Stage::Prepared(prepared) => return Ok(Some(*prepared)),
    };
    #[cfg(mutants)]
    let envelope = crate::raft::mutants::tamper(replica, position.index, envelope);
    let may_delete =
        matches!(envelope.command, Command::DeleteRange(_) | Command::Txn(_) | Command::LeaseRevoke { .. });
    let changes_many = cost.changes_many() || may_delete && is_slowed(position);
    sometimes!("long compares are resolved on another thread", cost.compares_many());
    let is_long = cost.compares_many() || cost.changes_many() && reads_values(&envelope.command);
    let resolve = || (!is_long).then(|| replica.state.resolve(&envelope, Reads::Cached).ok()).flatten();
    match or_crash::<R, _>(position, envelope.request_id, resolve) {
        Some(resolved) if !changes_many => {
            Ok(Some(Prepared::V3(PreparedV3 { envelope, resolved, executed: None })))
        }
        resolved => Err(Box::new(Slow { command: Logged::V3(envelope), changes_many, resolved })),
    }
}

fn prepare_v2<R: Runtime>(
    state: &State,
    position: LogPosition,
    encoded: &Bytes,
) -> Result<Prepared, Box<Slow>> {
    match decode_logged(encoded) {
        Ok(Logged::V2(id, command)) if !state.is_slow_v2(&command) && !is_slowed(position) => {
            Ok(Prepared::V2(id, command, None))
        }
        Ok(command) => Err(Box::new(Slow { command, changes_many: true, resolved: None })),
        Err(error) => R::crash(&format!("{} cannot be applied: {error}", name(position))),
    }
}

/// Whether the simulator treats a small delete as a large one. Rarely, so that the member keeps up with its log.
fn is_slowed(position: LogPosition) -> bool {
    position.index.is_multiple_of(8) && buggify!("large delete")
}

impl<R: Runtime> Replica<R> {
    /// Prepares the command of the next entry. Errors: the member has stopped.
    pub(super) async fn prepare_apart(
        &self,
        wal: &Wal<R>,
        position: LogPosition,
        Slow { command, changes_many, resolved }: Slow,
    ) -> io::Result<Prepared> {
        match command {
            Logged::V3(envelope) => {
                self.prepare_v3(wal, position, (envelope, resolved), changes_many).await.map(Prepared::V3)
            }
            Logged::V2(id, command) => match execute_v2::apart::<R>(self.copy_state(), command.clone()).await
            {
                None => R::crash(&format!("applying {} panicked", name(position))),
                executed => Ok(Prepared::V2(id, command, executed)),
            },
        }
    }

    /// A copy that is going to replace the state.
    fn copy_state(&self) -> State {
        let mut replica = self.lock();
        replica.is_copied = true;
        replica.state.clone()
    }

    async fn prepare_v3(
        &self,
        wal: &Wal<R>,
        position: LogPosition,
        (envelope, resolved): (Envelope, Option<Resolved>),
        changes_many: bool,
    ) -> io::Result<PreparedV3> {
        let envelope = Arc::new(envelope);
        let resolved = match resolved {
            Some(resolved) => resolved,
            None => self.resolve(wal, position, envelope.clone()).await?,
        };
        if !changes_many {
            sometimes!("a committed entry waits for a value on the disk");
            return Ok(PreparedV3 { envelope: Arc::unwrap_or_clone(envelope), resolved, executed: None });
        }
        sometimes!("a large delete is applied on another thread");
        let before = self.copy_state();
        let (mut state, copy) = (before.clone(), (envelope.clone(), resolved.clone()));
        let executed = R::spawn_blocking("apply", move || {
            let applied = state.apply_resolved(&copy.0, &copy.1);
            Box::new((state, applied))
        });
        let preview = async {
            self.run_preview(wal, before, (position, &*envelope, &resolved)).await;
            std::future::pending().await
        };
        let (Either::First(executed) | Either::Second(executed)) = select(executed, preview).await;
        let previewed = self.preview.borrow().as_ref().map(|it| (it.index, it.preview.revision()));
        self.set_preview(None);
        let executed =
            executed.unwrap_or_else(|_| R::crash(&format!("applying {} panicked", name(position))));
        if let Some((index, revision)) = previewed {
            let real = executed.0.revision();
            assert!(
                revision == real || revision > real && index > position.index,
                "a preview has shown revision {revision} at index {index}, but {} leads to {real}",
                name(position)
            );
        }
        Ok(PreparedV3 { envelope: Arc::unwrap_or_clone(envelope), resolved, executed: Some(executed) })
    }

    async fn resolve(
        &self,
        wal: &Wal<R>,
        position: LogPosition,
        envelope: Arc<Envelope>,
    ) -> io::Result<Resolved> {
        let mut searched = None;
        while !self.applied.is_closed() {
            let (state, envelope) = (self.lock().state.clone(), envelope.clone());
            let resolve = move || state.resolve(&envelope, Reads::Blocking);
            let resolved = self.values.with(resolve.clone()).await;
            if resolved.is_err()
                && let Ok(Err(unread)) = R::spawn_blocking("values", resolve).await
                && unread.is_damage()
                && searched.replace(unread.record.revision()) != Some(unread.record.revision())
                && repair_from_log(wal, &unread.record).await
            {
                continue;
            }
            self.lacks_value.store(resolved.is_err(), Ordering::Relaxed);
            match resolved {
                Ok(resolved) => return Ok(resolved),
                Err(LoadError::Unavailable(_)) => R::sleep(REPAIR_PAUSE).await,
                // Any outcome would be a guess, and other members may have had the value when they applied the entry.
                Err(LoadError::Compacted(text))
                    if self.checkpoint.lock().await.mark_corrupt().await.is_ok() =>
                {
                    R::crash(&format!(
                        "the checkpoint is not usable: {} needs a value that is gone: {text}; restart this member, \
                         which then rebuilds the checkpoint from another member",
                        name(position)
                    ))
                }
                Err(LoadError::Lost(text) | LoadError::Compacted(text)) => R::crash(&format!(
                    "the data directory is not usable: {} needs a value that is gone: {text}; replace this member, \
                     or salvage the other keys if it is the only one (docs/operate/recover.md, \"Salvage\")",
                    name(position)
                )),
            }
        }
        Err(io::Error::other("the member has stopped while it waited for a value"))
    }
}

/// Applies the next entry, with what [`prepare`] has made of it. A state that it replaces goes to `replaced`.
pub(super) fn apply<R: Runtime>(
    replica: &mut ReplicaState,
    (entry, command): (Entry, Option<Prepared>),
    shared: &Replica<R>,
    replaced: &mut Option<State>,
) -> (LogPosition, Option<AppliedEntry>) {
    let position = type_config::position(&entry.log_id);
    let next = replica.applied.map_or(0, |last| last.index + 1);
    assert_eq!(position.index, next, "entries are applied once, in order and without gaps");
    replica.bytes_since_checkpoint += command_of(&entry).map_or(0, Bytes::len) as u64;
    if let EntryPayload::Membership(membership, _) = entry.payload {
        replica.membership = StoredMembership::new(Some(entry.log_id), membership);
    }
    let applied_entry = command.map(|command| match command {
        Prepared::V3(command) => apply_command(replica, position, command, shared, replaced),
        Prepared::V2(id, command, executed) => {
            let outcome = adopt(replica, executed, replaced)
                .unwrap_or_else(|| or_crash::<R, _>(position, id, || replica.state.apply_v2(&command)));
            shared.executed_v2(replica, (position, id), (command, outcome))
        }
    });
    let changes = replica.state.take_v2_changes();
    if shared.v2_sink.is_some() {
        replica.v2_batch.changes.extend(changes);
    }
    replica.applied = Some(position);
    replica.entries_since_checkpoint += 1;
    (position, applied_entry)
}

/// Replaces the state by the copy that has a command applied, if there is one, and returns the outcome.
fn adopt<T>(
    replica: &mut ReplicaState,
    executed: Option<Box<(State, T)>>,
    replaced: &mut Option<State>,
) -> Option<T> {
    assert_eq!(
        std::mem::take(&mut replica.is_copied),
        executed.is_some(),
        "a copy replaces the state that it is of"
    );
    let (state, outcome) = *executed?;
    *replaced = Some(std::mem::replace(&mut replica.state, state));
    Some(outcome)
}

fn apply_command<R: Runtime>(
    replica: &mut ReplicaState,
    position: LogPosition,
    PreparedV3 { envelope, resolved, executed }: PreparedV3,
    shared: &Replica<R>,
    replaced: &mut Option<State>,
) -> AppliedEntry {
    let (compact_revision, level) = (replica.state.compact_revision(), replica.state.level());
    let refused = refusals::<R>(&replica.state);
    if replica.state.is_numbered_in_format_1(&envelope) {
        // As after a lowered level, the older version needs a checkpoint that has this entry.
        replica.lowered_at = Some(position.index);
    }
    let (sink, began) = (&shared.sink, R::now());
    let applied = adopt(replica, executed, replaced).unwrap_or_else(|| {
        or_crash::<R, _>(position, envelope.request_id, || replica.state.apply_resolved(&envelope, &resolved))
    });
    shared.apply_times.observe(&envelope.command, applied.response.is_ok(), R::now() - began);
    if replica.state.compact_revision() != compact_revision {
        let revision = replica.state.compact_revision();
        R::observe(Observation::Compacted { index: position.index, revision });
    }
    #[cfg(mutants)]
    if matches!(envelope.command, Command::RaiseRevision(_)) {
        let (revision, auth_revision) = (replica.state.revision(), replica.state.view().auth().revision());
        R::observe(Observation::RevisionRaised { index: position.index, revision, auth_revision });
    }
    if replica.state.level() < level {
        replica.lowered_at = Some(position.index);
    }
    let (no_space, corrupt) = refusals::<R>(&replica.state);
    if (no_space, corrupt) != refused {
        R::observe(Observation::AlarmsChanged { index: position.index, no_space, corrupt });
    }
    if R::observing() {
        super::observe::command::<R>(position, &envelope, &applied);
    }
    sink.executed(&replica.state, position.index, &envelope, &applied);
    if matches!(envelope.command, Command::Acknowledged(_)) {
        sink.noted(position.index, replica.state.digest());
    }
    replica.bytes_since_checkpoint += resolved.kept_bytes();
    AppliedEntry { position, request_id: envelope.request_id, applied }
}

/// Whether alarms refuse writes that need space, and all writes. Only for observations.
fn refusals<R: Runtime>(state: &State) -> (bool, bool) {
    (R::observing() && state.is_out_of_space(), R::observing() && state.alarms().has(AlarmKind::CORRUPT))
}
