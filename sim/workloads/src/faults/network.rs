//! Faults of links and connections between members.

use serde::{Deserialize, Serialize};
use sim_check::Link;
use sim_world::rng::Latency;
use sim_world::{NodeId, lock};

use super::{Draw, Effect, Inject, Nemesis};

/// Cuts all links between two groups of members, in both directions.
fn separate(nemesis: &Nemesis, a: Vec<NodeId>, b: Vec<NodeId>, until_ns: u64) -> Option<Effect> {
    let effect = (!a.is_empty() && !b.is_empty()).then_some(Effect::Struck);
    let links = a.iter().flat_map(|a| b.iter().flat_map(move |b| [(*a, *b), (*b, *a)])).collect();
    nemesis.run.world.net().partition(&a, &b);
    nemesis.change_links_until(links, Link::Cut, until_ns, move |world| world.net().heal_between(&a, &b));
    effect
}

/// Splits the members into two groups. Clients reach both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Partition {
    /// The first group: member `n` is in it if bit `n - 1` is set.
    group: u64,
}

impl Inject for Partition {
    fn draw(draw: &mut Draw<'_>) -> Self {
        // A single member has no other group.
        Partition { group: 1 + draw.random.below((1u64 << draw.members).saturating_sub(2)) }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let is_inside = |node: &NodeId| self.group >> (node.0 - 1) & 1 == 1;
        let (inside, outside) = nemesis.cluster.members.iter().partition(|node| is_inside(node));
        separate(nemesis, inside, outside, until_ns)
    }
}

/// Separates one member from the other members. Clients still reach it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Isolate {
    member: u32,
}

impl Inject for Isolate {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Isolate { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let member = nemesis.member(self.member)?;
        let others = nemesis.cluster.members.iter().copied().filter(|node| *node != member).collect();
        separate(nemesis, vec![member], others, until_ns)
    }
}

/// Cuts the link from one member to another. The opposite direction stays open.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OneWay {
    from: u32,
    to: u32,
}

impl Inject for OneWay {
    fn draw(draw: &mut Draw<'_>) -> Self {
        OneWay { from: draw.member(), to: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (from, to) = (NodeId(self.from), NodeId(self.to));
        if from != to {
            nemesis.run.world.net().block(from, to);
            nemesis.change_links_until(vec![(from, to)], Link::Cut, until_ns, move |world| {
                world.net().unblock(from, to)
            });
        }
        (from != to).then_some(Effect::Struck)
    }
}

/// Slows the link from one member to another down and drops some of its connection attempts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SlowLink {
    from: u32,
    to: u32,
}

impl Inject for SlowLink {
    fn draw(draw: &mut Draw<'_>) -> Self {
        SlowLink { from: draw.member(), to: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (from, to) = (NodeId(self.from), NodeId(self.to));
        if from == to {
            return None;
        }
        let slow = Latency::Exponential { min_ns: 5_000_000, mean_ns: 60_000_000 };
        nemesis.run.world.net().set_latency(from, to, slow);
        nemesis.run.world.net().set_connect_loss_ppm(from, to, 300_000);
        let usual = nemesis.usual_links.latency;
        nemesis.change_links_until(vec![(from, to)], Link::Impaired, until_ns, move |world| {
            world.net().set_latency(from, to, usual);
            world.net().set_connect_loss_ppm(from, to, 0);
        });
        Some(Effect::Struck)
    }
}

/// Delays everything that the other members send to one, so that it learns of each commit later than they do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Lag {
    member: u32,
    delay_ms: u32,
}

impl Inject for Lag {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Lag { member: draw.member(), delay_ms: draw.random.log_uniform(8, 1000) as u32 }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let member = nemesis.member(self.member)?;
        let others = nemesis.cluster.members.iter().filter(|other| **other != member);
        let links: Vec<(NodeId, NodeId)> = others.map(|other| (*other, member)).collect();
        let (delay_us, usual) = (u64::from(self.delay_ms) * 1000, nemesis.usual_links.latency);
        for (from, to) in &links {
            nemesis.run.world.net().set_latency(*from, *to, Latency::uniform_us(delay_us, delay_us + 500));
        }
        let effect = (!links.is_empty()).then_some(Effect::Struck);
        nemesis.change_links_until(links.clone(), Link::Impaired, until_ns, move |world| {
            links.iter().for_each(|(from, to)| world.net().set_latency(*from, *to, usual));
        });
        effect
    }
}

