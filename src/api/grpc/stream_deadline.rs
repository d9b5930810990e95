//! Time limits of a stream: the client's deadline, and the longest time without a leader.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::node::Node;
use crate::runtime::{Instant, Runtime};
use crate::types::Error;

/// A stream that requires a leader ends after this many election timeouts without one (etcd:M1).
const MAX_LEADERLESS_CHECKS: u32 = 3;

/// Ends a stream at the client's deadline or, if the client requires a leader, after too long without one.
pub struct StreamDeadline<R: Runtime> {
    deadline: Option<Pin<Box<R::Sleep>>>,
    /// The next leader check, one election timeout after the last. `None` if the client requires no leader.
    leader_check: Option<Pin<Box<R::Sleep>>>,
    /// Consecutive checks without a leader.
    leaderless_checks: u32,
    /// Whether the stream gets nothing while this member's disk hangs, so that its client should move on.
    needs_disk: bool,
}

impl<R: Runtime> StreamDeadline<R> {
    pub fn new(node: &Node<R>, deadline: Option<Instant>, requires_leader: bool) -> Self {
        StreamDeadline {
            deadline: deadline.map(|deadline| Box::pin(R::sleep_until(deadline))),
            leader_check: requires_leader.then(|| Box::pin(R::sleep(election_timeout(node)))),
            leaderless_checks: 0,
            needs_disk: true,
        }
    }

    /// For a stream that the leader serves.
    pub fn without_disk(self) -> Self {
        StreamDeadline { needs_disk: false, ..self }
    }

    /// Completes with the reason when the stream must end. Cancel safe.
    pub async fn expired(&mut self, node: &Node<R>) -> Error {
        poll_fn(|cx| self.poll_expired(node, cx)).await
    }

    /// Like [`StreamDeadline::expired`], for bodies.
    pub fn poll_expired(&mut self, node: &Node<R>, cx: &mut Context<'_>) -> Poll<Error> {
        if let Some(deadline) = &mut self.deadline
            && deadline.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Error::DeadlineExceeded);
        }
        let Some(leader_check) = &mut self.leader_check else { return Poll::Pending };
        while self.leaderless_checks < MAX_LEADERLESS_CHECKS {
            ready!(leader_check.as_mut().poll(cx));
            *leader_check = Box::pin(R::sleep(election_timeout(node)));
            let is_led = node.has_leader() || node.hears_leader() && !(self.needs_disk && node.is_stalled());
            self.leaderless_checks = if is_led { 0 } else { self.leaderless_checks + 1 };
        }
        sometimes!("a stream ends because it requires a leader");
        Poll::Ready(Error::NoLeader)
    }
}

fn election_timeout<R: Runtime>(node: &Node<R>) -> Duration {
    Duration::from_millis(node.config().election_timeout_ms)
}
