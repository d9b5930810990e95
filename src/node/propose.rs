//! Writes: a command gets a request id and goes through the log. Its outcome comes from this member's own
//! apply or preview, so that a later read on this member sees the write. `lagging_write` is the exception.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future;

use super::Node;
use super::api::{Header, RequestContext, unexpected};
use super::pending::SMALL_PROPOSAL_BYTES;
use super::sharing::abandoned::TrackedWrite;
use super::space::Promise;
use super::v2::Hub;
use crate::raft::{CallError, ProposalError, SMALL_BYTES};
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Instant, Observation, Runtime, select, timeout};
use crate::state::v2;
use crate::state::{Applied, reads_values};
use crate::store::codec::{self, envelope};
use crate::types::{
    AuthCommand, Caller, Command, CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Duty, Envelope,
    Error, LogPosition, Operation, PutRequest, PutResponse, RequestId, Response, TxnRequest, TxnResponse,
};

/// Values in the responses may stay on the disk. To read them, the caller needs a hold from before its call.
impl<R: Runtime> Node<R> {
    /// KV.Put through the log.
    pub(crate) async fn execute_put(
        &self,
        request: PutRequest,
        context: RequestContext,
    ) -> Result<(PutResponse, Header), Error> {
        match self.propose(Command::Put(request), context).await? {
            (Response::Put(response), header) => Ok((response, header)),
            (other, _) => unexpected(&other),
        }
    }

    /// KV.DeleteRange through the log.
    pub(crate) async fn execute_delete_range(
        &self,
        request: DeleteRangeRequest,
        context: RequestContext,
    ) -> Result<(DeleteRangeResponse, Header), Error> {
        match self.propose(Command::DeleteRange(request), context).await? {
            (Response::DeleteRange(response), header) => Ok((response, header)),
            (other, _) => unexpected(&other),
        }
    }

    /// KV.Txn: through the log if it writes or nests, else as a read (etcd:T8–T10).
    pub(crate) async fn execute_txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> Result<(TxnResponse, Header), Error> {
        if request.is_read_only() {
            return self.read_txn(request, context).await;
        }
        match self.propose(Command::Txn(request), context).await? {
            (Response::Txn(response), header) => Ok((response, header)),
            (other, _) => unexpected(&other),
        }
    }

    /// KV.Compact through the log, for root and [`Duty::Compact`] (etcd:C6); `physical` waits for the removal on this member
    /// (etcd:C3).
    pub async fn compact(
        &self,
        request: CompactionRequest,
        context: RequestContext,
    ) -> Result<Header, Error> {
        self.permit_duty(context, Duty::Compact)?;
        let (_, header) = self.propose(Command::Compaction(request), context).await?;
        if request.physical {
            // Only the client's own deadline limits this wait. The compaction has succeeded either way.
            let removed = self.inner.consensus.wait_removed(request.revision);
            match context.deadline {
                Some(deadline) => {
                    timeout::<R, _>(deadline - R::now(), removed).await.ok_or(Error::DeadlineExceeded)?
                }
                None => removed.await,
            }
        }
        Ok(header)
    }

    /// Proposes a command and waits until this member has applied it.
    ///
    /// Errors: those of the command; NoSpace; TooManyRequests, RequestTooLarge; Timeout or DeadlineExceeded, after
    /// which the outcome is unknown. A write is sent again only once it is certainly lost (`raft/tickets`).
    ///
    /// The caller's permission to change keys, leases, users and roles is checked here, and again by apply
    /// (`state/authorize`). For all other commands the caller of this method checks permission first.
    #[doc(hidden)]
    pub async fn propose(
        &self,
        command: Command,
        context: RequestContext,
    ) -> Result<(Response, Header), Error> {
        self.permit_proposal(&command, context).await?;
        self.admit_proposal(&command, context).await?;
        let (needed_bytes, may_be_repeated) = match &command {
            // Only the proposer refuses these, because apply accepts them under an alarm.
            Command::Auth(change) => (self.view().auth().space_bytes(change) as usize, false),
            other => (other.space_bytes(), context.client.is_some()),
        };
        // A repeated write must get the outcome of the first attempt, which only the log tells.
        if needed_bytes > 0 && !self.inner.space.has_space(needed_bytes) && !may_be_repeated {
            self.space_guard().admit(needed_bytes, context).await?;
        }
        if reads_values(&command) {
            Box::pin(self.require_values(&command, context)).await?;
        }
        let memory = match self.inner.space.memory.promise(&command) {
            Some(promise) => promise,
            None => self.space_guard().admit_to_memory(&command, context).await?,
        };
        let (kind, writes_keys) = ((name(&command), Operation::of(&command)), writes_keys(&command));
        let (pending, bytes, outcome) = self.register(command, context)?;
        let rescue =
            self.rescue_write(pending.request_id, writes_keys && bytes.len() <= SMALL_BYTES, context);
        let Either::Second(applied) =
            select(rescue, self.commit(kind, (&pending, bytes, outcome), &memory, context)).await;
        self.respond(applied?, pending.request_id, context).await
    }

