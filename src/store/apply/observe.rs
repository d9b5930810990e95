//! What the simulator's checks learn of applied commands.

use crate::runtime::{Observation, Runtime};
use crate::state::{Applied, View};
use crate::types::{Command, Envelope, Error, LogPosition, RequestId, Response};

/// An applied entry as the checks see it: position, hash, request and revision.
pub(super) type ObservedEntry = (LogPosition, u64, Option<RequestId>, i64);

/// Reports a batch, with the state's digest after the last entry.
pub(super) fn batch<R: Runtime>(observed: Vec<ObservedEntry>, view: &View) {
    let last = observed.len().saturating_sub(1);
    for (at, (position, hash, request_id, revision)) in observed.into_iter().enumerate() {
        let digest = (at == last).then(|| view.digest());
        R::observe(Observation::Applied { position, hash, request_id, revision, digest });
    }
}

/// Reports the outcomes of commands that clients cannot see to the simulator's checks.
pub(super) fn command<R: Runtime>(position: LogPosition, envelope: &Envelope, applied: &Applied) {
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
                renewed: known
                    .map(|(id, _)| id)
                    .chain(&tick.renewed[response.ttls.len()..])
                    .copied()
                    .collect(),
                expired: response.expired.clone(),
            });
        }
        _ => {}
    }
}
