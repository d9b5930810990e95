//! The client that sends the requests of a script. The checks judge its responses like any others.

use std::sync::{Arc, Mutex};

use etched::runtime::channel::{mpsc, oneshot};
use etched_testkit::Request;
use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use sim_check::Outcome;
use sim_workloads::clients::session::Session;
use sim_workloads::run_context::RunContext;
use sim_workloads::timeline::{CallEnd, ClientCall, SCRIPT_CLIENT};
use sim_world::{NodeId, lock};

use super::verdict::ScriptedRequest;

/// A request on its way from the script's task to the client's machine.
struct Order {
    step: u64,
    member: NodeId,
    request: Request,
    done: oneshot::Sender<()>,
}

pub struct ScriptClient(mpsc::Sender<Order>);

impl ScriptClient {
    /// Starts the client, for a script of `steps` steps. It adds each request to `ended`.
    pub fn start(run: &RunContext, steps: usize, ended: Arc<Mutex<Vec<ScriptedRequest>>>) -> ScriptClient {
        let (orders, mut received) = mpsc::channel(steps);
        let (node, context) = (run.world.add_node(&format!("c{SCRIPT_CLIENT}")), run.clone());
        run.world.start(node, async move {
            let perform = async |order| {
                let request = perform(&context, node, order).await;
                lock(&ended).push(request);
            };
            poll_fn(|cx| received.poll_recv(cx)).for_each_concurrent(None, perform).await;
        });
        ScriptClient(orders)
    }

    /// Sends a request. The receiver learns when it has ended.
    pub fn send(&self, step: u64, member: NodeId, request: Request) -> oneshot::Receiver<()> {
        let (done, ended) = oneshot::channel();
        assert!(
            self.0.try_send(Order { step, member, request, done }).is_ok(),
            "each step has room for one request"
        );
        ended
    }
}

async fn perform(
    run: &RunContext,
    node: NodeId,
    Order { step, member, request, done }: Order,
) -> ScriptedRequest {
    let at_ms = run.world.now_ns() / 1_000_000;
    let mut session = Session::new(run, node, SCRIPT_CLIENT).numbered_from(step - 1);
    session.use_member(run.members.iter().position(|other| *other == member).expect("a member"));
    let call = ClientCall::from(&request).text;
    let end = |outcome: Outcome| CallEnd::from(&outcome).text;
    let end = session.call(request).await.map_or_else(|| "no connection".to_owned(), end);
    // A step in the background does not wait.
    let _ = done.send(());
    ScriptedRequest { at_ms, text: format!("{call} at {member}: {end}") }
}