    /// The same for a command of the v2 API, whose outcome `hub` gets. Apply checks the caller's permission.
    pub(super) async fn propose_v2(
        &self,
        command: v2::Command,
        hub: &Hub<R>,
        context: RequestContext,
    ) -> v2::Outcome {
        let memory = self.space_guard().admit_v2(&command, context).await?;
        let (pending, bytes, outcome) = self.register_encoded(true, context, |request_id| {
            Ok(codec::v2::encode_command(request_id, &command))
        })?;
        drop(command);
        let awaited = hub.await_outcome(pending.request_id);
        self.commit(("v2 write", None), (&pending, bytes, outcome), &memory, context).await?;
        awaited.take()
    }

    /// Passes a proposal that has its memory to the log, and waits until this member has applied it.
    async fn commit(
        &self,
        kind: RequestKind,
        (pending, bytes, mut outcome): (&PendingRequest<'_, R>, Bytes, oneshot::Receiver<Applied>),
        _memory: &Promise<'_>,
        context: RequestContext,
    ) -> Result<Applied, Error> {
        let deadline = self.deadline(context);
        if buggify!("slow proposal") {
            R::sleep(Duration::from_millis(20)).await;
        }
        let mut committed = None;
        let completed = async {
            mutant!(AnswerBeforeApply =>
                return super::mutants::respond_early(self, outcome, bytes, context).await);
            let accepted = self.inner.consensus.propose_pending(bytes, deadline, || pending.is_open());
            // The entry can be applied before `accepted` completes, so both are awaited.
            let applied = match select(&mut outcome, accepted).await {
                Either::First(applied) => applied,
                Either::Second(Err(ProposalError::Call(CallError::Unknown)))
                    if mutant!(AppendedWriteRefused) =>
                {
                    return Err(Error::TooManyRequests);
                }
                Either::Second(accepted) => {
                    pending.left_consensus(accepted, context)?;
                    committed = Some(R::now());
                    outcome.await
                }
            };
            applied.map_err(|_| self.without_outcome())
        };
        mutant!(DeadlineIgnored => let deadline = deadline + std::time::Duration::from_secs(10));
        let begin = R::now();
        let in_time = timeout::<R, _>(deadline - begin, completed).await;
        let is_success = matches!(in_time, Some(Ok(_)));
        match committed {
            Some(at) => self.note_time(kind, is_success, begin, &[("commit", at), ("apply", R::now())]),
            None => self.note_time(kind, is_success, begin, &[("commit and apply", R::now())]),
        }
        in_time.unwrap_or_else(|| Err(self.timed_out(context)))
    }

    /// The error of a proposal whose outcome will never come: the member has stopped, or a snapshot has covered it.
    pub(super) fn without_outcome(&self) -> Error {
        if self.inner.published.pending().is_closed() {
            return Error::Stopped;
        }
        sometimes!("a snapshot covers a write whose client waits");
        self.inner.metrics.failed_proposals.increment();
        Error::Timeout
    }

    /// Counts the time of a request and of its stages, and logs a slow one. `stages` have their names and ends.
    pub(super) fn note_time(
        &self,
        (name, operation): RequestKind,
        is_success: bool,
        begin: Instant,
        stages: &[(&'static str, Instant)],
    ) {
        let times = &self.inner.metrics.requests;
        times.observe_stages(is_success, begin, stages);
        if let Some((operation, (_, end))) = operation.zip(stages.last()) {
            times.observe(operation, is_success, *end - begin);
        }
        if !self.note_work(name, begin, stages) {
            self.inner.slow_requests.check(name, begin, stages);
        }
    }

    /// The response to an applied proposal. Not an `async fn`, so that the future of a put does not hold `applied`.
    fn respond(
        &self,
        applied: Applied,
        request_id: RequestId,
        context: RequestContext,
    ) -> impl Future<Output = Result<(Response, Header), Error>> + Send {
        if self.inner.consensus.unapplied_preview().is_some() {
            self.note_shown(applied.revision);
        }
        let respond = move |applied: Applied| {
            R::observe(Observation::Answered { request_id });
            let header = self.header(applied.revision);
            applied.response.map(|response| (response, header))
        };
        if applied.ranges.is_empty() {
            return future::Either::Left(future::ready(respond(applied)));
        }
        future::Either::Right(Box::pin(async move { respond(self.read_ranges(applied, context).await?) }))
    }

    /// Encodes a command and registers it as pending. The receiver gets the outcome once this member has applied it.
    pub(super) fn register(
        &self,
        command: Command,
        context: RequestContext,
    ) -> Result<Registered<'_, R>, Error> {
        // The state copies keys and values, but may keep a slice of another command for good.
        let (is_freed, changes_members) = (writes_keys(&command), matches!(command, Command::Members(_)));
        let mut registered = self.register_encoded(is_freed, context, |request_id| {
            let caller = self.caller(&command, context)?;
            Ok(envelope::encode(&Envelope { request_id, caller, client: context.client, command }))
        })?;
        registered.0.is_proposal = !changes_members;
        Ok(registered)
    }

    fn register_encoded(
        &self,
        is_freed: bool,
        context: RequestContext,
        encode: impl FnOnce(RequestId) -> Result<Bytes, Error>,
    ) -> Result<Registered<'_, R>, Error> {
        let (request_id, outcome) = self.inner.published.pending().register(R::now())?;
        let mut pending = PendingRequest { node: self, request_id, is_proposal: false, write: None };
        R::observe(Observation::Proposed { request_id, trace: context.trace });
        let mut bytes = encode(request_id)?;
        if bytes.len() > self.inner.config.max_request_bytes && !mutant!(LargeWriteAccepted) {
            return Err(Error::RequestTooLarge);
        }
        if bytes.len() > SMALL_PROPOSAL_BYTES {
            self.inner.published.pending().charge(request_id, bytes.len())?;
            pending.write = is_freed.then(|| self.inner.budgets.abandoned().track(&mut bytes)).transpose()?;
        }
        pending.is_proposal = true;
        Ok((pending, bytes, outcome))
    }

    /// The user that the log records for the command. Errors: UserEmpty if authentication is enabled and the
    /// command needs a user; InvalidAuthToken.
    fn caller(&self, command: &Command, context: RequestContext) -> Result<Option<Caller>, Error> {
        if context.login.is_none() {
            let is_checked = self.inner.published.hub().history().auth().is_enabled();
            return if is_checked && needs_caller(command) { Err(Error::UserEmpty) } else { Ok(None) };
        }
        self.view().caller(context.login)
    }

    /// Proposes a command that only the leader may propose, and never forwards it. Errors: NotLeader, after
    /// which the outcome is unknown; Stopped.
    pub(super) async fn propose_as_leader(&self, command: Command) -> Result<Applied, Error> {
        self.propose_own(|request_id| {
            envelope::encode(&Envelope { request_id, caller: None, client: None, command })
        })
        .await
    }

    /// The same for a command of the v2 API.
    pub(super) async fn propose_v2_as_leader(&self, command: v2::Command) -> Result<(), Error> {
        self.propose_own(|request_id| codec::v2::encode_command(request_id, &command)).await.map(drop)
    }

    async fn propose_own(&self, encode: impl FnOnce(RequestId) -> Bytes) -> Result<Applied, Error> {
        let (request_id, mut outcome) = self.inner.published.pending().register_own(R::now());
        let _pending = PendingRequest { node: self, request_id, is_proposal: false, write: None };
        R::observe(Observation::Proposed { request_id, trace: None });
        let bytes = encode(request_id);
        let proposed = async {
            mutant!(DeposedLeaderTicks => return super::mutants::forward_tick(self, bytes).await);
            self.inner.consensus.propose_here(bytes).await.map_err(|_| Error::NotLeader)
        };
        match select(&mut outcome, proposed).await {
            Either::First(applied) => applied.map_err(|_| Error::Stopped),
            Either::Second(Ok(_)) => outcome.await.map_err(|_| Error::Stopped),
            Either::Second(Err(error)) => Err(error),
        }
    }

    /// The client's error for a call to the leader that has failed.
    pub(super) fn call_error(&self, error: CallError, context: RequestContext) -> Error {
        match error {
            CallError::Stopped => Error::Stopped,
            CallError::NoLeader | CallError::Unknown => self.timed_out(context),
        }
    }
}

/// What a request is called in the log, and in etcd's metrics.
type RequestKind = (&'static str, Option<Operation>);

pub(super) type Registered<'a, R> = (PendingRequest<'a, R>, Bytes, oneshot::Receiver<Applied>);

/// Removes the pending proposal on drop, also if the request is cancelled.
pub(super) struct PendingRequest<'a, R: Runtime> {
    node: &'a Node<R>,
    request_id: RequestId,
    /// Whether a client's command goes to the log. As in etcd, a change of members does not count.
    is_proposal: bool,
    write: Option<TrackedWrite>,
}

