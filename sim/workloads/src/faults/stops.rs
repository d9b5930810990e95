//! Graceful stops, as SIGTERM causes them: of one member, and of all in turn.

use std::time::Duration;

use etched::runtime::Runtime;
use serde::{Deserialize, Serialize};
use sim_world::{NodeId, SimRuntime};

use super::{Draw, Effect, Inject, Nemesis};

/// Time after which a member that does not end is killed, as supervisors do.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest wait for a restarted member before the next one is stopped.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// Stops a member gracefully.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stop {
    member: u32,
}

impl Inject for Stop {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Stop { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let node = nemesis.member(self.member)?;
        restart(nemesis, vec![node], until_ns);
        nemesis.run.world.is_alive(node).then_some(Effect::Struck)
    }
}

/// Restarts all members gracefully, one after the other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RollingRestart {}

impl Inject for RollingRestart {
    fn draw(_: &mut Draw<'_>) -> Self {
        RollingRestart {}
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        restart(nemesis, nemesis.cluster.members.clone(), 0);
        Some(Effect::Struck)
    }
}

/// Stops each member gracefully and waits until it is open again, not before `start_ns`.
fn restart(nemesis: &Nemesis, nodes: Vec<NodeId>, start_ns: u64) {
    let (run, cluster, impairments) =
        (nemesis.run.clone(), nemesis.cluster.clone(), nemesis.impairments.clone());
    let restarts = async move {
        for node in nodes {
            let began_ns = run.world.now_ns();
            if run.is_over() || !run.world.is_alive(node) {
                continue;
            }
            impairments.begin_of_member(node);
            cluster.start_at(node, start_ns);
            run.checks().on_stop(node.0);
            cluster.stop(node);
            let has_ended = || {
                let deaths = run.world.deaths();
                deaths.iter().any(|death| death.node == node && death.time_ns >= began_ns)
            };
            let mut waited = Duration::ZERO;
            while !has_ended() && waited < STOP_TIMEOUT {
                run.world.sleep(POLL).await;
                waited += POLL;
            }
            if !has_ended() {
                run.world.kill(node);
            }
            let mut waited = Duration::ZERO;
            while cluster.node(node).is_none() && waited < START_TIMEOUT {
                run.world.sleep(POLL).await;
                waited += POLL;
            }
            impairments.end_of_member(node);
        }
    };
    SimRuntime::spawn("graceful restarts", restarts).detach();
}