/// Limits the bandwidth of the link from one member to another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NarrowLink {
    from: u32,
    to: u32,
    bytes_per_second: u64,
}

impl Inject for NarrowLink {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let bytes_per_second = 1000 * draw.random.log_uniform(2, 1000);
        NarrowLink { from: draw.member(), to: draw.member(), bytes_per_second }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (from, to) = (NodeId(self.from), NodeId(self.to));
        if from != to {
            let usual = nemesis.usual_links.bytes_per_second;
            nemesis.run.world.net().set_bandwidth(from, to, Some(self.bytes_per_second));
            nemesis.change_links_until(vec![(from, to)], Link::Impaired, until_ns, move |world| {
                world.net().set_bandwidth(from, to, usual);
            });
        }
        (from != to).then_some(Effect::Struck)
    }
}

/// Time after a reset in which a follower may still try its leader's port.
const REDIAL_NS: u64 = 1_000_000_000;

/// Returns the number of connections. If a port is closed too, the other member sees what it sees after an exit, so the
/// two have lost contact.
fn reset(nemesis: &Nemesis, a: NodeId, b: NodeId) -> usize {
    let world = &nemesis.run.world;
    lock(&nemesis.last_resets).extend([a, b].map(|member| (member, world.now_ns())));
    let refused = [(a, b), (b, a)].into_iter().filter(|(from, to)| world.net().is_refused(*from, *to));
    let links: Vec<_> = refused.collect();
    if !links.is_empty() && !etched::mutants::in_simulator("reset-keeps-contact") {
        nemesis.change_links_until(links, Link::Impaired, world.now_ns() + 1, |_| ());
    }
    world.net().reset_connections(a, b)
}

/// Resets all connections between two members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reset {
    a: u32,
    b: u32,
}

impl Inject for Reset {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Reset { a: draw.member(), b: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let connections = reset(nemesis, NodeId(self.a), NodeId(self.b));
        nemesis.run.checks().on_disturbance(nemesis.run.world.now_ns());
        (connections > 0).then_some(Effect::Struck)
    }
}

/// Resets all connections between one member and the others, as a proxy does that restarts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ResetAll {
    member: u32,
}

impl Inject for ResetAll {
    fn draw(draw: &mut Draw<'_>) -> Self {
        ResetAll { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let member = nemesis.member(self.member)?;
        let others = nemesis.cluster.members.iter().filter(|other| **other != member);
        let connections: usize = others.map(|other| reset(nemesis, member, *other)).sum();
        nemesis.run.checks().on_disturbance(nemesis.run.world.now_ns());
        (connections > 0).then_some(Effect::Struck)
    }
}

/// Time in which members notice that they cannot dial one, and are called back.
const CALLBACK_NS: u64 = 3_000_000_000;

/// Resets the connections that other members have dialled to one, and refuses new ones, as after a wrong `member update`.
/// The member still dials them, so the checks soon expect everything of it again. No effect while another port is closed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClosedPort {
    member: u32,
}

impl Inject for ClosedPort {
    fn draw(draw: &mut Draw<'_>) -> Self {
        ClosedPort { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (world, Some(member)) = (&nemesis.run.world, nemesis.member(self.member)) else { return None };
        let others: Vec<NodeId> =
            nemesis.cluster.members.iter().copied().filter(|it| *it != member).collect();
        if !world.net().refuse(&others, member) {
            return None;
        }
        world.call_at(until_ns, |world| world.net().stop_refusing());
        nemesis.run.checks().on_disturbance(world.now_ns());
        let was_reset =
            lock(&nemesis.last_resets).get(&member).is_some_and(|at| world.now_ns() < at + REDIAL_NS);
        // A leader's heartbeats go on, so it must stay.
        if was_reset || nemesis.cluster.leader() != Some(member) {
            let end_ns = until_ns.min(world.now_ns() + CALLBACK_NS);
            let links = others.iter().map(|other| (*other, member)).collect();
            nemesis.change_links_until(links, Link::Impaired, end_ns, |_| ());
        }
        Some(Effect::Struck)
    }
}
