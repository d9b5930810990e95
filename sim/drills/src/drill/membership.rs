//! The rules for changes of the membership, at their boundaries (etcd:CL2 to etcd:CL5, etcd:MA12).

use etched_proto::etcdserverpb as pb;
use sim_check::Checked;
use sim_workloads::cluster::{PEER_PORT, certificates};
use sim_world::NodeId;
use tonic::Code;
use tonic::body::Body;

use super::examiner::*;

const ADD: &str = "/etcdserverpb.Cluster/MemberAdd";
const REMOVE: &str = "/etcdserverpb.Cluster/MemberRemove";
const UPDATE: &str = "/etcdserverpb.Cluster/MemberUpdate";
const PROMOTE: &str = "/etcdserverpb.Cluster/MemberPromote";
const MOVE_LEADER: &str = "/etcdserverpb.Maintenance/MoveLeader";
/// Time for which a member must have been connected to count as healthy.
const HEALTHY_MS: u64 = 5000;
/// Time in which the leader connects to a member that has started.
const CONNECT_MS: u64 = 1500;

type Refusal = (Code, &'static str);
const UNHEALTHY: Refusal = (Code::Unavailable, "unhealthy cluster");
const NOT_STARTED: Refusal = (Code::Unknown, "not enough started members");
const URL_EXISTS: Refusal = (Code::FailedPrecondition, "Peer URLs already exists");

/// A member at a port of the client's machine.
fn addition(it: &Examiner, port: u16, is_learner: bool) -> Body {
    let peer_ur_ls = vec![certificates::address(&it.run.world, it.node, port)];
    message(&pb::MemberAddRequest { peer_ur_ls, is_learner })
}

fn removal(id: u64) -> Body {
    message(&pb::MemberRemoveRequest { id })
}

async fn expect_refusal(it: &Examiner, what: &str, path: &str, body: Body, (code, text): Refusal) -> Checked {
    it.expect_status(what, &it.grpc(path, &[], body).await?, code, text)
}

/// Waits until the leader has been connected to all members for long enough to add one.
async fn wait_for_health(it: &Examiner, port: u16) -> Checked {
    remove(it, add_learner(it, port).await?).await
}

async fn add(it: &Examiner, port: u16, is_learner: bool) -> Examined<u64> {
    let response: pb::MemberAddResponse = it.unary(ADD, addition(it, port, is_learner)).await?;
    Ok(response.member.unwrap_or_default().id)
}

/// Adds a learner at a port of the client's machine. Returns its id once all members know it.
pub async fn add_learner(it: &Examiner, port: u16) -> Examined<u64> {
    let added = async {
        loop {
            let reply = it.grpc(ADD, &[], addition(it, port, true)).await?;
            if reply.grpc_status().code() != UNHEALTHY.0 {
                return it.expect_status("the addition of a learner", &reply, Code::Ok, "");
            }
            pause(500).await;
        }
    };
    it.wait("a healthy cluster", added).await?;
    it.settle().await?;
    let learner = it.view()?.members().into_iter().find(|member| member.is_learner);
    learner.map(|member| member.id).ok_or_else(|| it.failure("the learner is not listed".to_owned()))
}

pub async fn remove(it: &Examiner, id: u64) -> Checked {
    it.unary::<pb::MemberRemoveResponse>(REMOVE, removal(id)).await.map(drop)
}

/// Makes `node` the leader, and examines it from now on.
pub async fn move_leader(it: &mut Examiner, node: NodeId) -> Checked {
    let leader = it.use_follower()?;
    it.use_member(leader);
    it.run.checks().on_move_leader(it.run.world.now_ns(), leader.0);
    it.unary::<()>(MOVE_LEADER, message(&pb::MoveLeaderRequest { target_id: it.id_of(node) })).await?;
    it.use_member(node);
    Ok(())
}

/// Kills the examined member, and waits until it serves again.
pub async fn restart(it: &mut Examiner) -> Checked {
    let node = it.member();
    it.set_healthy(node, false);
    it.run.world.kill(node);
    it.cluster.start_at(node, 0);
    it.settle().await?;
    it.set_healthy(node, true);
    it.use_member(node);
    Ok(())
}

/// A member that has just started does not count as connected.
pub async fn health(it: &mut Examiner) -> Checked {
    let (leader, restarted) = (it.use_follower()?, it.member());
    let (began_ms, port) = (now_ms(), PEER_PORT + 10);
    restart(it).await?;
    pause((began_ms + HEALTHY_MS - 100).saturating_sub(now_ms())).await;
    for is_learner in [false, true] {
        expect_refusal(it, "an early addition", ADD, addition(it, port, is_learner), UNHEALTHY).await?;
    }
    for node in it.run.members.iter().filter(|node| **node != restarted) {
        let what = format!("an early removal of {node}, with leader {leader}");
        expect_refusal(it, &what, REMOVE, removal(it.id_of(*node)), UNHEALTHY).await?;
    }
    pause(CONNECT_MS).await;
    remove(it, add(it, port, true).await?).await
}

/// A learner that never starts. Its id follows from its URL and the second of its addition (etcd:CL9).
pub async fn learner(it: &mut Examiner) -> Checked {
    wait_for_health(it, PEER_PORT + 29).await?;
    let (clock, port) = (it.run.world.clock(it.member()), PEER_PORT + 20);
    let second = clock.unix_seconds();
    while clock.unix_seconds() == second {
        pause(50).await;
    }
    let id = add(it, port, true).await?;
    let taken = vec![certificates::address(&it.run.world, it.member(), PEER_PORT)];
    let precondition = |text| (Code::FailedPrecondition, text);
    let is_leader = it.cluster.leader() == Some(it.member());
    let cases = [
        ("the same addition", ADD, addition(it, port, true), precondition("member ID already exist")),
        ("a second learner", ADD, addition(it, port + 1, true), precondition("too many learner members")),
        ("a promotion", PROMOTE, message(&pb::MemberPromoteRequest { id }), precondition("in sync with")),
        ("a URL in use", UPDATE, message(&pb::MemberUpdateRequest { id, peer_ur_ls: taken }), URL_EXISTS),
        (
            "a learner as the leader",
            MOVE_LEADER,
            message(&pb::MoveLeaderRequest { target_id: id }),
            precondition(if is_leader { "bad leader transferee" } else { "not leader" }),
        ),
    ];
    for (what, path, body, refusal) in cases {
        expect_refusal(it, what, path, body, refusal).await?;
    }
    remove(it, id).await?;
    let not_found = (Code::NotFound, "member not found");
    expect_refusal(it, "the id of a removed member", ADD, addition(it, port, true), not_found).await?;
    expect_refusal(it, "a second removal", REMOVE, removal(id), not_found).await
}

/// Three started voters are a quorum of five, but not of six.
pub async fn unstarted_voters(it: &mut Examiner) -> Checked {
    wait_for_health(it, PEER_PORT + 39).await?;
    let port = PEER_PORT + 30;
    let added = [add(it, port, false).await?, add(it, port + 1, false).await?];
    expect_refusal(it, "a sixth voter", ADD, addition(it, port + 2, false), NOT_STARTED).await?;
    expect_refusal(it, "the removal of a started voter", REMOVE, removal(it.id_of(it.member())), NOT_STARTED)
        .await?;
    expect_refusal(it, "a learner as the sixth member", ADD, addition(it, port + 2, true), UNHEALTHY).await?;
    for id in added {
        remove(it, id).await?;
    }
    Ok(())
}
