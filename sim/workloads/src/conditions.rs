//! The lasting conditions of a run. They are no faults: the checks excuse nothing for them, and derive their time limits
//! from them.

use serde::{Deserialize, Serialize};
use sim_world::rng::Latency;
use sim_world::{DiskFaults, NodeId, World};

const MS: u64 = 1_000_000;

/// Disks, CPUs and losses change at `from_ms`, and stay so for as long as clients run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Environment {
    pub from_ms: u32,
    /// The members with the slow disks, CPUs and links: member `n` is one if bit `n - 1` is set.
    pub group: u16,
    /// The time of an fsync, if it is not the usual one.
    pub sync_ms: Option<u32>,
    /// The part of every 100 ms for which a member gets no CPU.
    pub starved_ms: u8,
    /// Chance that a segment is lost.
    pub loss_ppm: u32,
    /// Bandwidth of all links between members, from the start.
    pub bytes_per_second: Option<u64>,
    /// The beginning and the end of a period in which clients send no reads and writes.
    pub idle_ms: Option<(u32, u32)>,
    pub freeze: Option<Freeze>,
}

/// The liveness mode. At `at_ms` all faults within a quorum have ended, and those outside it stay as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Freeze {
    pub at_ms: u32,
    /// Member `n` is in it if bit `n - 1` is set.
    pub quorum: u16,
}

fn contains(set: u16, node: NodeId) -> bool {
    (1..=16).contains(&node.0) && set >> (node.0 - 1) & 1 == 1
}

impl Freeze {
    /// Whether a fault of `links` stays that would end at `until_ns`. A member counts as the link to itself.
    pub fn keeps(self, links: &[(NodeId, NodeId)], until_ns: u64) -> bool {
        let is_inside =
            |(from, to): &(NodeId, NodeId)| contains(self.quorum, *from) && contains(self.quorum, *to);
        until_ns >= u64::from(self.at_ms) * MS && !links.is_empty() && !links.iter().any(is_inside)
    }
}

pub(crate) fn sync_time(ms: u64) -> Latency {
    Latency::uniform_us(ms * 900, ms * 1100)
}

impl Environment {
    pub fn is_usual(&self) -> bool {
        *self == Environment::default()
    }

    /// Makes the conditions hold on `members` until `until_ns`.
    pub fn schedule(&self, world: &World, members: &[NodeId], until_ns: u64) {
        let Environment { sync_ms, loss_ppm, .. } = *self;
        let (from_ns, starved_ms) = (u64::from(self.from_ms) * MS, u64::from(self.starved_ms.min(99)));
        for node in members.iter().copied().filter(|node| contains(self.group, *node) && from_ns < until_ns) {
            if let Some(ms) = sync_ms {
                world.call_at(from_ns, move |world| world.disk(node).set_usual_sync(sync_time(ms.into())));
                world.call_at(until_ns, move |world| {
                    world.disk(node).set_usual_sync(DiskFaults::default().sync)
                });
            }
            if starved_ms > 0 {
                let phase_ns = world.stream("starved", node.0.into()).below(100 * MS);
                world.call_at(from_ns + phase_ns, move |world| {
                    world.starve(node, starved_ms, 100 - starved_ms, until_ns)
                });
            }
            let others = members.iter().filter(|other| **other != node && loss_ppm > 0);
            for (from, to) in others.flat_map(|other| [(node, *other), (*other, node)]) {
                world.call_at(from_ns, move |world| world.net().set_loss_ppm(from, to, loss_ppm));
                world.call_at(until_ns, move |world| world.net().set_loss_ppm(from, to, 0));
            }
        }
    }
}