impl<R: Runtime> PendingRequest<'_, R> {
    /// Whether this member has yet to apply the proposal.
    pub fn is_open(&self) -> bool {
        self.node.inner.published.pending().contains(self.request_id)
    }

    /// Takes what the consensus knows of the proposal. Errors: those for the client, if no outcome is to come.
    pub fn left_consensus(
        &self,
        accepted: Result<LogPosition, ProposalError>,
        context: RequestContext,
    ) -> Result<(), Error> {
        let published = &self.node.inner.published;
        match accepted {
            Ok(position) => published.pending().committed(self.request_id, position.index),
            Err(ProposalError::Skipped) => drop(published.pending().forget(self.request_id)),
            Err(ProposalError::Call(CallError::Unknown)) => {}
            Err(ProposalError::Call(error)) => return Err(self.node.call_error(error, context)),
        }
        Ok(())
    }
}

impl<R: Runtime> Drop for PendingRequest<'_, R> {
    fn drop(&mut self) {
        let is_failed = self.node.inner.published.pending().forget(self.request_id);
        if is_failed && self.is_proposal {
            self.node.inner.metrics.failed_proposals.increment();
            self.write.take().into_iter().for_each(TrackedWrite::abandon);
        }
    }
}

fn writes_keys(command: &Command) -> bool {
    matches!(command, Command::Put(_) | Command::DeleteRange(_) | Command::Txn(_))
}

/// Whether apply checks the permissions of the user.
fn needs_caller(command: &Command) -> bool {
    match command {
        Command::Put(_)
        | Command::DeleteRange(_)
        | Command::Txn(_)
        | Command::LeaseRevoke { .. }
        | Command::Rule(_) => true,
        Command::Auth(change) => !matches!(change, AuthCommand::Authenticate { .. }),
        _ => false,
    }
}

/// The name of a command in the log.
fn name(command: &Command) -> &'static str {
    match command {
        Command::Put(_) => "put",
        Command::DeleteRange(_) => "delete range",
        Command::Txn(_) => "transaction",
        Command::Compaction(_) => "compaction",
        Command::LeaseGrant { .. } => "lease grant",
        Command::LeaseRevoke { .. } => "lease revoke",
        Command::Auth(_) => "change of users or roles",
        Command::Rule(_) => "change of a quota or limit",
        Command::Alarm(_) => "alarm",
        Command::Downgrade(_) => "downgrade",
        _ => "change of members",
    }
}
