//! One stream of keep-alives. They are served concurrently and answered in order of arrival.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, StreamExt};

use super::super::Node;
use super::super::api::{Header, RequestContext};
use super::leader::KeepAliveOutcome;
use crate::runtime::channel::oneshot;
use crate::runtime::{Instant, Runtime};
use crate::types::{Error, LeaseId};

/// The response to one keep-alive.
#[derive(Clone, Copy, Debug)]
pub struct KeepAliveResponse {
    /// The lease.
    pub id: LeaseId,
    /// Its granted TTL in seconds, 0 if there is no such lease.
    pub ttl: i64,
    /// The header at the time of the request.
    pub header: Header,
}

/// A stream of keep-alives.
///
/// A keep-alive is first submitted to the leader once, which needs neither a box nor a timer of its own. If
/// that fails, it becomes a full call that is repeated until its deadline.
pub struct KeepAliveSession<R: Runtime> {
    node: Node<R>,
    context: RequestContext,
    /// Checked for every message.
    token: Option<Arc<str>>,
    /// Full calls. Invariant: all are older than those in `submitted`.
    calls: FuturesOrdered<BoxFuture<'static, Result<KeepAliveResponse, Error>>>,
    submitted: VecDeque<Submitted>,
    /// Runs until the deadline of the oldest in `submitted`, or an earlier one.
    timer: Option<Pin<Box<R::Sleep>>>,
}

/// A keep-alive that was submitted to the leader once.
struct Submitted {
    id: LeaseId,
    header: Header,
    deadline: Instant,
    outcome: oneshot::Receiver<KeepAliveOutcome>,
}

impl<R: Runtime> Node<R> {
    /// Opens a stream of Lease.LeaseKeepAlive (etcd:L5) for the user of `token`.
    pub fn keep_alive_session(
        &self,
        context: RequestContext,
        token: Option<Arc<str>>,
    ) -> KeepAliveSession<R> {
        KeepAliveSession {
            node: self.clone(),
            context,
            token,
            calls: FuturesOrdered::new(),
            submitted: VecDeque::new(),
            timer: None,
        }
    }
}

impl<R: Runtime> KeepAliveSession<R> {
    /// The number of keep-alives without a response.
    pub fn len(&self) -> usize {
        self.calls.len() + self.submitted.len()
    }

    /// Whether every keep-alive has its response.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Accepts one keep-alive.
    pub fn keep_alive(&mut self, id: LeaseId) {
        if self.token.is_none()
            && let Some(revision) = self.node.unchecked_revision()
            && let Some(outcome) = self.node.lease_leader().submit_keep_alive(id)
        {
            let (header, deadline) = (self.node.newest_header(revision), self.node.deadline(self.context));
            self.submitted.push_back(Submitted { id, header, deadline, outcome });
            return;
        }
        self.call_submitted();
        let (node, mut context, token) = (self.node.clone(), self.context, self.token.clone());
        self.calls.push_back(Box::pin(async move {
            if let Some(token) = token {
                context.login = node.identify(&token, context).await?;
            }
            let (ttl, header) = node.lease_keep_alive(id, context).await?;
            Ok(KeepAliveResponse { id, ttl, header })
        }));
    }

    /// The next response. Pending also without keep-alives. Errors: as [`Node::lease_keep_alive`];
    /// InvalidAuthToken (etcd:A5).
    pub fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Result<KeepAliveResponse, Error>> {
        loop {
            if !self.calls.is_empty() {
                return match ready!(self.calls.poll_next_unpin(cx)) {
                    Some(response) => Poll::Ready(response),
                    None => Poll::Pending,
                };
            }
            let Some(oldest) = self.submitted.front_mut() else { return Poll::Pending };
            match Pin::new(&mut oldest.outcome).poll(cx) {
                Poll::Ready(Ok(Ok(ttl))) => {
                    let response = KeepAliveResponse { id: oldest.id, ttl, header: oldest.header };
                    self.submitted.pop_front();
                    return Poll::Ready(Ok(response));
                }
                Poll::Ready(_) => {
                    // The channel has given its value. A closed one makes the call start at once.
                    oldest.outcome = oneshot::channel().1;
                    self.call_submitted();
                }
                Poll::Pending => return self.poll_timer(cx).map(Err),
            }
        }
    }

    /// Turns the submitted keep-alives into full calls. Renewing a lease twice has the effect of renewing it
    /// once.
    fn call_submitted(&mut self) {
        for Submitted { id, header, deadline, outcome } in self.submitted.drain(..) {
            let (node, context) = (self.node.clone(), self.context);
            self.calls.push_back(Box::pin(async move {
                let renewed = node.lease_leader().finish_keep_alive(outcome, id, deadline).await;
                let ttl = renewed.map_err(|error| node.call_error(error, context))?;
                Ok(KeepAliveResponse { id, ttl, header })
            }));
        }
        self.timer = None;
    }

    /// Completes after the deadline of the oldest submitted keep-alive. Later ones have later deadlines.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<Error> {
        while let Some(oldest) = self.submitted.front() {
            let deadline = oldest.deadline;
            let timer = self.timer.get_or_insert_with(|| Box::pin(R::sleep_until(deadline)));
            ready!(timer.as_mut().poll(cx));
            self.timer = None;
            if R::now() >= deadline {
                self.submitted.pop_front();
                return Poll::Ready(self.node.timed_out(self.context));
            }
        }
        Poll::Pending
    }
}
