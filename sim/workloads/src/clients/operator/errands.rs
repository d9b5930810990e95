//! The clients that carry out the fault `errand`. The recovery waits for them, so a request that is neither served nor
//! refused fails the run.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::{Runtime, lock, select, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use etched_testkit::Request;
use sim_world::{NodeId, SimRuntime};
use tonic::Status;

use super::backup;
use crate::clients::session::{CallOptions, Session};
use crate::cluster::Cluster;
use crate::faults::Operation;
use crate::run_context::RunContext;

/// With the number of its machine, the number of a client.
const FIRST_CLIENT: u64 = 1000;

#[derive(Clone)]
pub struct Errands {
    run: RunContext,
    cluster: Cluster,
    /// Other clients are prepared for compactions only if they request some themselves.
    may_compact: bool,
    machines: Arc<Mutex<Vec<NodeId>>>,
}

impl Errands {
    pub fn new(run: &RunContext, cluster: &Cluster, may_compact: bool) -> Errands {
        Errands { run: run.clone(), cluster: cluster.clone(), may_compact, machines: Arc::default() }
    }

    /// The machines of all errands so far.
    pub fn machines(&self) -> Vec<NodeId> {
        lock(&self.machines).clone()
    }

    /// Returns whether the errand is possible now.
    pub fn start(&self, member: NodeId, operation: Operation, patience_ms: Option<u64>) -> bool {
        let Some((recipient, target_id)) = self.address(member, operation) else { return false };
        let run = self.run.clone();
        let node = run.world.add_node("operator");
        lock(&self.machines).push(node);
        let mut session = Session::new(&run, node, FIRST_CLIENT + u64::from(node.0));
        session.use_member(run.members.iter().position(|it| *it == recipient).expect("a member"));
        let incarnation = run.world.incarnation(recipient);
        self.run.world.start(node, async move {
            let patience = patience_ms.map(Duration::from_millis);
            if operation == Operation::Compact {
                return compact(&mut session, patience).await;
            }
            // Nothing tells a client that a machine has lost power.
            let has_ended = async {
                while run.world.incarnation(recipient) == incarnation {
                    SimRuntime::sleep(Duration::from_millis(500)).await;
                }
            };
            let request = select(send(&mut session, operation, target_id), has_ended);
            match patience {
                Some(patience) => _ = timeout::<SimRuntime, _>(patience, request).await,
                None => _ = request.await,
            }
        });
        true
    }

    /// The member that gets the request, and the ID of the next leader if it is to move.
    fn address(&self, member: NodeId, operation: Operation) -> Option<(NodeId, u64)> {
        match operation {
            Operation::Compact if !self.may_compact => None,
            Operation::MoveLeader => {
                let leader = self.cluster.leader()?;
                let target = [member].iter().chain(&self.run.members).copied().find(|it| *it != leader)?;
                Some((leader, self.cluster.node(target)?.member_id()))
            }
            _ => Some((member, 0)),
        }
    }
}

/// The session judges this like any other write, and limits the wait itself.
async fn compact(session: &mut Session, patience: Option<Duration>) {
    let revision = session.run.checks().revision();
    let usual = CallOptions::default();
    let options = CallOptions { timeout: patience.unwrap_or(usual.timeout), ..usual };
    let compaction = pb::CompactionRequest { revision, physical: revision % 2 == 0 };
    session.call_with(Request::Compact(compaction), options).await;
}

async fn send(session: &mut Session, operation: Operation, target_id: u64) {
    let Some(channel) = session.connect().await else { return };
    let (run, member) = (session.run.clone(), session.member());
    let mut client = MaintenanceClient::new(channel);
    let outcome: Result<(), Status> = match operation {
        Operation::Defragment => client.defragment(pb::DefragmentRequest {}).await.map(drop),
        Operation::Hash => client.hash_kv(pb::HashKvRequest { revision: 0 }).await.map(|response| {
            run.check(|checks| checks.on_hash_kv(member.0, response.get_ref()));
        }),
        Operation::Snapshot => backup::save(session, Duration::from_millis(20)).await,
        Operation::MoveLeader => {
            run.checks().on_move_leader(run.world.now_ns(), member.0);
            client.move_leader(pb::MoveLeaderRequest { target_id }).await.map(drop)
        }
        Operation::Compact => unreachable!("a compaction is a write"),
    };
    run.world.log(member, || format!("operator: {operation:?} ended with {outcome:?}"));
}
