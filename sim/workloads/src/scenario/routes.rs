//! The distances between members. They are no faults: they last until the end of a run, and the checks excuse nothing
//! for them but the time that messages take.

use serde::{Deserialize, Serialize};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, World};

use super::Scenario;

/// One varied seed of this many has distant members.
const DISTANT_SEEDS: u64 = 4;
const SHORTEST_MS: u64 = 40;
const LONGEST_MS: u64 = 400;

/// From `at_ms` on, a round trip between members `a` and `b` takes `round_trip_ms` longer than within a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    pub at_ms: u32,
    pub a: u32,
    pub b: u32,
    pub round_trip_ms: u32,
}

/// The routes of a seed. They are long from the start, or become long under open connections, and some change again.
pub fn draw(scenario: &Scenario, members: u32, mut random: RandomStream) -> Vec<Route> {
    let pairs = (1..=members).flat_map(|a| (a + 1..=members).map(move |b| (a, b)));
    if let Some(round_trip_ms) = scenario.round_trip_ms {
        return pairs.map(|(a, b)| Route { at_ms: 0, a, b, round_trip_ms }).collect();
    }
    let is_drawn = scenario.varied
        && scenario.lasting_conditions
        && scenario.drill.is_none()
        && scenario.link_bytes_per_second.is_none();
    if !is_drawn || random.below(DISTANT_SEEDS) != 0 {
        return Vec::new();
    }
    let at_ms = if random.coin() { 0 } else { random.below(scenario.duration_ms / 2 + 1) as u32 };
    let longest_ms = random.between(SHORTEST_MS, LONGEST_MS);
    let shortest_ms = if random.coin() { longest_ms * 2 / 3 } else { 0 };
    let mut routes = Vec::new();
    for (a, b) in pairs {
        let later_ms =
            (random.below(3) == 0).then(|| random.between(at_ms.into(), scenario.duration_ms) as u32);
        for at_ms in [at_ms].into_iter().chain(later_ms) {
            routes.push(Route { at_ms, a, b, round_trip_ms: random.between(shortest_ms, longest_ms) as u32 });
        }
    }
    routes
}

/// Makes each route between `members` take effect at its time.
pub fn schedule(world: &World, members: &[NodeId], routes: &[Route]) {
    for Route { at_ms, a, b, round_trip_ms } in routes.iter().copied() {
        let (a, b) = (NodeId(a), NodeId(b));
        if members.contains(&a) && members.contains(&b) {
            let change = move |world: &World| world.net().set_distance(a, b, round_trip_ms);
            world.call_at(u64::from(at_ms) * 1_000_000, change);
        }
    }
}

/// The time that the longest route adds to one message.
pub fn longest_delay_ns(routes: &[Route]) -> u64 {
    routes.iter().map(|route| u64::from(route.round_trip_ms) * 500_000).max().unwrap_or(0)
}
