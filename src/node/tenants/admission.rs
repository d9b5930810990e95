//! Refuses what a user asks beyond its limits, and writes beyond a quota, before they reach the log.
//!
//! The API layer calls [`Node::admit`] once it knows the user. That gives the request its user's [`Meter`], to which all
//! layers then charge their work.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::{Either, ready};

use super::Meter;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock, timeout};
use crate::state::View;
use crate::types::{Command, Error, Login, RequestOp, Standing, Steps, TxnRequest, UserId, UserLimits};

/// What examining a key counts as, and each further operation of a write: the bytes that take about as much CPU time.
const KEY_BYTES: u64 = 16;
const OPERATION_BYTES: u64 = 4096;
/// A response is not slowed down for its user's rate before it has this size, so that no write waits for its result.
pub(in crate::node) const UNPACED_BYTES: usize = 32 * 1024;

/// The meters of the limited users that have used this member.
#[derive(Default)]
pub(in crate::node) struct Meters(Mutex<BTreeMap<UserId, Arc<Meter>>>);

impl Meters {
    pub(super) fn get(&self, user: UserId) -> Option<Arc<Meter>> {
        lock(&self.0).get(&user).cloned()
    }

    fn of(&self, user: UserId, view: &View) -> Arc<Meter> {
        self.get(user).unwrap_or_else(|| {
            let mut meters = lock(&self.0);
            if meters.len().is_power_of_two() {
                meters.retain(|id, meter| Arc::strong_count(meter) > 1 || view.auth().limited(*id).is_some());
            }
            meters.entry(user).or_insert_with(|| Arc::new(Meter::new())).clone()
        })
    }
}

/// The most operations that `txn` can run.
fn operations(txn: &TxnRequest) -> u64 {
    let count = |op: &RequestOp| if let RequestOp::Txn(nested) = op { operations(nested).max(1) } else { 1 };
    txn.success.iter().map(count).sum::<u64>().max(txn.failure.iter().map(count).sum())
}

/// Lets the next scan of its user begin when it is dropped.
pub(in crate::node) type Scan<'a> = Option<tokio::sync::MutexGuard<'a, ()>>;

impl<R: Runtime> Node<R> {
    /// The limits of the user of `login`, if it has any, and its meter, which this request is charged to from now on.
    pub(in crate::node) fn follow_limits(&self, login: Option<Login>) -> Option<(UserLimits, Arc<Meter>)> {
        let (user, view) = (login?.user, self.view());
        let Some(limits) = view.auth().limited(user).map(|user| user.limits()) else {
            // A stream may have outlasted them.
            self.meter().inspect(|meter| meter.set(UserLimits::NONE));
            return None;
        };
        let meter = self.inner.meters.of(user, &view);
        meter.set(limits);
        self.note_meter(&meter);
        Some((limits, meter))
    }

    /// Counts a request. Errors: TooManyRequests; PermissionDenied for a suspended user.
    pub(crate) fn admit(&self, context: RequestContext) -> impl Future<Output = Result<(), Error>> + Send {
        let is_admitted = |(limits, meter): (UserLimits, Arc<Meter>)| {
            limits.standing != Standing::Suspended && meter.admit(R::now())
        };
        if self.follow_limits(context.login).is_none_or(is_admitted) {
            return Either::Left(ready(Ok(())));
        }
        let is_suspended =
            move || self.view().auth().standing(context.login.map(|it| it.user)) == Standing::Suspended;
        let was_suspended = is_suspended();
        Either::Right(Box::pin(async move {
            let refusal = self.refuse(context).await;
            match (was_suspended, is_suspended()) {
                (_, true) => Err(Error::PermissionDenied),
                // This member has only now learned that the suspension is over.
                (true, false) => Ok(()),
                (false, false) => Err(refusal),
            }
        }))
    }

