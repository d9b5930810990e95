//! Faults of processes and their machines: kill, power cut, pause.

use serde::{Deserialize, Serialize};
use sim_world::NodeId;

use super::{Draw, Effect, Inject, LEADER, Nemesis};

fn kill(nemesis: &Nemesis, member: u32, until_ns: u64) -> Option<Effect> {
    let node = nemesis.member(member)?;
    nemesis.run.checks().on_kill(nemesis.run.world.now_ns(), node.0);
    nemesis.keep_down_until(node, until_ns);
    nemesis.run.world.kill(node);
    Some(Effect::Struck)
}

/// Kills a member's process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Kill {
    member: u32,
}

impl Inject for Kill {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Kill { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        kill(nemesis, self.member, until_ns)
    }
}

/// Kills the leader's process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KillLeader {}

impl Inject for KillLeader {
    fn draw(_: &mut Draw<'_>) -> Self {
        KillLeader {}
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        kill(nemesis, LEADER, until_ns)
    }
}

/// Kills the processes of all members but the leader, which keeps its term without a quorum.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KillFollowers {}

impl Inject for KillFollowers {
    fn draw(_: &mut Draw<'_>) -> Self {
        KillFollowers {}
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let leader = nemesis.member(LEADER)?;
        let followers = nemesis.cluster.members.iter().filter(|node| **node != leader);
        followers.map(|node| kill(nemesis, node.0, until_ns)).fold(None, Option::or)
    }
}

/// Cuts the power of a member's machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PowerCut {
    member: u32,
    /// Disk operations until the cut; `None` for a cut at once.
    after_operations: Option<u64>,
}

impl Inject for PowerCut {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let after_operations = draw.random.coin().then(|| draw.random.below(40));
        PowerCut { member: draw.member(), after_operations }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let node = NodeId(self.member);
        nemesis.keep_down_until(node, until_ns);
        match self.after_operations {
            None => nemesis.run.world.power_cut(node),
            Some(operations) => nemesis.run.world.disk(node).cut_after(operations),
        }
        Some(Effect::Struck)
    }
}

/// Cuts the power of all members' machines.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PowerCutAll {}

impl Inject for PowerCutAll {
    fn draw(_: &mut Draw<'_>) -> Self {
        PowerCutAll {}
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        for node in &nemesis.cluster.members {
            nemesis.keep_down_until(*node, until_ns);
            nemesis.run.world.power_cut(*node);
        }
        Some(Effect::Struck)
    }
}

/// Stops a member's process and continues it later.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pause {
    member: u32,
}

impl Inject for Pause {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Pause { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let node = nemesis.member(self.member)?;
        nemesis.run.world.pause(node);
        nemesis.impair_until(node, until_ns, move |world| world.resume(node));
        nemesis.run.world.is_alive(node).then_some(Effect::Struck)
    }
}

/// Stops all members' processes together, as when their host is suspended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PauseAll {}

impl Inject for PauseAll {
    fn draw(_: &mut Draw<'_>) -> Self {
        PauseAll {}
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let pause = |node: &NodeId| Pause { member: node.0 }.inject(nemesis, until_ns);
        nemesis.cluster.members.iter().map(pause).fold(None, Option::or)
    }
}
