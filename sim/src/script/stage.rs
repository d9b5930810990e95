//! What a script needs from the cluster that it runs on.

use std::time::Duration;

use etched::runtime::channel::oneshot;
use etched::runtime::{Either, select};
use futures_util::future::BoxFuture;
use sim_workloads::faults::Fault;
use sim_workloads::scenario::script::PlannedStep;
use sim_workloads::script_failure::ScriptFailure;
use sim_world::NodeId;
use sim_world::rng::RandomStream;

use super::question::{Answer, Order};

pub(crate) trait Stage: Send + Sync {
    /// The time that `at_ms` counts.
    fn now(&self) -> Duration;
    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()>;
    fn spawn(&self, task: BoxFuture<'static, ()>);
    /// The choices of the step with this number.
    fn random(&self, step: u64) -> RandomStream;
    /// The step has waited for its time and its event.
    fn begin(&self, _: &PlannedStep, _subject: Option<NodeId>) {}
    /// The fault has begun when this returns.
    fn inject(&self, step: u64, fault: Fault, for_ms: u64) -> Result<(), String>;
    /// The call runs to its end even if the receiver is dropped, so that histories are complete.
    fn send(&self, order: Order) -> oneshot::Receiver<Answer>;
    /// Tells the user what a step that acted at `began` has found.
    fn note(&self, began: Duration, text: String);
    fn fail(&self, failure: ScriptFailure);
}

/// `None` if `future` is not done at the deadline.
pub(super) async fn until<F: Future>(
    stage: &dyn Stage,
    deadline: Option<Duration>,
    future: F,
) -> Option<F::Output> {
    let Some(deadline) = deadline else { return Some(future.await) };
    match select(Box::pin(future), stage.sleep(deadline.saturating_sub(stage.now()))).await {
        Either::First(output) => Some(output),
        Either::Second(()) => None,
    }
}
