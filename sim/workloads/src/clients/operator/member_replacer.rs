//! A client that replaces members, as operators do after the loss of a machine: it removes a member, empties its disk,
//! adds it again and starts it. Faults go on meanwhile.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use sim_check::Violation;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use crate::clients::session::{CALL_TIMEOUT, Session};
use crate::cluster::{Cluster, listed_member};
use crate::run_context::RunContext;

/// Pause between two attempts of a step.
const RETRY: Duration = Duration::from_millis(100);

/// Replaces random members until the run is over: one at a time, or several, so that the cluster shrinks first and
/// grows again. Completes the last replacement.
pub async fn run(context: RunContext, node: NodeId, number: u64, cluster: Cluster) {
    let mut random = RandomStream::new(context.world.seed(), "member replacer", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    SimRuntime::sleep(Duration::from_secs(2)).await;
    while !context.is_over() {
        let mut remaining = context.members.clone();
        let most = remaining.len() as u64 - 1;
        let count = if random.coin() { 1 } else { 1 + random.below(most) };
        let removed: Vec<NodeId> = (0..count)
            .map(|_| remaining.swap_remove(random.below(remaining.len() as u64) as usize))
            .collect();
        for member in &removed {
            remove(&mut session, &cluster, *member).await;
        }
        for member in removed {
            remaining.push(member);
            add(&mut session, &cluster, &remaining, random.coin()).await;
        }
        SimRuntime::sleep(Duration::from_millis(random.below(4000))).await;
    }
}

/// Adds and removes a learner that never starts. It abandons a change that takes long, so that a leader that was cut
/// off has to undo it.
pub async fn run_impatiently(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "member replacer", node.0, 0, 0);
    let (mut session, urls) =
        (Session::new(&context, node, number), vec!["http://192.0.2.1:2380".to_owned()]);
    loop {
        let listed = find(&mut session, node, &urls).await;
        if listed.is_none() && context.is_over() {
            return;
        }
        SimRuntime::sleep(Duration::from_millis(random.below(400))).await;
        let change = call(&mut session, async |mut client| match listed {
            Some(listed) => client.member_remove(pb::MemberRemoveRequest { id: listed.id }).await.map(drop),
            None => {
                let request = pb::MemberAddRequest { peer_ur_ls: urls.clone(), is_learner: true };
                client.member_add(request).await.map(drop)
            }
        });
        if timeout::<SimRuntime, _>(2 * RETRY, change).await.is_none() {
            SimRuntime::sleep(Duration::from_millis(random.below(4000))).await;
        }
    }
}

/// Removes a member and empties its disk.
async fn remove(session: &mut Session, cluster: &Cluster, removed: NodeId) {
    let run = session.run.clone();
    let urls = listed_member(&run.world, removed).peer_ur_ls;
    run.checks().on_node_health(run.world.now_ns(), removed.0, false);
    while let Some(listed) = find(session, removed, &urls).await {
        let request = pb::MemberRemoveRequest { id: listed.id };
        if call(session, async |mut client| client.member_remove(request).await).await.is_some() {
            expect_listed(session, removed, &urls, false).await;
        }
    }
    cluster.retire(removed);
    run.checks().on_disk_replaced(removed.0, Vec::new());
}

/// Adds the last of `members` again, as a voter or first as a learner, and starts it.
async fn add(session: &mut Session, cluster: &Cluster, members: &[NodeId], is_learner: bool) {
    let Some(added) = members.last().copied() else { return };
    let run = session.run.clone();
    let urls = listed_member(&run.world, added).peer_ur_ls;
    while find(session, added, &urls).await.is_none() {
        let request = pb::MemberAddRequest { peer_ur_ls: urls.clone(), is_learner };
        if call(session, async |mut client| client.member_add(request).await).await.is_some() {
            expect_listed(session, added, &urls, true).await;
        }
    }
    cluster.join(added, members);
    loop {
        match find(session, added, &urls).await {
            Some(listed) if listed.name.is_empty() => SimRuntime::sleep(RETRY).await,
            Some(listed) if listed.is_learner => {
                let request = pb::MemberPromoteRequest { id: listed.id };
                call(session, async |mut client| client.member_promote(request).await.map(|_| ())).await;
                SimRuntime::sleep(RETRY).await;
            }
            _ => break,
        }
    }
    run.checks().on_node_health(run.world.now_ns(), added.0, true);
}

/// `cluster:member-list`: the next member shows a change that has completed.
async fn expect_listed(session: &mut Session, changed: NodeId, urls: &[String], is_listed: bool) {
    session.next_member();
    if find(session, changed, urls).await.is_some() != is_listed {
        let message = format!(
            "the linearizable member list of {} lacks the last change of {changed}",
            session.member()
        );
        session.run.judge(Err(Violation::new("cluster:member-list", message)));
    }
}

/// The member with these URLs in the member list of another member.
async fn find(session: &mut Session, replaced: NodeId, urls: &[String]) -> Option<pb::Member> {
    loop {
        if session.member() == replaced {
            session.next_member();
        }
        let request = pb::MemberListRequest { linearizable: true };
        let listed = call(session, async |mut client| client.member_list(request).await).await;
        if let Some(listed) = listed {
            return listed.into_inner().members.into_iter().find(|member| member.peer_ur_ls == urls);
        }
    }
}

/// Calls the member in use. After an error the next member is used, and `None` returned.
async fn call<T>(
    session: &mut Session,
    call: impl AsyncFnOnce(ClusterClient<crate::clients::transport::Channel>) -> Result<T, tonic::Status>,
) -> Option<T> {
    if let Some(channel) = session.connect().await {
        let response = timeout::<SimRuntime, _>(CALL_TIMEOUT, call(ClusterClient::new(channel))).await;
        if let Some(Ok(response)) = response {
            return Some(response);
        }
        session.next_member();
    }
    SimRuntime::sleep(RETRY).await;
    None
}
