//! The simulated client that makes the calls of a script. The checks judge its responses like any others.

use etched::runtime::channel::{mpsc, oneshot};
use etched::runtime::timeout;
use etched_testkit::transcript::StepRequest;
use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use sim_workloads::clients::session::{CallOptions, Metadata, Session};
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::script::MAX_STEPS;
use sim_workloads::timeline::SCRIPT_CLIENT;
use sim_world::{NodeId, SimRuntime};

use crate::script::{Answer, Order, Question, renew, status};

/// All steps may ask all members at the same instant.
const MAX_ORDERS: usize = 9 * MAX_STEPS;

type Queued = (Order, oneshot::Sender<Answer>);

pub struct ScriptClient(mpsc::Sender<Queued>);

impl ScriptClient {
    pub fn start(run: &RunContext) -> ScriptClient {
        let (orders, mut received) = mpsc::channel(MAX_ORDERS);
        let (node, context) = (run.world.add_node(&format!("c{SCRIPT_CLIENT}")), run.clone());
        run.world.start(node, async move {
            let serve = async |(order, done): Queued| {
                // The step may have stopped waiting.
                let _ = done.send(perform(&context, node, order).await.unwrap_or(Answer::NoConnection));
            };
            poll_fn(|cx| received.poll_recv(cx)).for_each_concurrent(None, serve).await;
        });
        ScriptClient(orders)
    }

    pub(crate) fn send(&self, order: Order) -> oneshot::Receiver<Answer> {
        let (done, answer) = oneshot::channel();
        assert!(self.0.try_send((order, done)).is_ok(), "there is room for the calls of all steps");
        answer
    }
}

/// `None` if there is no connection.
async fn perform(run: &RunContext, node: NodeId, order: Order) -> Option<Answer> {
    let mut session = Session::new(run, node, SCRIPT_CLIENT).numbered_from(order.sequence - 1);
    session.use_member(run.members.iter().position(|other| *other == order.member).expect("a member"));
    let channel = session.connect().await?;
    let answer = match order.question {
        Question::Request(StepRequest::Store(request)) => {
            let options = CallOptions { timeout: order.timeout, ..CallOptions::default() };
            session.call_with(request, options).await.map(Answer::Ended)
        }
        Question::Request(StepRequest::Renew(id)) => {
            let (op, query) = (session.next_op(), run.checks().on_keep_alive_call(id));
            let exchange = session.exchange(op, || order.question.call());
            let response = exchange.response(renew(channel, id, Metadata::new(op)));
            let result = timeout::<SimRuntime, _>(order.timeout, response).await;
            if let Some(Ok(response)) = &result {
                run.check(|checks| checks.on_keep_alive_return(&query, response.ttl));
            }
            result.map(Answer::of_renewal)
        }
        Question::Status => {
            timeout::<SimRuntime, _>(order.timeout, status(channel, Metadata::new(session.next_op()))).await
        }
    };
    Some(answer.unwrap_or(Answer::NONE))
}
