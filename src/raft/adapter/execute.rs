//! Executes one entry. A command that needs a value from the disk, or deletes very many keys, is first prepared on another
//! thread, so that heartbeats and reads go on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::replica::{AppliedEntry, Replica, ReplicaState};
use super::type_config::{self, Entry, EntryPayload, StoredMembership};
use crate::codec::envelope;
use crate::raft::values::LoadError;
use crate::runtime::{Observation, Runtime, catch};
use crate::state::{Applied, Resolved, State};
use crate::types::{AlarmKind, Command, Envelope, Error, LogPosition, Reads, Response};

/// Time between attempts to get a value that a committed entry needs.
const REPAIR_PAUSE: Duration = Duration::from_millis(200);

/// A command that can be executed at once, in the state that it was prepared in.
pub(super) struct Prepared {
    envelope: Envelope,
    resolved: Resolved,
    /// A copy of the state that has it applied.
    executed: Option<Box<(State, Applied)>>,
}

fn name(position: LogPosition) -> String {
    format!("log entry {} of term {}", position.index, position.term)
}

fn command_of(entry: &Entry) -> Option<&Bytes> {
    match &entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(proposal) => Some(&proposal.0),
        EntryPayload::Membership(_, command) => command.as_ref().map(|proposal| &proposal.0),
    }
}

/// Crashes the member if `work` panics: the state is unknown then, and nothing of the batch may be published.
fn or_crash<R: Runtime, T>(position: LogPosition, envelope: &Envelope, work: impl FnOnce() -> T) -> T {
    catch(work).unwrap_or_else(|_| {
        R::crash(&format!("applying {} panicked ({:?})", name(position), envelope.request_id))
    })
}

/// `None` if the entry has no command. Errors: it needs [`Replica::prepare_apart`].
pub(super) fn prepare<R: Runtime>(
    replica: &mut ReplicaState,
    entry: &Entry,
) -> Result<Option<Prepared>, Box<Envelope>> {
    let Some(encoded) = command_of(entry) else { return Ok(None) };
    let position = type_config::position(&entry.log_id);
    let envelope = envelope::decode(encoded)
        .unwrap_or_else(|error| R::crash(&format!("{} cannot be applied: {error}", name(position))));
    #[cfg(mutants)]
    let envelope = crate::raft::mutants::tamper(replica, position.index, envelope);
    let state = &replica.state;
    let resolve =
        || state.resolve(&envelope, Reads::Cached).ok().filter(|_| !state.may_delete_many(&envelope.command));
    match or_crash::<R, _>(position, &envelope, resolve) {
        Some(resolved) => Ok(Some(Prepared { envelope, resolved, executed: None })),
        None => Err(Box::new(envelope)),
    }
}

impl<R: Runtime> Replica<R> {
    /// Prepares the command of the next entry. Errors: the member has stopped.
    pub(super) async fn prepare_apart(
        &self,
        position: LogPosition,
        envelope: Envelope,
    ) -> io::Result<Prepared> {
        let resolved = self.resolve(position, Arc::new(envelope.clone())).await?;
        let mut state = {
            let mut replica = self.lock();
            if !replica.state.may_delete_many(&envelope.command) {
                sometimes!("a committed entry waits for a value on the disk");
                return Ok(Prepared { envelope, resolved, executed: None });
            }
            replica.is_copied = true;
            replica.state.clone()
        };
        sometimes!("a large delete is applied on another thread");
        let executed = R::spawn_blocking("apply", move || {
            let applied = state.apply_resolved(&envelope, &resolved);
            Prepared { envelope, resolved, executed: Some(Box::new((state, applied))) }
        });
        Ok(executed.await.unwrap_or_else(|_| R::crash(&format!("applying {} panicked", name(position)))))
    }

    async fn resolve(&self, position: LogPosition, envelope: Arc<Envelope>) -> io::Result<Resolved> {
        while !self.applied.is_closed() {
            let (state, envelope) = (self.lock().state.clone(), envelope.clone());
            match self.values.with(move || state.resolve(&envelope, Reads::Blocking)).await {
                Ok(resolved) => return Ok(resolved),
                Err(LoadError::Unavailable(_)) => R::sleep(REPAIR_PAUSE).await,
                // Any outcome would be a guess, and other members may have had the value when they applied the entry.
                Err(LoadError::Lost(text) | LoadError::Compacted(text)) => R::crash(&format!(
                    "the data directory is not usable: {} needs a value that is gone: {text}; replace this member, \
                     or restore a backup if it is the only one",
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
    let applied_entry = command.map(|command| apply_command(replica, position, command, shared, replaced));
    replica.applied = Some(position);
    replica.entries_since_checkpoint += 1;
    (position, applied_entry)
}

fn apply_command<R: Runtime>(
    replica: &mut ReplicaState,
    position: LogPosition,
    Prepared { envelope, resolved, executed }: Prepared,
    shared: &Replica<R>,
    replaced: &mut Option<State>,
) -> AppliedEntry {
    let (compact_revision, level) = (replica.state.compact_revision(), replica.state.level());
    let refused = refusals::<R>(&replica.state);
    if replica.state.is_numbered_in_format_1(&envelope) {
        // As after a lowered level, the older version needs a checkpoint that has this entry.
        replica.lowered_at = Some(position.index);
    }
    assert_eq!(
        std::mem::take(&mut replica.is_copied),
        executed.is_some(),
        "a copy replaces the state that it is of"
    );
    let (sink, began) = (&shared.sink, R::now());
    let applied = match executed.map(|executed| *executed) {
        Some((state, applied)) => {
            *replaced = Some(std::mem::replace(&mut replica.state, state));
            applied
        }
        None => or_crash::<R, _>(position, &envelope, || replica.state.apply_resolved(&envelope, &resolved)),
    };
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
    replica.bytes_since_checkpoint += resolved.kept_bytes();
    AppliedEntry { position, request_id: envelope.request_id, applied }
}

/// Whether alarms refuse writes that need space, and all writes. Only for observations.
fn refusals<R: Runtime>(state: &State) -> (bool, bool) {
    (R::observing() && state.is_out_of_space(), R::observing() && state.alarms().has(AlarmKind::CORRUPT))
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
