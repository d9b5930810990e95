//! Calls to the leader: a request is served here if this member leads, else forwarded by one hop. After a
//! refusal the leader is looked up and called again, until a deadline.

use std::time::Duration;

use bytes::Bytes;

use super::view::Leader;
use super::{Consensus, RaftMember};
use crate::runtime::{Either, Instant, Runtime, select, timeout};
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request};
use crate::types::limits::request_timeout_ms;

/// Pause after a refusal.
const RETRY: Duration = Duration::from_millis(10);

/// A request that only the leader can serve.
///
/// A call repeats the request after every refusal except [`Refusal::Unknown`]. An implementation must
/// therefore return `Unknown` if the request may have taken effect and must not do so twice, as a write.
pub trait LeaderRequest: Sync {
    /// The leader's response.
    type Response: Send;
    /// Serves the request on this member, which leads.
    fn serve(&self) -> impl Future<Output = Result<Self::Response, Refusal>> + Send;
    /// Forwards the request to `leader`, another member.
    fn forward(&self, leader: u64) -> impl Future<Output = Result<Self::Response, Refusal>> + Send;
}

/// The reason why a call to the leader failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// No leader accepted the request before the deadline. A proposal is not in the log.
    #[error("no leader accepted the request in time")]
    NoLeader,
    /// The outcome is unknown. A proposal may be in the log.
    #[error("the outcome is unknown")]
    Unknown,
    /// This member stops. A proposal is not in the log.
    #[error("the member is stopping")]
    Stopped,
}

impl CallError {
    /// Whether the proposal is certainly not in the log.
    #[cfg(any(test, mutants))]
    pub fn is_definite(self) -> bool {
        !matches!(self, CallError::Unknown)
    }
}

/// The reason why one attempt has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Miss {
    Refused(Refusal),
    /// There was no reply, but this member has applied every log entry that could be the proposal.
    Passed,
    /// The same, but a snapshot stood for some of them.
    Skipped,
}

impl From<Refusal> for Miss {
    fn from(refusal: Refusal) -> Self {
        Miss::Refused(refusal)
    }
}

/// The reason why the log position of a proposal is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProposalError {
    /// After [`CallError::Unknown`] this member has applied the proposal, or may still apply it.
    Call(CallError),
    /// The proposal may be in a snapshot that this member has installed. It will never learn the outcome.
    Skipped,
}

impl From<ProposalError> for CallError {
    fn from(error: ProposalError) -> Self {
        match error {
            ProposalError::Call(error) => error,
            ProposalError::Skipped => CallError::Unknown,
        }
    }
}

/// The attempts of one call.
pub(super) trait Call: Sync {
    type Response: Send;

    /// Whether the call may go to a leader for which this member has not saved its vote yet.
    const IS_EAGER: bool = false;

    /// One attempt at `leader`, which may be this member.
    fn attempt(&self, leader: Leader) -> impl Future<Output = Result<Self::Response, Miss>> + Send;

    /// Whether the call is a proposal that this member has certainly not applied.
    fn is_pending(&self) -> bool {
        false
    }
}

/// A [`LeaderRequest`] of the member with the id `own`.
struct Requested<'a, Q> {
    request: &'a Q,
    own: u64,
}

impl<Q: LeaderRequest> Call for Requested<'_, Q> {
    type Response = Q::Response;
    const IS_EAGER: bool = true;

    async fn attempt(&self, leader: Leader) -> Result<Q::Response, Miss> {
        let request = self.request;
        Ok(if leader.id == self.own { request.serve().await? } else { request.forward(leader.id).await? })
    }
}

impl<R: Runtime> Consensus<R> {
    /// Calls the leader until it responds or `deadline` passes. Errors: NoLeader, Stopped; Unknown for a
    /// request that must not be repeated.
    pub async fn call_leader<Q: LeaderRequest>(
        &self,
        request: &Q,
        deadline: Instant,
    ) -> Result<Q::Response, CallError> {
        let call = Requested { request, own: self.member.local.member_id };
        let in_time = timeout::<R, _>(deadline - R::now(), self.member.call_with_retries(&call, deadline));
        Ok(in_time.await.ok_or(CallError::NoLeader)??)
    }

    /// Sends a small request that the leader answers from memory, on the link of the heartbeats, which no write delays.
    /// `None` if the leader is unknown, is this member, or does not reply before it is replaced.
    pub(crate) async fn ask_leader(&self, message: Request) -> Option<Reply> {
        self.member.send_to_leader(Purpose::Control, message).await
    }

