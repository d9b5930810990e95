//! Proposals: encoded commands for the log, appended by the leader.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;

use super::adapter::type_config::{self, CommittedLeaderId, Proposal, TypeConfig};
use super::forward::ForwardedProposal;
#[cfg(any(test, mutants))]
use super::leader_call::CallError;
use super::leader_call::{Call, Miss, ProposalError};
use super::view::Leader;
use super::write_window::{Place, SMALL_BYTES};
use super::{Consensus, RaftMember};
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Instant, Runtime, lock, select, timeout};
use crate::store::codec::peer::{Refusal, Ticket};
use crate::types::LogPosition;

/// Time for which a proposal keeps its place in the write window although its client does not wait for the commit any more.
const LINGER: Duration = Duration::from_secs(10);

/// The position of a proposal, once it is committed.
type Outcome = Result<LogPosition, Refusal>;

/// The call for one proposal.
struct Propose<'a, R: Runtime, P> {
    member: &'a Arc<RaftMember<R>>,
    deadline: Instant,
    /// That of the last attempt. Keeping it keeps the order of large proposals through a change of leader.
    place: Mutex<Option<Place>>,
    envelope: Bytes,
    is_pending: P,
}

impl<R: Runtime, P: Fn() -> bool + Sync> Call for Propose<'_, R, P> {
    type Response = LogPosition;
    const IS_EAGER: bool = true;

    async fn attempt(&self, leader: Leader) -> Result<LogPosition, Miss> {
        let (member, envelope) = (self.member, &self.envelope);
        if envelope.len() <= knob!(SMALL_BYTES, 40) {
            return member.propose_to(leader, envelope.clone()).await;
        }
        let kept = lock(&self.place).take();
        let place = match kept {
            Some(place) => place,
            None => member.write_window.admit(envelope.len(), R::now(), self.deadline).await,
        };
        let keep = |(miss, place)| {
            *lock(&self.place) = Some(place);
            miss
        };
        let Some(leader) = member.leadership.current() else {
            return Err(keep((Refusal::NotLeader.into(), place)));
        };
        let (sender, outcome) = oneshot::channel();
        R::spawn_detached(
            "large proposal",
            member.clone().propose_large(leader, envelope.clone(), place, sender),
        );
        outcome.await.map_err(|_| Refusal::Unknown)?.map_err(keep)
    }

    fn is_pending(&self) -> bool {
        (self.is_pending)()
    }
}

impl<R: Runtime> Consensus<R> {
    /// Proposes an encoded envelope. Returns its log position once it is committed. A proposal is repeated
    /// only after refusals that prove that no member appended it.
    ///
    /// An attempt may outlast `deadline`: the caller needs a timeout.
    #[cfg(any(test, mutants))]
    pub fn propose(
        &self,
        envelope: Bytes,
        deadline: Instant,
    ) -> impl Future<Output = Result<LogPosition, CallError>> + Send {
        self.propose_pending(envelope, deadline, || false).map(|outcome| outcome.map_err(CallError::from))
    }

    /// The same, but a proposal that was lost with a leader or a connection is repeated, too. `is_pending` tells whether
    /// the sink has yet to receive it.
    pub(crate) fn propose_pending(
        &self,
        envelope: Bytes,
        deadline: Instant,
        is_pending: impl Fn() -> bool + Send + Sync,
    ) -> impl Future<Output = Result<LogPosition, ProposalError>> + Send {
        // Not an `async fn`, which would hold the envelope twice.
        let request =
            Propose { member: &self.member, deadline, place: Mutex::default(), envelope, is_pending };
        async move { request.member.call_with_retries(&request, deadline).await }
    }

    /// Proposes on this member only, once. For entries that are valid only from the leader itself.
    pub async fn propose_here(&self, envelope: Bytes) -> Result<LogPosition, Refusal> {
        self.member.submit(envelope, self.member.leadership.term()).await?.await
    }
}

impl<R: Runtime> RaftMember<R> {
    async fn propose_to(&self, leader: Leader, envelope: Bytes) -> Result<LogPosition, Miss> {
        if leader.id != self.local.member_id {
            let outcome = self.forwarded_proposals.push(ForwardedProposal { leader, envelope });
            return outcome.await.unwrap_or(Err(Refusal::Unknown.into()));
        }
        match self.submit(envelope, leader.term).await?.await {
            Err(Refusal::Unknown) => Err(Box::pin(self.settle_own(leader.term)).await),
            outcome => Ok(outcome?),
        }
    }

