//! Where leadership goes while a member stays slow (docs/operate/members.md).

use etched_proto::etcdserverpb as pb;
use sim_check::{Checked, Link};
use sim_world::rng::Latency;
use sim_world::{DiskFaults, NodeId};

use super::examiner::*;

const MOVE_LEADER: &str = "/etcdserverpb.Maintenance/MoveLeader";

pub(super) fn leader(it: &Examiner) -> Examined<NodeId> {
    it.cluster.leader().ok_or_else(|| it.failure("there is no leader".to_owned()))
}

pub(super) fn others(it: &Examiner, node: NodeId) -> Vec<NodeId> {
    it.run.members.iter().copied().filter(|other| *other != node).collect()
}

pub(super) fn term(it: &Examiner) -> Examined<u64> {
    Ok(it.run.moment(leader(it)?).process.term)
}

/// `None` for the usual time.
pub(super) fn set_sync(it: &Examiner, node: NodeId, ms: Option<u64>) {
    let sync = ms.map_or(DiskFaults::default().sync, |ms| Latency::uniform_us(1000 * ms, 1100 * ms));
    it.run.world.disk(node).set_usual_sync(sync);
    it.set_healthy(node, ms.is_none());
}

pub(super) fn set_distance(it: &Examiner, node: NodeId, round_trip_ms: u32) {
    others(it, node)
        .into_iter()
        .for_each(|other| it.run.world.net().set_distance(node, other, round_trip_ms));
    it.set_healthy(node, round_trip_ms == 0);
}

pub(super) async fn move_leader(it: &mut Examiner, to: NodeId) -> Checked {
    it.use_member(leader(it)?);
    it.unary::<pb::MoveLeaderResponse>(
        MOVE_LEADER,
        message(&pb::MoveLeaderRequest { target_id: it.id_of(to) }),
    )
    .await
    .map(drop)
}

/// Writes now and then, and every write must succeed. Returns the median of their ms.
async fn write_for(it: &Examiner, seconds: u64) -> Examined<u64> {
    let (end_ms, mut times_ms) = (now_ms() + 1000 * seconds, Vec::new());
    while now_ms() < end_ms {
        let began_ms = now_ms();
        it.unary::<pb::DeleteRangeResponse>(DELETE, message(&delete("missing"))).await?;
        times_ms.push(now_ms() - began_ms);
        pause(370).await;
    }
    times_ms.sort_unstable();
    Ok(times_ms[times_ms.len() / 2])
}

/// Members that restart together forget what they know of each other.
pub(super) async fn restart(it: &Examiner, nodes: &[NodeId]) -> Checked {
    for node in nodes {
        it.run.world.kill(*node);
        it.cluster.start_at(*node, 0);
    }
    it.settle().await
}

/// One leader after the other gets slow in another way.
pub async fn slow_leader(it: &mut Examiner) -> Checked {
    // An earlier exercise may have chosen the leader, and some distance is not held against a chosen one.
    restart(it, &it.run.members).await?;
    for condition in ["links", "CPU", "disk"] {
        let slow = it.use_follower()?;
        let (baseline_ms, before) = (write_for(it, 3).await?, term(it)?);
        match condition {
            "links" => {
                let ms = it.random.between(50, 400);
                set_distance(it, slow, ms as u32)
            }
            "disk" => {
                let ms = it.random.log_uniform(50, 1000);
                set_sync(it, slow, Some(ms))
            }
            _ => {
                let run_ms = it.random.log_uniform(10, 80);
                it.set_healthy(slow, false);
                it.run.world.starve(slow, 9 * run_ms, run_ms, it.run.world.now_ns() + 23_000_000_000);
            }
        }
        write_for(it, 6).await?;
        it.expect(&format!("the leader after 6 s with slow {condition}"), leader(it)?, slow)?;
        write_for(it, 12).await?;
        it.expect_in(
            &format!("a write's ms after 20 s with slow {condition}"),
            write_for(it, 5).await?,
            ..3 * baseline_ms,
        )?;
        it.expect(&format!("the elections for slow {condition}"), term(it)? - before, 1)?;
        set_distance(it, slow, 0);
        set_sync(it, slow, None);
    }
    Ok(())
}

