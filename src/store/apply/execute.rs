//! Executes one entry. A command that needs a value from the disk, or compares or changes very many keys, is first prepared
//! on another thread, so that heartbeats and reads go on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::logged_value::repair_from_log;
use super::observe::{self, ObservedEntry};
use crate::runtime::{Either, Observation, Runtime, catch, select};
use crate::state::{Applied, Cost, Logged, Resolved, State, reads_values, v2};
use crate::store::codec::decode_logged;
use crate::store::schedule::{Event, Urgency};
use crate::store::{AppliedEntry, LoadError, Replica, Store, V2Batch};
use crate::types::{
    AlarmKind, Command, Envelope, Error, LogPosition, Operation, Reads, RequestId, Response, Steps,
};

/// Time between attempts to get a value that a committed entry needs.
const REPAIR_PAUSE: Duration = Duration::from_millis(200);

/// The steps of applied entries after which other tasks run.
pub(super) const TURN_STEPS: usize = 4096;

/// A committed entry of the log.
#[derive(Clone)]
pub(crate) struct Committed {
    pub position: LogPosition,
    /// Encoded, of either API.
    pub command: Option<Bytes>,
    /// The membership that begins with this entry, encoded as for a checkpoint.
    pub membership: Option<Bytes>,
    /// The entry's fingerprint, if the runtime takes observations.
    pub hash: u64,
}

/// What the entries of a batch have done so far.
#[derive(Default)]
pub(super) struct Effects {
    pub count: usize,
    /// What they keep in memory until they are saved.
    pub bytes: u64,
    pub has_compacted: bool,
    /// Those with a command.
    pub entries: Vec<AppliedEntry>,
    pub v2: V2Batch,
    pub observed: Vec<ObservedEntry>,
    /// The state that a copy has replaced.
    pub replaced: Option<State>,
}

impl Effects {
    pub fn new(capacity: usize) -> Effects {
        Effects { entries: Vec::with_capacity(capacity), ..Effects::default() }
    }

    /// Replaces `state` by the copy that has a command applied, if there is one, and returns the outcome.
    fn adopt<T>(&mut self, state: &mut State, executed: Option<Box<(State, T)>>) -> Option<T> {
        let (copy, outcome) = *executed?;
        self.replaced = Some(std::mem::replace(state, copy));
        Some(outcome)
    }
}

/// What has been made of an entry.
pub(super) enum Stage {
    /// It has no command.
    Blank,
    V3(Envelope, Cost),
    /// With its steps.
    V2(RequestId, v2::Command, usize),
    Prepared(Box<Prepared>),
}

impl Stage {
    /// That of the entry that `state` applies next.
    pub fn of<R: Runtime>(entry: &Committed, state: &State) -> Stage {
        match entry.command.as_ref().map(decode_logged) {
            None => Stage::Blank,
            Some(Ok(Logged::V3(envelope))) => {
                let cost = state.cost(&envelope.command);
                Stage::V3(envelope, cost)
            }
            Some(Ok(Logged::V2(id, command))) => {
                let steps = state.steps_of_v2(&command);
                Stage::V2(id, command, steps)
            }
            Some(Err(error)) => R::crash(&format!("{} cannot be applied: {error}", name(entry.position))),
        }
    }

    pub fn is_long(&self) -> bool {
        matches!(self, Stage::V3(_, cost) if cost.is_long())
    }

