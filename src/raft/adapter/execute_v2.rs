//! Executes the commands of the v2 API, and passes their results on.

use super::replica::{Replica, ReplicaState};
use crate::runtime::Runtime;
use crate::state::v2::{Command, Outcome};
use crate::state::{Applied, State};
use crate::store::AppliedEntry;
use crate::types::{LogPosition, RequestId, Response};

/// Applies `command` to `state`, which is a copy, on another thread.
pub(super) async fn apart<R: Runtime>(mut state: State, command: Command) -> Option<Box<(State, Outcome)>> {
    sometimes!("a large v2 directory is deleted on another thread", matches!(command, Command::Write(..)));
    let executed = R::spawn_blocking("apply", move || {
        let outcome = state.apply_v2(&command);
        Box::new((state, outcome))
    });
    executed.await.ok()
}

impl<R: Runtime> Replica<R> {
    /// Notes a command that `replica` has just applied. Its proposer learns from the entry only that the outcome is there.
    pub(super) fn executed_v2(
        &self,
        replica: &mut ReplicaState,
        (position, request_id): (LogPosition, RequestId),
        (command, outcome): (Command, Outcome),
    ) -> AppliedEntry {
        if self.v2_sink.is_some() {
            replica.v2_batch.outcomes.push((request_id, command, outcome));
        }
        let (response, revision) = (Ok(Response::Done), replica.state.revision());
        let applied = Applied { response, revision, events: Vec::new(), ranges: Vec::new() };
        AppliedEntry { position, request_id, applied }
    }
}