/// The leader does not reach one follower, but the other follower does.
pub async fn partial_partition(it: &mut Examiner) -> Checked {
    let (old, cut) = (it.use_follower()?, it.member());
    let set_link = |link| {
        for (from, to) in [(old, cut), (cut, old)] {
            let net = it.run.world.net();
            if link == Link::Cut {
                net.block(from, to)
            } else {
                net.unblock(from, to)
            }
            it.run.checks().on_link_change(it.run.world.now_ns(), from.0, to.0, link);
        }
    };
    set_link(Link::Cut);
    pause(16_000).await;
    it.expect_in("a write's ms at the follower", write_for(it, 3).await?, ..100)?;
    set_link(Link::Good);
    pause(5000).await;
    Ok(())
}

/// Whichever member leads is slow.
pub async fn overload(it: &mut Examiner) -> Checked {
    let (before, end_ms) = (term(it)?, now_ms() + 70_000);
    while now_ms() < end_ms {
        let world = &it.run.world;
        it.cluster.leader().inspect(|leader| world.starve(*leader, 90, 10, world.now_ns() + 1_000_000_000));
        pause(1000).await;
    }
    it.expect("the elections", term(it)? - before, 1)?;
    restart(it, &it.run.members).await
}

async fn prefer_follower(it: &mut Examiner) -> Examined<NodeId> {
    let (_, preferred) = (it.use_follower()?, it.member());
    it.cluster.set_flag(preferred, "leader-priority", "7");
    restart(it, &it.run.members).await?;
    write_for(it, 14).await?;
    it.expect("the leader", leader(it)?, preferred).map(|()| preferred)
}

pub async fn priority(it: &mut Examiner) -> Checked {
    let preferred = prefer_follower(it).await?;
    set_sync(it, preferred, Some(200));
    write_for(it, 15).await?;
    let before = term(it)?;
    write_for(it, 25).await?;
    it.expect(
        "whether a slow member leads, and the term",
        (leader(it)? == preferred, term(it)?),
        (false, before),
    )?;
    set_sync(it, preferred, None);
    write_for(it, 13).await?;
    it.expect("the leader after its recovery", leader(it)?, preferred)?;
    let chosen = others(it, preferred)[0];
    move_leader(it, chosen).await?;
    pause(25_000).await;
    it.expect("the leader after move-leader", leader(it)?, chosen)?;
    it.cluster.unset_flag(preferred, "leader-priority");
    restart(it, &it.run.members).await
}

pub async fn crash_loop(it: &mut Examiner) -> Checked {
    let preferred = prefer_follower(it).await?;
    for uptime_s in [15, 40] {
        it.run.world.kill(preferred);
        it.cluster.start_at(preferred, it.run.world.now_ns() + 2_000_000_000);
        pause(1000 * (2 + uptime_s)).await;
        it.expect("whether a member in a crash loop leads", leader(it)? == preferred, false)?;
    }
    it.cluster.unset_flag(preferred, "leader-priority");
    restart(it, &it.run.members).await
}

pub async fn switched_off(it: &mut Examiner) -> Checked {
    it.run.members.iter().for_each(|node| it.cluster.set_flag(*node, "auto-leader-transfer", "false"));
    restart(it, &it.run.members).await?;
    let slow = it.use_follower()?;
    set_distance(it, slow, 200);
    write_for(it, 20).await?;
    it.expect("the leader", leader(it)?, slow)?;
    set_distance(it, slow, 0);
    it.run.members.iter().for_each(|node| it.cluster.unset_flag(*node, "auto-leader-transfer"));
    restart(it, &it.run.members).await
}
