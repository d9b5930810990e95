//! What the simulator's checks learn of applied commands.

use crate::runtime::{Observation, Runtime};
use crate::state::Applied;
use crate::types::{Command, Envelope, Error, LogPosition, Response};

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