    /// Keeps `place` until this member has applied the proposal. Its bytes stay in flight even if the client gives up.
    async fn propose_large(
        self: Arc<Self>,
        leader: Leader,
        envelope: Bytes,
        place: Place,
        mut client: oneshot::Sender<Result<LogPosition, (Miss, Place)>>,
    ) {
        let (sent, mut proposal) = (R::now(), pin!(self.propose_to(leader, envelope)));
        let outcome = match select(&mut proposal, client.closed()).await {
            Either::First(outcome) => Some(outcome),
            Either::Second(()) => timeout::<R, _>(LINGER, proposal).await,
        };
        if let Some(outcome) = outcome {
            let position = match outcome {
                Ok(position) => position,
                Err(miss) => return drop(client.send(Err((miss, place)))),
            };
            let _ = client.send(Ok(position));
            if let Some(applied) = self.store.applied.wait(position.index) {
                timeout::<R, _>(LINGER, applied).await;
            }
        }
        place.delivered(sent, R::now());
    }

    /// Hands a proposal to openraft, which appends it only if this member leads in `term`. Returns the wait for its
    /// outcome.
    async fn submit(
        &self,
        envelope: Bytes,
        term: u64,
    ) -> Result<impl Future<Output = Outcome> + use<R>, Refusal> {
        if self.is_stopped() {
            return Err(Refusal::Stopped);
        }
        let (responder, committed) = ProgressResponder::complete_only();
        let write = self.raft.write(Proposal(envelope)).responder(responder);
        let accepted = write.with_leader(CommittedLeaderId::new(term)).into_future();
        accepted.await.map_err(|_| Refusal::Stopped)?;
        Ok(committed.map(|result| outcome::<R>(result.ok())))
    }

    /// Proposes many envelopes on this member at once, if `ticket` is valid. The outcomes are in their order.
    pub async fn propose_many(&self, envelopes: Vec<Bytes>, ticket: Ticket) -> Vec<Outcome> {
        let admission = match self.tickets.admit(ticket).await {
            Ok(admission) => admission,
            Err(refusal) => return vec![Err(refusal); envelopes.len()],
        };
        let (responders, commits): (Vec<_>, Vec<_>) =
            envelopes.iter().map(|_| ProgressResponder::complete_only()).unzip();
        let writes: Vec<_> =
            envelopes.into_iter().map(Proposal).zip(responders.into_iter().map(Some)).collect();
        let accepted = self.raft.write_many(writes).with_leader(CommittedLeaderId::new(ticket.term));
        if self.is_stopped() || accepted.await.is_err() {
            return vec![Err(Refusal::Stopped); commits.len()];
        }
        drop(admission);
        let mut outcomes = Vec::with_capacity(commits.len());
        for committed in commits {
            outcomes.push(outcome::<R>(committed.await.ok()));
        }
        outcomes
    }
}

/// `result` is `None` if openraft has ended without one.
fn outcome<R: Runtime>(result: Option<ClientWriteResult<TypeConfig<R>>>) -> Outcome {
    match result.ok_or(Refusal::Unknown)? {
        Ok(response) => Ok(type_config::position(&response.log_id)),
        Err(error) => Err(refusal::<R>(&error)),
    }
}

/// The refusal that an error of openraft stands for. Only `ForwardToLeader` proves that the proposal was
/// not appended. A discarded entry was appended and then replaced by another leader's log or snapshot;
/// other members may have committed it, so a repeated proposal could be applied twice.
fn refusal<R: Runtime>(error: &ClientWriteError<TypeConfig<R>>) -> Refusal {
    sometimes!(
        "the entry of a proposal is replaced by another leader",
        matches!(error, ClientWriteError::LogEntryDiscarded(_))
    );
    match error {
        ClientWriteError::ForwardToLeader(_) => Refusal::NotLeader,
        ClientWriteError::LogEntryDiscarded(_) if mutant!(DiscardedEntryRetried) => Refusal::NotLeader,
        ClientWriteError::LogEntryDiscarded(_)
        | ClientWriteError::ChangeMembershipError(_)
        | ClientWriteError::PreconditionFailed(_) => Refusal::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use openraft::errors::ForwardToLeader;

    use super::*;
    use crate::runtime::memory::Memory;

    #[test]
    fn a_discarded_entry_has_an_unknown_outcome() {
        type Write = ClientWriteError<TypeConfig<Memory>>;
        let leader = ForwardToLeader::empty;
        assert_eq!(refusal(&Write::ForwardToLeader(leader())), Refusal::NotLeader);
        assert_eq!(refusal(&Write::LogEntryDiscarded(leader())), Refusal::Unknown);
        assert!(!CallError::Unknown.is_definite());
    }
}
