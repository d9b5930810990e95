//! A client that queries the status, the hashes and the member lists of all members, and defragments them.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use crate::clients::session::Session;
use crate::cluster::listed_member;
use crate::run_context::RunContext;
use crate::timeline::ClientCall;

/// A client that queries members until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "maintenance", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(600))).await;
        let is_served = match random.below(5) {
            0 => list_members(&mut session, random.coin()).await,
            1 => query_status(&mut session).await,
            2 => defragment(&mut session, random.log_uniform_ms(1, 1000)).await,
            _ => {
                let newest = context.checks().revision();
                let revision = if random.coin() { newest - random.below(30) as i64 } else { 0 };
                query_hashes(&mut session, revision.max(0)).await
            }
        };
        if is_served.is_none() || random.coin() {
            session.next_member();
        }
    }
}

/// Each query returns `None` if there was no response.
async fn query_status(session: &mut Session) -> Option<()> {
    let mut client = MaintenanceClient::new(session.connect().await?);
    let op = session.next_op();
    let recipient = session.recipient();
    let response = client.status(pb::StatusRequest {});
    let response = session.service_call(op, || ClientCall::new("query the status"), response).await?.ok()?;
    session.run.check(|checks| checks.on_status_return(&recipient, &response));
    Some(())
}

/// It must disturb nobody, whether it completes or is abandoned.
async fn defragment(session: &mut Session, patience: Duration) -> Option<()> {
    let mut client = MaintenanceClient::new(session.connect().await?);
    timeout::<SimRuntime, _>(patience, client.defragment(pb::DefragmentRequest {})).await?.ok().map(drop)
}

async fn list_members(session: &mut Session, linearizable: bool) -> Option<()> {
    let mut client = ClusterClient::new(session.connect().await?);
    let op = session.next_op();
    let recipient = session.recipient();
    let response = client.member_list(pb::MemberListRequest { linearizable });
    let response = session.service_call(op, || ClientCall::new("list the members"), response).await?.ok()?;
    let expected: Vec<_> =
        session.run.members.iter().map(|node| (node.0, listed_member(&session.run.world, *node))).collect();
    if recipient.is_member() {
        session.run.check(|checks| checks.on_member_list_return(&response.members, &expected));
    }
    Some(())
}

/// Asks every member for the hash of the same revision.
async fn query_hashes(session: &mut Session, revision: i64) -> Option<()> {
    for _ in 0..session.run.members.len() {
        let mut client = MaintenanceClient::new(session.connect().await?);
        let op = session.next_op();
        let recipient = session.recipient();
        let response = client.hash_kv(pb::HashKvRequest { revision });
        let call = || ClientCall::new(format!("query the hash of revision {revision}"));
        let response = session.service_call(op, call, response).await?;
        let result = response.as_ref().map_err(|status| status.message());
        session.run.check(|checks| checks.on_hash_return(&recipient, revision, result));
        session.next_member();
    }
    Some(())
}