    /// One that was prepared on another thread ends its turn.
    pub fn steps(&self) -> usize {
        match self {
            Stage::Blank => Steps::CHANGE,
            Stage::V3(_, cost) => cost.steps(),
            Stage::V2(_, _, steps) => *steps,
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
    /// The time that it has taken on other threads.
    time_apart: Duration,
}

/// A command that needs [`Store::prepare_apart`].
pub(super) struct Slow {
    command: Logged,
    changes_many: bool,
    /// If only its changes take long.
    resolved: Option<Resolved>,
}

fn name(position: LogPosition) -> String {
    format!("log entry {} of term {}", position.index, position.term)
}

/// Crashes the member if `work` panics: the state is unknown then, and nothing of the batch may be published.
fn or_crash<R: Runtime, T>(position: LogPosition, request_id: RequestId, work: impl FnOnce() -> T) -> T {
    catch(work)
        .unwrap_or_else(|_| R::crash(&format!("applying {} panicked ({request_id:?})", name(position))))
}

/// `None` if the entry has no command.
pub(super) fn prepare<R: Runtime>(
    replica: &mut Replica,
    position: LogPosition,
    stage: Stage,
) -> Result<Option<Prepared>, Box<Slow>> {
    let (envelope, cost) = match stage {
        Stage::Blank => return Ok(None),
        Stage::V3(envelope, cost) => (envelope, cost),
        Stage::V2(id, command, _) if replica.state.is_slow_v2(&command) || is_slowed(position) => {
            return Err(Box::new(Slow {
                command: Logged::V2(id, command),
                changes_many: true,
                resolved: None,
            }));
        }
        Stage::V2(id, command, _) => return Ok(Some(Prepared::V2(id, command, None))),
        Stage::Prepared(prepared) => return Ok(Some(*prepared)),
    };
    #[cfg(mutants)]
    let envelope = replica.tampered(position.index, envelope);
    let may_delete =
        matches!(envelope.command, Command::DeleteRange(_) | Command::Txn(_) | Command::LeaseRevoke { .. });
    let changes_many = cost.changes_many() || may_delete && is_slowed(position);
    sometimes!("long compares are resolved on another thread", cost.compares_many());
    let is_long = cost.compares_many() || cost.changes_many() && reads_values(&envelope.command);
    let resolve = || (!is_long).then(|| replica.state.resolve(&envelope, Reads::Cached).ok()).flatten();
    match or_crash::<R, _>(position, envelope.request_id, resolve) {
        Some(resolved) if !changes_many => Ok(Some(Prepared::V3(PreparedV3 {
            envelope,
            resolved,
            executed: None,
            time_apart: Duration::ZERO,
        }))),
        resolved => Err(Box::new(Slow { command: Logged::V3(envelope), changes_many, resolved })),
    }
}

/// Whether the simulator treats a small delete as a large one. Rarely, so that the member keeps up with its log.
fn is_slowed(position: LogPosition) -> bool {
    position.index.is_multiple_of(8) && buggify!("large delete")
}

impl<R: Runtime> Store<R> {
    /// Prepares the command of the next entry. Errors: the member has stopped.
    pub(super) async fn prepare_apart(
        &self,
        position: LogPosition,
        Slow { command, changes_many, resolved }: Slow,
    ) -> io::Result<Prepared> {
        match command {
            Logged::V3(envelope) => {
                self.prepare_v3(position, (envelope, resolved), changes_many).await.map(Prepared::V3)
            }
            Logged::V2(id, command) => {
                let is_write = matches!(command, v2::Command::Write(..));
                sometimes!("a large v2 directory is deleted on another thread", is_write);
                let mut state = self.copy_state();
                let executed = R::spawn_blocking("apply", move || {
                    let outcome = state.apply_v2(&command);
                    Prepared::V2(id, command, Some(Box::new((state, outcome))))
                });
                Ok(executed
                    .await
                    .unwrap_or_else(|_| R::crash(&format!("applying {} panicked", name(position)))))
            }
        }
    }

    /// A copy that is going to replace the state.
    fn copy_state(&self) -> State {
        let replica = self.lock();
        self.step(Event::Copied);
        replica.state.clone()
    }

    async fn prepare_v3(
        &self,
        position: LogPosition,
        (envelope, resolved): (Envelope, Option<Resolved>),
        changes_many: bool,
    ) -> io::Result<PreparedV3> {
        let (envelope, began) = (Arc::new(envelope), R::now());
        let resolved = match resolved {
            Some(resolved) => resolved,
            None => self.resolve(position, envelope.clone()).await?,
        };
        if !changes_many {
            sometimes!("a committed entry waits for a value on the disk");
            let (envelope, time_apart) = (Arc::unwrap_or_clone(envelope), R::now() - began);
            return Ok(PreparedV3 { envelope, resolved, executed: None, time_apart });
        }
        sometimes!("a large delete is applied on another thread");
        let before = self.copy_state();
        let (mut state, copy) = (before.clone(), (envelope.clone(), resolved.clone()));
        let executed = R::spawn_blocking("apply", move || {
            let applied = state.apply_resolved(&copy.0, &copy.1);
            Box::new((state, applied))
        });
        let preview = async {
            self.run_preview(before, (position, &*envelope, &resolved)).await;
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
        let (envelope, time_apart) = (Arc::unwrap_or_clone(envelope), R::now() - began);
        Ok(PreparedV3 { envelope, resolved, executed: Some(executed), time_apart })
    }

    async fn resolve(&self, position: LogPosition, envelope: Arc<Envelope>) -> io::Result<Resolved> {
        let mut searched = None;
        while !self.applied.is_closed() {
            let (state, envelope) = (self.lock().state.clone(), envelope.clone());
            let resolve = move || state.resolve(&envelope, Reads::Blocking);
            let resolved = self.values.with(resolve.clone()).await;
            if resolved.is_err()
                && let Ok(Err(unread)) = R::spawn_blocking("values", resolve).await
                && unread.is_damage()
                && searched.replace(unread.record.revision()) != Some(unread.record.revision())
                && repair_from_log(&self.wal, &unread.record).await
            {
                continue;
            }
            self.step(if resolved.is_ok() { Event::Supplied } else { Event::LacksValue });
            match resolved {
                Ok(resolved) => return Ok(resolved),
                Err(LoadError::Unavailable(_)) => R::sleep(REPAIR_PAUSE).await,
                // Any outcome would be a guess, and other members may have had the value when they applied the entry.
                Err(LoadError::Compacted(text)) if self.tables.lock().await.mark_corrupt().await.is_ok() => {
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

    /// Applies the next entry, with what [`prepare`] has made of it.
    pub(super) fn execute(
        &self,
        replica: &mut Replica,
        entry: Committed,
        command: Option<Prepared>,
        effects: &mut Effects,
    ) {
        let (position, next) = (entry.position, replica.applied.map_or(0, |last| last.index + 1));
        assert_eq!(position.index, next, "entries are applied once, in order and without gaps");
        if let Some(membership) = entry.membership {
            replica.membership = membership;
        }
        let compact_revision = replica.state.compact_revision();
        let applied = command.map(|command| match command {
            Prepared::V3(command) => self.execute_v3(replica, position, command, effects),
            Prepared::V2(id, command, executed) => {
                let state = &mut replica.state;
                let outcome = effects
                    .adopt(state, executed)
                    .unwrap_or_else(|| or_crash::<R, _>(position, id, || state.apply_v2(&command)));
                effects.v2.outcomes.extend(self.v2_sink.is_some().then_some((id, command, outcome)));
                // Its proposer learns from the entry only that the outcome is there.
                let (response, revision) = (Ok(Response::Done), state.revision());
                let applied = Applied { response, revision, events: Vec::new(), ranges: Vec::new() };
                AppliedEntry { position, request_id: id, applied }
            }
        });
        let changes = replica.state.take_v2_changes();
        if self.v2_sink.is_some() {
            effects.v2.changes.extend(changes);
        }
        replica.applied = Some(position);
        if R::observing() {
            let request_id = applied.as_ref().map(|entry| entry.request_id);
            effects.observed.push((position, entry.hash, request_id, replica.state.revision()));
        }
        effects.entries.extend(applied);
        effects.count += 1;
        effects.bytes += entry.command.map_or(0, |command| command.len() as u64);
        effects.has_compacted |= replica.state.compact_revision() != compact_revision;
    }

    fn execute_v3(
        &self,
        replica: &mut Replica,
        position: LogPosition,
        PreparedV3 { envelope, resolved, executed, time_apart }: PreparedV3,
        effects: &mut Effects,
    ) -> AppliedEntry {
        let state = &mut replica.state;
        let level = state.level();
        let (compact_revision, refused, began) = (state.compact_revision(), refusals::<R>(state), R::now());
        let applied = effects.adopt(state, executed).unwrap_or_else(|| {
            or_crash::<R, _>(position, envelope.request_id, || state.apply_resolved(&envelope, &resolved))
        });
        if let Some(operation) = Operation::of(&envelope.command) {
            // As in etcd, a compacted revision is no failure of apply.
            let is_success = matches!(applied.response, Ok(_) | Err(Error::Compacted));
            let took = R::now() - began + time_apart;
            self.metrics.apply_times.observe(operation as usize, is_success, took);
            self.sink.took(took);
        }
        if state.compact_revision() != compact_revision {
            R::observe(Observation::Compacted { index: position.index, revision: state.compact_revision() });
        }
        #[cfg(mutants)]
        if matches!(envelope.command, Command::RaiseRevision(_)) {
            let (revision, auth_revision) = (state.revision(), state.view().auth().revision());
            R::observe(Observation::RevisionRaised { index: position.index, revision, auth_revision });
        }
        if state.level() < level {
            // The older version needs a checkpoint that has this entry.
            replica.lowered_at = Some(position.index);
            self.want_save(Urgency::Soon);
        }
        let (no_space, corrupt) = refusals::<R>(state);
        if (no_space, corrupt) != refused {
            R::observe(Observation::AlarmsChanged { index: position.index, no_space, corrupt });
        }
        if R::observing() {
            observe::command::<R>(position, &envelope, &applied);
        }
        self.sink.executed(state, position.index, &envelope, &applied);
        if matches!(envelope.command, Command::Acknowledged(_)) {
            self.sink.noted(position.index, state.digest());
        }
        effects.bytes += resolved.kept_bytes();
        AppliedEntry { position, request_id: envelope.request_id, applied }
    }
}

/// Whether alarms refuse writes that need space, and all writes. Only for observations.
fn refusals<R: Runtime>(state: &State) -> (bool, bool) {
    (R::observing() && state.is_out_of_space(), R::observing() && state.alarms().has(AlarmKind::CORRUPT))
}