    /// Returns the error for a request beyond a limit, after the pause.
    pub(in crate::node) async fn refuse(&self, context: RequestContext) -> Error {
        sometimes!("a user exceeds a limit");
        self.inner.metrics.limit_refusals.increment();
        let now = R::now();
        let pause = self.meter().map_or_default(|meter| meter.pause_before_refusal(now));
        // The client must still be there to learn the reason.
        R::sleep(pause.min((self.deadline(context) - now) / 2)).await;
        Error::TooManyRequests
    }

    /// Charges the request's bytes, `extra_bytes`, and the compares of `txn`. Apply evaluates those for all tenants in turn,
    /// so a user with a rate of bytes must not send long ones.
    fn pay_for_request(&self, meter: &Meter, txn: Option<&TxnRequest>, extra_bytes: u64) -> bool {
        let mut steps = Steps::new(Steps::LONG);
        txn.into_iter().for_each(|txn| self.view().weigh_compares(txn, &mut steps));
        meter.admit_bytes(self.request_bytes() + extra_bytes + KEY_BYTES * steps.used() as u64, R::now())
            && !steps.is_spent()
    }

    /// Precedes a read that may examine many keys. Errors: TooManyRequests; Timeout or DeadlineExceeded.
    pub(in crate::node) fn begin_scan<'a>(
        &'a self,
        txn: Option<&TxnRequest>,
        context: RequestContext,
    ) -> impl Future<Output = Result<Scan<'a>, Error>> + Send {
        let Some(meter) = self.meter().filter(|meter| meter.limits_bytes()) else {
            return Either::Left(ready(Ok(None)));
        };
        Either::Right(Box::pin(async move {
            let scan = timeout::<R, _>(self.deadline(context) - R::now(), meter.scanning.lock()).await;
            let scan = scan.ok_or_else(|| self.timed_out(context))?;
            if self.pay_for_request(meter, txn, 0) {
                return Ok(Some(scan));
            }
            drop(scan);
            Err(self.refuse(context).await)
        }))
    }

    /// Whether the user's rate has room for a response of this size, which it then keeps until the request ends.
    pub(in crate::node) fn admit_response(&self, bytes: usize) -> bool {
        let Some(meter) = self.meter().filter(|_| bytes > UNPACED_BYTES) else { return true };
        meter.begin_response(bytes as u64).map(|response| self.note_large_response(response)).is_some()
    }

    /// Charges keys that were examined for this request.
    pub(in crate::node) fn pay_for_keys(&self, keys: u64) {
        self.meter().inspect(|meter| _ = meter.spend_bytes(KEY_BYTES * keys, R::now()));
    }

    /// Precedes a proposal. This member may not know that there is room again, so only the newest state refuses.
    ///
    /// Errors: TooManyRequests, NoSpace; then also those of a linearizable read.
    pub(in crate::node) fn admit_proposal(
        &self,
        command: &Command,
        context: RequestContext,
    ) -> impl Future<Output = Result<(), Error>> + Send {
        let txn = if let Command::Txn(txn) = command { Some(txn) } else { None };
        let is_paid = self.meter().filter(|meter| meter.limits_bytes()).is_none_or(|meter| {
            self.pay_for_request(meter, txn, OPERATION_BYTES * txn.map_or(0, operations).saturating_sub(1))
        });
        // A repeated write must get the outcome of the first attempt, which only the log tells.
        if is_paid && (context.client.is_some() || self.view().require_room(command, context.login).is_ok()) {
            return Either::Left(ready(Ok(())));
        }
        Either::Right(Box::pin(async move {
            if !is_paid {
                return Err(self.refuse(context).await);
            }
            let view = self.read_barrier(context).await?;
            view.permit_command(context.login, command)?;
            let room = view.require_room(command, context.login);
            drop(view);
            match room {
                Err(Error::TooManyRequests) => Err(self.refuse(context).await),
                room => room.inspect_err(|_| self.inner.metrics.quota_refusals.increment()),
            }
        }))
    }
}
