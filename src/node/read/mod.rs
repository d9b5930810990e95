//! Reads: a linearizable read waits for a read index, then reads the newest view.
//!
//! A response is measured first, and then encoded as fast as the connection accepts it (`range_scan`). After its first
//! steps, a read waits for `turns`. A sort or a transaction that needs many steps starts again on another thread.
//!
//! A transaction's range reads do not delay later entries. Only the member that responds evaluates them, after the
//! entry is applied, against the state as of each read's place in the transaction.

pub(super) mod at_leader;
pub mod range_scan;
pub(super) mod scratch;
pub(super) mod turns;
pub(super) mod values;

use std::time::Duration;

use futures_util::future::BoxFuture;

use self::at_leader::Served;
use self::turns::ReadTurn;
use super::Node;
use super::api::{Header, RequestContext};
use crate::raft::CallError;
use crate::runtime::{Either, Instant, Runtime, select};
use crate::state::{Applied, ReadSet, View};
use crate::store::Caching;
use crate::types::limits::{MAX_TXN_OPS, request_timeout_ms};
use crate::types::{
    Command, Error, KeyValue, Operation, RangeRequest, RangeResponse, Reads, RequestOp, Steps, TxnRequest,
    TxnResponse,
};

/// Whether a read-only transaction needs no read index: all its ranges are serializable (etcd:T9).
fn is_serializable(request: &TxnRequest) -> bool {
    let mut ops = request.ops();
    ops.all(|op| matches!(op, RequestOp::Range(range) if range.serializable))
}

/// The steps that a request takes without waiting for a [turn](turns), which are about as long as its decoding.
const FREE_STEPS: usize = 512;
/// What each compare or operation of a transaction adds to them.
const OP_STEPS: usize = 24;
/// A sort or a transaction that takes more steps runs on another thread.
const DIRECT_STEPS: usize = 4096;

impl<R: Runtime> Node<R> {
    /// KV.Range (etcd:R18–R20).
    pub async fn range(
        &self,
        request: RangeRequest,
        context: RequestContext,
    ) -> Result<(RangeResponse, Header), Error> {
        let view = self.view_for(ReadSet::Range(&request), request.serializable, context).await?;
        view.permit_range(context.login, &request.range)?;
        self.inner.metrics.applied.count_range();
        let header = self.header(view.revision());
        let mut response = self.read_whole(view.clone(), &request, context).await?;
        if !response.keys_only && !response.kvs.iter().all(KeyValue::is_loaded) {
            response.kvs = Box::pin(self.load_values(&response.kvs, Caching::Fill, context))
                .await
                .map_err(|it| it.error)?;
        }
        Ok((response, header))
    }

    /// All records of a range at once, as a sort needs them.
    async fn read_whole(
        &self,
        view: View,
        request: &RangeRequest,
        context: RequestContext,
    ) -> Result<RangeResponse, Error> {
        if let Some(Ok(response)) =
            self.read_briefly(0, |steps| view.try_range(request, Reads::Cached, steps)).await
        {
            return response;
        }
        let read = self.read_with_values(context, (view, request.clone()), |(view, request)| {
            view.try_range(request, Reads::Blocking, &mut Steps::unlimited())
        });
        Box::pin(read).await?.0
    }

    /// A read-only transaction.
    pub(in crate::node) async fn read_txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> Result<(TxnResponse, Header), Error> {
        match self.view_or_response(ReadSet::Txn(&request), is_serializable(&request), context).await? {
            Served::Here(view) => {
                // As in etcd, the time begins after the read index.
                let begin = R::now();
                let read = self.read_txn_in(view, request, context).await;
                self.inner.metrics.requests.observe(Operation::ReadonlyTxn, read.is_ok(), R::now() - begin);
                read
            }
            Served::ByLeader(response, header) => Ok((*response, header)),
        }
    }

    async fn read_txn_in(
        &self,
        view: View,
        request: TxnRequest,
        context: RequestContext,
    ) -> Result<(TxnResponse, Header), Error> {
        view.permit_txn(context.login, &request)?;
        let _scan = self.begin_scan(Some(&request), context).await?;
        if buggify!("slow read-only transaction") {
            R::sleep(Duration::from_millis(20)).await;
        }
        let (ops, max_records) = (request.compare.len() + request.ops().count(), self.max_records());
        let direct =
            self.read_briefly(ops, |steps| view.try_txn(&request, max_records, Reads::Cached, steps)).await;
        let response = match direct {
            Some(Ok(response)) => self.counted(&request, response)?,
            _ => Box::pin(self.read_txn_apart(view.clone(), request, direct.is_some(), context)).await?,
        };
        mutant!(TxnHeaderNewerThanRead if self.view().revision() > view.revision() => let view = self.view());
        Ok((response, self.header(view.revision())))
    }

