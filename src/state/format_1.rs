//! State that comes from data directories of format 1 (docs/internals/format.md).
//!
//! Format 1 did not store the user of a numbered write, so its clients belong to [`ANY_USER`]. Members migrate with
//! different checkpoints. They only agree afterwards if the writes in their logs are stored under that user, too.

use super::State;
pub(crate) use super::digest::format_1::convert_sum;
use crate::types::{Caller, Command, Envelope, Member, MemberChange, RequestId, UserId};

/// The owner of the clients of format 1. No user has this id.
pub(crate) const ANY_USER: UserId = UserId::MAX;
/// Marks a numbered write that a user made in format 1. No member starts this often.
const MARKED_INCARNATION: u64 = u64::MAX;

/// Changes an envelope of format 1 so that its number is stored under [`ANY_USER`].
pub(crate) fn keep_numbering(mut envelope: Envelope) -> Envelope {
    match (envelope.client, envelope.caller) {
        (None, _) => {}
        // Like no caller, this one may do everything while authentication is disabled, and nothing otherwise.
        (Some(_), None) => envelope.caller = Some(Caller { user: ANY_USER, auth_revision: 0 }),
        (Some(_), Some(_)) => envelope.request_id.incarnation = MARKED_INCARNATION,
    }
    envelope
}

impl State {
    /// Whether a write counts for [`ANY_USER`] instead of its caller: it is marked, or repeats a write of format 1.
    /// The first release of format 2 lacks this rule, so a downgrade ends the search for repetitions.
    pub(super) fn is_numbered_in_format_1(&self, envelope: &Envelope) -> bool {
        let Some((client, sequence)) = envelope.client else { return false };
        let user = envelope.caller.map_or(0, |caller| caller.user);
        let is_repeated = self.clients.sequence((ANY_USER, client)).is_some_and(|last| sequence <= last)
            && self.clients.sequence((user, client)).is_none()
            && self.downgrade.is_none();
        is_repeated || envelope.request_id.incarnation == MARKED_INCARNATION
    }

    /// Format 1 listed a member only once it had published itself. Lists all of `first`, as the converted log does.
    pub(crate) fn list_first_members(&mut self, first: &[Member]) {
        let mut commands = vec![Command::Members(MemberChange::Bootstrap(first.to_vec()))];
        commands.extend(self.members.iter().cloned().map(Command::Publish));
        for command in commands {
            self.apply(&Envelope { request_id: RequestId::default(), caller: None, client: None, command });
        }
    }
}
