//! What logins, leases and space may ask of their member. Each of them owns its state, and reaches the replicated
//! state through these handles alone.

use std::future::Future;

use super::Node;
use super::api::{Header, RequestContext};
use crate::raft::CallError;
use crate::runtime::{Instant, Runtime};
use crate::state::{Applied, View};
use crate::types::{Command, Error, Response};

/// Reads the replicated state.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a, R: Runtime>(&'a Node<R>);

/// Changes the replicated state, through the log.
#[derive(Clone, Copy)]
pub(super) struct Proposer<'a, R: Runtime>(&'a Node<R>);

impl<R: Runtime> Node<R> {
    pub(super) fn reader(&self) -> Reader<'_, R> {
        Reader(self)
    }

    pub(super) fn proposer(&self) -> Proposer<'_, R> {
        Proposer(self)
    }
}

impl<R: Runtime> Reader<'_, R> {
    /// See [`Node::view`].
    pub fn view(self) -> View {
        self.0.view()
    }

    /// See [`Node::read_barrier`].
    pub fn barrier(self, context: RequestContext) -> impl Future<Output = Result<View, Error>> {
        self.0.read_barrier(context)
    }

    /// See [`Node::admit`].
    pub fn admit(self, context: RequestContext) -> impl Future<Output = Result<(), Error>> {
        self.0.admit(context)
    }

    /// See [`Node::may_change_many`].
    pub async fn may_change_many(self, view: &View, command: &Command) -> bool {
        self.0.may_change_many(view, command).await
    }

    /// See [`Node::read_slowly`].
    pub fn read_slowly<T: Send + 'static>(
        self,
        context: RequestContext,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, Error>> {
        self.0.read_slowly(context, work)
    }

    /// Waits until this member has applied the log entry at `index`.
    pub fn applied(self, index: u64, context: RequestContext) -> impl Future<Output = Result<(), CallError>> {
        self.0.inner.consensus.wait_applied(index, self.deadline(context))
    }

    /// See [`Node::warn_of_shortage`].
    pub fn warn_of_shortage(self, message: &'static str) {
        self.0.warn_of_shortage(message);
    }

    /// See [`Node::deadline`].
    pub fn deadline(self, context: RequestContext) -> Instant {
        self.0.deadline(context)
    }

    /// See [`Node::timed_out`].
    pub fn timed_out(self, context: RequestContext) -> Error {
        self.0.timed_out(context)
    }
}

impl<R: Runtime> Proposer<'_, R> {
    /// See [`Node::propose`].
    pub fn propose(
        self,
        command: Command,
        context: RequestContext,
    ) -> impl Future<Output = Result<(Response, Header), Error>> {
        self.0.propose(command, context)
    }

    /// See [`Node::propose_as_leader`].
    pub fn propose_as_leader(self, command: Command) -> impl Future<Output = Result<Applied, Error>> {
        self.0.propose_as_leader(command)
    }

    /// See [`Node::propose_v2_as_leader`].
    pub fn propose_v2_as_leader(
        self,
        command: crate::state::v2::Command,
    ) -> impl Future<Output = Result<(), Error>> {
        self.0.propose_v2_as_leader(command)
    }
}