    /// A read-only transaction on another thread. If it is short but `lacks_value`, it waits for no scan.
    async fn read_txn_apart(
        &self,
        view: View,
        request: TxnRequest,
        lacks_value: bool,
        context: RequestContext,
    ) -> Result<TxnResponse, Error> {
        let subject = (view, request, self.max_records());
        if lacks_value {
            let read = self.read_few_values(context, subject.clone(), |(view, request, max_records)| {
                let read = |steps: &mut Steps| view.try_txn(request, *max_records, Reads::Blocking, steps);
                Steps::within(DIRECT_STEPS, read).transpose()
            });
            if let Some(response) = read.await? {
                return self.counted(&subject.1, response);
            }
        }
        let read = self.read_with_values(context, subject, |(view, request, max_records)| {
            view.try_txn(request, *max_records, Reads::Blocking, &mut Steps::unlimited())
        });
        let (response, (_, request, _)) = read.await?;
        self.counted(&request, response)
    }

    fn counted(
        &self,
        request: &TxnRequest,
        response: Result<TxnResponse, Error>,
    ) -> Result<TxnResponse, Error> {
        response.inspect(|response| self.inner.metrics.applied.count_read_txn(request, response))
    }

    /// Reads the ranges of a transaction that this member has applied. Errors: Timeout, Stopped,
    /// ReadBudgetExhausted. The transaction has taken effect nevertheless.
    pub(in crate::node) async fn read_ranges(
        &self,
        mut applied: Applied,
        context: RequestContext,
    ) -> Result<Applied, Error> {
        let (ops, max_records) = (applied.ranges.len(), self.max_records());
        let direct =
            self.read_briefly(ops, |steps| applied.read_ranges_within(max_records, Reads::Cached, steps));
        if let Some(Ok(read)) = direct.await {
            return read.map(|()| applied);
        }
        let reading = self.read_with_values(context, (applied, max_records), |(applied, max_records)| {
            applied.read_ranges_within(*max_records, Reads::Blocking, &mut Steps::unlimited())
        });
        let (read, (applied, _)) = reading.await.map_err(|error| match error {
            // These errors would mean that nothing has changed.
            Error::TooManyRequests | Error::Corrupt => Error::Timeout,
            other => other,
        })?;
        read.map(|()| applied)
    }

    /// The most records that a response can refer to within the read budget.
    fn max_records(&self) -> usize {
        self.inner.budgets.reads().bytes() / size_of::<KeyValue>()
    }

    /// The next turn for a step of a long read or response.
    pub(crate) fn turn(&self) -> ReadTurn {
        self.inner.turns.next::<R>()
    }

    /// Runs `work` for a request with `ops` operations on this thread. `None` if it is too long for that.
    async fn read_briefly<T>(&self, ops: usize, mut work: impl FnMut(&mut Steps) -> T) -> Option<T> {
        let direct = knob!(DIRECT_STEPS, 16);
        if let Some(done) = Steps::within(direct.min(FREE_STEPS + OP_STEPS * ops.min(MAX_TXN_OPS)), &mut work)
        {
            return Some(done);
        }
        let _ = self.turn().await;
        Steps::within(direct, work)
    }

    /// Whether `command` may change too many keys to examine them on this thread.
    pub(in crate::node) async fn may_change_many(&self, view: &View, command: &Command) -> bool {
        let exceeds = |limit| Steps::within(limit, |steps| view.weigh_changes(command, steps)).is_none();
        // Examining a key takes one step, not those of its change.
        if !exceeds(Steps::LONG.min(FREE_STEPS * Steps::CHANGE)) {
            return false;
        }
        let _ = self.turn().await;
        exceeds(Steps::LONG)
    }

    /// Runs `work`, which examines many keys or bytes, when it is the turn of its user and connection.
    ///
    /// The future has a box, so that other reads do not pay for its size. Errors: TooManyRequests, Stopped.
    pub(crate) fn read_slowly<T: Send + 'static>(
        &self,
        context: RequestContext,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Error>> {
        Box::pin(self.inner.slow_reads.run::<R, _>(context.origin(), work))
    }

    /// Whether this member can serve linearizable reads, for health checks. Open to everyone, because it
    /// returns no data. Errors as those of a linearizable read.
    pub async fn check_linearizable_reads(&self) -> Result<(), Error> {
        self.barrier_for(Some(ReadSet::Nothing), RequestContext::default()).await.map(drop)
    }

    /// The newest published view of this member, possibly stale. The caller checks permissions on it.
    #[doc(hidden)]
    pub fn view(&self) -> View {
        self.inner.published.view()
    }

