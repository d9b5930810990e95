//! Proposals forwarded to the leader. Queued proposals share one message, and many messages may be in
//! flight.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::RaftMember;
use super::leader_call::Miss;
use super::peer::LinkError;
use super::tickets::Sent;
use super::view::Leader;
use crate::runtime::channel::batch_queue::Queued;
use crate::runtime::channel::{BatchQueue, Pace};
use crate::runtime::{Either, Runtime, select};
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request, Ticket};
use crate::types::LogPosition;

/// Size of a message after which no more proposals are added to it.
const MESSAGE_BYTES: usize = 1024 * 1024;
/// Messages in flight beyond which proposals wait to share one. The leader serves only a few hundred at a time.
const EAGER_MESSAGES: usize = 64;
/// Timeout of a message. The proposals in it have deadlines of their own.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A proposal for another member.
pub(super) struct ForwardedProposal {
    pub leader: Leader,
    pub envelope: Bytes,
}

type Outcome = Result<LogPosition, Miss>;
type Batch = Vec<Queued<ForwardedProposal, Outcome>>;

/// Proposals that wait for the next message. The node bounds their number.
pub(super) type ProposalQueue = BatchQueue<ForwardedProposal, Outcome>;

impl<R: Runtime> RaftMember<R> {
    /// Forwards queued proposals. Runs until its task is dropped.
    pub async fn forward_proposals(self: Arc<Self>) {
        let begin = || self.forward_batch(take_batch(&self.forwarded_proposals));
        match Pace::new(knob!(EAGER_MESSAGES, 1)).serve::<R, _, _, _>(&self.forwarded_proposals, begin).await {}
    }

    async fn forward_batch(&self, batch: Batch) {
        let Some(leader) = batch.first().map(|queued| queued.request.leader) else { return };
        assert!(batch.iter().all(|queued| queued.request.leader == leader), "a batch is for one leader");
        let (envelopes, senders): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|queued| (queued.request.envelope, queued.response)).unzip();
        let (reply, sent) = self.forward(leader, |ticket| Request::Forward(ticket, envelopes)).await;
        sometimes!("a link breaks while it forwards proposals", reply == Err(Refusal::Unknown));
        let (mut outcomes, otherwise) = match reply {
            Ok(Reply::Forwarded(outcomes)) => (outcomes.into_iter(), Refusal::Unknown),
            other => (Vec::new().into_iter(), other.err().unwrap_or(Refusal::Unknown)),
        };
        let mut unknown = Vec::new();
        for sender in senders {
            match outcomes.next().unwrap_or(Err(otherwise)) {
                Err(Refusal::Unknown) => unknown.push(sender),
                outcome => {
                    // Sending fails if the client gave up, or if this member applied the entry before the reply.
                    let _ = sender.send(outcome.map_err(Miss::from));
                }
            }
        }
        if unknown.is_empty() {
            return;
        }
        let abandoned = async {
            for sender in &mut unknown {
                sender.closed().await;
            }
        };
        if let Either::Second(miss) = select(abandoned, Box::pin(self.settle(sent))).await {
            for sender in unknown {
                let _ = sender.send(Err(miss));
            }
        }
    }

    /// Sends proposals to another member, under a ticket. Errors: NotLeader if they were not sent; Unknown, after which
    /// [`RaftMember::settle`] finds out more.
    pub(super) async fn forward(
        &self,
        leader: Leader,
        message: impl FnOnce(Ticket) -> Request,
    ) -> (Result<Reply, Refusal>, Sent) {
        let sent = self.begin_attempt(leader);
        let call = self.peers.call(leader.id, Purpose::Forward, message(sent.ticket), TIMEOUT);
        let reply = match select(call, self.leadership.replaced(leader)).await {
            Either::First(Ok(reply)) => Ok(reply),
            Either::First(Err(LinkError::Unreachable(_))) => Err(Refusal::NotLeader),
            Either::First(Err(LinkError::Broken(_))) | Either::Second(()) => Err(Refusal::Unknown),
        };
        (reply, sent)
    }
}

/// The proposals of the next message: those for the first one's leader, up to [`MESSAGE_BYTES`].
fn take_batch(queue: &ProposalQueue) -> Batch {
    let (mut leader, mut bytes) = (None, 0);
    queue.take_while(|proposal| {
        let fits =
            bytes < knob!(MESSAGE_BYTES, 100) && *leader.get_or_insert(proposal.leader) == proposal.leader;
        bytes += proposal.envelope.len();
        fits
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_bounded_and_has_one_leader() {
        let queue = ProposalQueue::default();
        let large = Bytes::from(vec![0; MESSAGE_BYTES]);
        for (leader, envelope) in [(1, Bytes::new()), (1, large.clone()), (1, Bytes::new()), (2, large)] {
            drop(queue.push(ForwardedProposal { leader: Leader { id: leader, term: 1 }, envelope }));
        }
        let sizes = std::iter::from_fn(|| Some(take_batch(&queue).len()).filter(|size| *size > 0));
        assert_eq!(sizes.collect::<Vec<_>>(), [2, 1, 1]);
    }
}