    /// Whether a proposal would be forwarded now.
    pub(crate) fn forwards(&self) -> bool {
        self.member.other_leader().is_some()
    }

    /// The leader's result of [`Request::Read`]. `None` as with [`Consensus::ask_leader`], or at `deadline`.
    pub(crate) async fn read_at_leader(
        &self,
        purpose: Purpose,
        question: Bytes,
        deadline: Instant,
    ) -> Option<Bytes> {
        let (RaftMember { leadership, peers, .. }, leader) = (&*self.member, self.member.other_leader()?);
        let link = peers.link(leader.id, self.member.open_way(leader, purpose)).ok()?;
        let answer = select(link.submit(Request::Read(question)), leadership.superseded(leader));
        match timeout::<R, _>(deadline - R::now(), answer).await? {
            Either::First(Ok(Ok(Reply::Read(result)))) => Some(result),
            _ => None,
        }
    }

    /// Any member's result of [`Request::Read`]. `None` if it has none within `limit`.
    pub(crate) async fn ask(&self, member: u64, question: Bytes, limit: Duration) -> Option<Bytes> {
        let link = self.member.peers.link(member, Purpose::Control).ok()?;
        match timeout::<R, _>(limit, link.submit(Request::Read(question))).await? {
            Ok(Ok(Reply::Read(result))) => Some(result),
            _ => None,
        }
    }

    /// Sends one message to another member. `None` if it does not reply.
    pub async fn send_to(&self, member: u64, message: Request) -> Option<Reply> {
        let link = self.member.peers.link(member, Purpose::Control).ok()?;
        link.call::<R>(message, self.member.leadership.election_timeout).await.ok()
    }
}

impl<R: Runtime> RaftMember<R> {
    /// As [`Consensus::call_leader`], without a timer: an attempt may outlast `deadline`.
    pub async fn call_with_retries<C: Call>(
        &self,
        call: &C,
        deadline: Instant,
    ) -> Result<C::Response, ProposalError> {
        loop {
            let unsaved = C::IS_EAGER.then(|| self.leadership.unsaved()).flatten();
            let outcome = match unsaved.or_else(|| self.leadership.current()) {
                Some(leader) => call.attempt(leader).await,
                None => Err(Refusal::NotLeader.into()),
            };
            let miss = match outcome {
                Ok(response) => return Ok(response),
                Err(miss) => miss,
            };
            match miss {
                Miss::Refused(Refusal::NotLeader | Refusal::Stopped) => {}
                Miss::Passed if call.is_pending() => {
                    sometimes!("a lost proposal is sent again");
                }
                Miss::Skipped if call.is_pending() => return Err(ProposalError::Skipped),
                Miss::Refused(Refusal::Unknown) | Miss::Passed | Miss::Skipped => {
                    return Err(ProposalError::Call(CallError::Unknown));
                }
            }
            if self.is_stopped() {
                return Err(ProposalError::Call(CallError::Stopped));
            }
            if R::now() >= deadline {
                return Err(ProposalError::Call(CallError::NoLeader));
            }
            R::sleep_until(deadline.min(R::now() + RETRY)).await;
        }
    }

    /// The newest leader that this member has heard of, unless it is this member.
    fn other_leader(&self) -> Option<Leader> {
        self.leadership
            .unsaved()
            .or(self.leadership.current())
            .filter(|leader| leader.id != self.local.member_id)
    }

    /// The link for a request to `leader`. After a partition the control link may still wait for a dial that was lost, and
    /// reads and keep-alives must not take longer than writes.
    fn open_way(&self, leader: Leader, preferred: Purpose) -> Purpose {
        if self.peers.connected_since(leader.id).is_some() { preferred } else { Purpose::Forward }
    }

    /// As [`Consensus::ask_leader`]. `None` also if this member has become the leader.
    pub async fn send_to_leader(&self, purpose: Purpose, message: Request) -> Option<Reply> {
        // This member may have become the leader since the request was queued. The next attempt is served here.
        let leader = self.other_leader()?;
        let limit =
            Duration::from_millis(request_timeout_ms(self.leadership.election_timeout.as_millis() as u64));
        let call = self.peers.call(leader.id, self.open_way(leader, purpose), message, limit);
        match select(call, self.leadership.superseded(leader)).await {
            Either::First(reply) => reply.ok(),
            Either::Second(()) => None,
        }
    }
}