    /// Waits until this member has applied all entries that were committed when the call began.
    ///
    /// Errors: Timeout, DeadlineExceeded, LeaderChanged.
    #[doc(hidden)]
    pub async fn read_barrier(&self, context: RequestContext) -> Result<View, Error> {
        self.barrier_for(None, context).await
    }

    /// The same. With `read`, the view may be a preview that serves only that read.
    pub(in crate::node) async fn barrier_for(
        &self,
        read: Option<ReadSet<'_>>,
        context: RequestContext,
    ) -> Result<View, Error> {
        let (consensus, metrics, deadline) =
            (&self.inner.consensus, &self.inner.metrics, self.deadline(context));
        let fail = |error| {
            if error != CallError::Stopped {
                sometimes!("a linearizable read finds no leader in time");
            }
            self.call_error(error, context)
        };
        let mut read_index;
        // Each wait ends at the deadline by itself, so that most reads need only one timer.
        let preview = loop {
            let (term, leader_changes) = (consensus.applied_term(), consensus.leader_changes());
            let index = consensus.read_index(deadline).await;
            if consensus.leader_changes() != leader_changes {
                // etcd fails such a read. Here it has gone on with the new leader.
                metrics.failed_read_indexes.increment();
            } else if index.is_err_and(|error| error != CallError::Stopped) {
                metrics.late_read_indexes.increment();
            }
            let index = index.map_err(fail)?;
            read_index = index;
            if buggify!("slow read") {
                R::sleep_until(deadline.min(R::now() + Duration::from_millis(50))).await;
            }
            let Some(index) = index else { break None };
            let previewed = async {
                let Some(read) = read else { return std::future::pending().await };
                consensus.previewed(index, read).await
            };
            match select(consensus.reaches(index, term, deadline), previewed).await {
                Either::First(Ok(false)) => {}
                Either::First(Ok(true)) => break None,
                Either::First(Err(error)) => return Err(fail(error)),
                Either::Second(preview) => break Some(preview),
            }
        };
        let is_applied = read_index.is_none_or(|index| consensus.has_applied(index));
        assert!(
            is_applied || preview.is_some(),
            "a linearizable read waits until its read index is applied or previewed"
        );
        match preview {
            _ if self.has_diverged() => Err(Error::Stopped),
            None => Ok(self.view()),
            Some(preview) if matches!(read, Some(ReadSet::Nothing)) => Ok(preview),
            Some(preview) => Ok(self.show(preview)),
        }
    }

    /// The view for a read (etcd:R18, etcd:R19). Errors: NotForLearner (etcd:CL10); as [`Node::read_barrier`].
    pub(in crate::node) async fn view_for(
        &self,
        read: ReadSet<'_>,
        serializable: bool,
        context: RequestContext,
    ) -> Result<View, Error> {
        if serializable && !self.is_behind_shown() {
            return Ok(self.view());
        }
        if self.is_learner() {
            return Err(Error::NotForLearner);
        }
        if serializable {
            return Box::pin(self.view_with_shown(read, context)).await;
        }
        self.barrier_for(Some(read), context).await
    }

    /// The view for a serializable read, after this member has shown a revision that it has not applied.
    async fn view_with_shown(&self, read: ReadSet<'_>, context: RequestContext) -> Result<View, Error> {
        let preview = self.inner.consensus.preview(0, read);
        if let Some(preview) = preview.filter(|it| it.revision() >= self.inner.shown.get()) {
            return Ok(self.show(preview));
        }
        // The end of a large delete needs no quorum.
        match select(self.barrier_for(Some(read), context), self.catch_up_with_shown()).await {
            Either::First(view) => view,
            Either::Second(false) => Err(Error::Stopped),
            Either::Second(true) => Ok(self.view()),
        }
    }

    fn show(&self, preview: View) -> View {
        sometimes!("a read is served during a large delete");
        self.inner.shown.raise(preview.revision());
        preview
    }

    /// The deadline of a request: the client's own, but at most etcd's request timeout (etcd:ERR49).
    pub(in crate::node) fn deadline(&self, context: RequestContext) -> Instant {
        let own = R::now() + Duration::from_millis(request_timeout_ms(self.inner.config.election_timeout_ms));
        context.deadline.map_or(own, |deadline| deadline.min(own))
    }

    /// The error of a request that has reached its deadline.
    pub(in crate::node) fn timed_out(&self, context: RequestContext) -> Error {
        match context.deadline {
            Some(deadline) if R::now() >= deadline => Error::DeadlineExceeded,
            _ => Error::Timeout,
        }
    }
}
