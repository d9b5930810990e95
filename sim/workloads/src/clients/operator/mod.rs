//! A client that calls the maintenance service of all members: status, hashes, defragmentation, alarms. The other clients of operators
//! are its modules.

pub(super) mod backup;
pub(super) mod certificate_rotator;
pub(super) mod chain_tester;
pub(super) mod downgrader;
pub(super) mod errands;
pub(super) mod expiry_tester;
pub(super) mod file_tester;
pub(super) mod maintenance;
pub(super) mod member_replacer;
pub(super) mod reconfigurer;
mod requests;
pub(super) mod stop_drill;
pub(super) mod token_tester;

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};
use tonic::Status;

use crate::clients::session::{CALL_TIMEOUT, Session};
use crate::run_context::RunContext;
pub(super) use requests::connect;
use requests::{ended, pause};

/// A client that calls a random method of a random member until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "operator", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(400))).await;
        let call = call(&mut session, &mut random);
        if timeout::<SimRuntime, _>(CALL_TIMEOUT, call).await.is_none_or(|result| result.is_err())
            || random.coin()
        {
            session.next_member();
        }
    }
}

async fn call(session: &mut Session, random: &mut RandomStream) -> Result<(), Status> {
    let Some(channel) = session.connect().await else { return Ok(()) };
    let mut maintenance = MaintenanceClient::new(channel.clone());
    match random.below(8) {
        0 => drop(maintenance.status(pb::StatusRequest {}).await?),
        1 => drop(maintenance.alarm(pb::AlarmRequest::default()).await?),
        2 => drop(maintenance.defragment(pb::DefragmentRequest {}).await?),
        3 => {
            let linearizable = random.coin();
            drop(ClusterClient::new(channel).member_list(pb::MemberListRequest { linearizable }).await?);
        }
        _ => {
            // Recent revisions, so that members hash the same ones.
            let revision = match random.below(3) {
                0 => 0,
                _ => session.run.checks().revision() / 8 * 8,
            };
            let response = maintenance.hash_kv(pb::HashKvRequest { revision }).await?.into_inner();
            let member = session.member().0;
            session.run.check(|checks| checks.on_hash_kv(member, &response));
        }
    }
    Ok(())
}
