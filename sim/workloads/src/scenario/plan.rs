//! The plan of one seed: its faults with their times, and the choices that shape the clients and the
//! network. It is drawn before the run begins.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sim_world::rng::{Latency, RandomStream};

use super::client_fault::TimedClientFault;
use super::mistake::{self, Mistake};
use super::routes::{self, Route};
use super::script::PlannedStep;
use super::variation::{self, Variation};
use super::{Scenario, shape};
use crate::cluster::ClusterShape;
use crate::conditions::Environment;
use crate::faults::{Draw, FaultKind, Reseed, TimedFault};

/// The plan of one run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Kinds of faults of the scenario that this seed leaves out.
    pub without: Vec<FaultKind>,
    #[serde(default)]
    pub cluster: ClusterShape,
    #[serde(default)]
    pub variations: BTreeSet<Variation>,
    pub workload: Workload,
    /// Weights of the fates of leases. Without any there are no lease holders.
    #[serde(default)]
    pub leases: BTreeMap<LeaseFate, u32>,
    /// Whether there are retrying writers.
    #[serde(default)]
    pub retries: bool,
    /// Whether lease holders campaign and clients observe elections.
    #[serde(default)]
    pub elections: bool,
    /// Whether there are clients that authenticate.
    #[serde(default)]
    pub users: bool,
    #[serde(default)]
    pub network: NetworkProfile,
    /// The members that are far apart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    #[serde(default, skip_serializing_if = "Environment::is_usual")]
    pub environment: Environment,
    /// Chance that a read from a connection returns fewer bytes than have arrived.
    #[serde(default)]
    pub short_reads_ppm: u32,
    /// Leaves out the scenario's watchers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_watchers: bool,
    /// End of the phase with clients and faults, if it is not the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end_ms: Option<u64>,
    /// The faults in order of time.
    pub faults: Vec<TimedFault>,
    /// The script, which runs beside these faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<PlannedStep>,
    /// The mistakes of a careless operator, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mistakes: Vec<Mistake>,
    /// The faults of a program under `chaos`, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_faults: Vec<TimedClientFault>,
    /// Times from which the world makes other random choices, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reseeds: Vec<Reseed>,
    /// The exercises of a drill that run, if not all do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exercises: Vec<String>,
    /// Buggify sites that are active, besides those of the scenario and the seed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buggify_sites: Vec<String>,
}

/// Weights of the operations of clients that read and write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    pub put: u32,
    pub range: u32,
    pub delete_range: u32,
    pub txn: u32,
    pub compact: u32,
}

/// The behaviour of a lease holder towards one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseFate {
    /// Keeps it alive for a while.
    KeepAlive,
    /// Lets it expire.
    Expire,
    /// Keeps it alive close to its end.
    KeepAliveLate,
    /// Revokes it.
    Revoke,
    /// Uses it for a lock or an election.
    Lock,
}

/// The delay of links without a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NetworkProfile {
    /// 0.1 to 0.5 ms.
    #[default]
    Rack,
    /// 1 to 10 ms.
    Region,
    /// 0.2 ms plus an exponential part with a mean of 3 ms and a maximum of 60 ms.
    LongTail,
}

impl NetworkProfile {
    pub fn latency(self) -> Latency {
        match self {
            NetworkProfile::Rack => Latency::uniform_us(100, 500),
            NetworkProfile::Region => Latency::uniform_us(1000, 10_000),
            NetworkProfile::LongTail => Latency::Exponential { min_ns: 200_000, mean_ns: 3_000_000 },
        }
    }
}

impl Plan {
    /// Bandwidth of the links between members; `None` if it is not limited.
    pub fn bytes_per_second(&self, scenario: &Scenario) -> Option<u64> {
        scenario.link_bytes_per_second.or(self.environment.bytes_per_second)
    }

    pub fn has_right_clocks(&self) -> bool {
        use FaultKind::{ClockDrift, ClockFreeze, ClockJump, ClockRate};
        self.faults
            .iter()
            .all(|it| ![ClockDrift, ClockFreeze, ClockJump, ClockRate].contains(&it.fault.kind()))
    }

    /// Whether clients write values so large that their transfer takes seconds.
    pub fn has_large_values(&self) -> bool {
        [Variation::LongValues, Variation::BulkWriter]
            .iter()
            .any(|variation| self.variations.contains(variation))
    }
}

/// Draws the plan of `seed`, without an environment.
pub fn draw(scenario: &Scenario, seed: u64) -> Plan {
    let stream = |label| RandomStream::new(seed, label, 0, 0, 0);
    let is_in = |clients: u32, label| clients > 0 && (!scenario.swarm || stream(label).coin());
    // Otherwise a seed would have the same settings and variations in all scenarios of a sweep.
    let salt = scenario.faults.values().sum::<u64>();
    let salted = |label| RandomStream::new(seed, label, 0, 0, salt);
    let cluster = shape::draw(scenario, salted("plan.cluster"));
    let (without, faults) = draw_faults(scenario, cluster.members, seed);
    let (network, short_reads_ppm) = draw_network(scenario, salted("plan.weather"));
    Plan {
        without,
        routes: routes::draw(scenario, cluster.members, salted("plan.routes")),
        cluster,
        variations: variation::draw(scenario, salted("plan.variations"))
            .into_iter()
            .chain(scenario.variations.iter().copied())
            .collect(),
        workload: scenario.workload.unwrap_or_else(|| draw_workload(scenario, stream("plan"))),
        leases: scenario.lease_fates.clone().unwrap_or_else(|| draw_leases(scenario, stream("plan.leases"))),
        retries: is_in(scenario.retrying_writers, "plan.retries"),
        elections: is_in(scenario.election_observers, "plan.elections"),
        users: is_in(scenario.auth_users, "plan.users"),
        network,
        short_reads_ppm,
        faults,
        steps: scenario.script.clone(),
        mistakes: mistake::draw(&scenario.mistakes, stream("plan.mistakes")),
        ..Plan::default()
    }
}

/// Kinds of faults that the seed leaves out, and all faults in order of time.
fn draw_faults(scenario: &Scenario, members: u32, seed: u64) -> (Vec<FaultKind>, Vec<TimedFault>) {
    let (mut without, mut faults) = (Vec::new(), Vec::new());
    for (position, kind) in FaultKind::ALL.iter().enumerate() {
        let mean_ms = scenario.faults.get(kind).copied().unwrap_or(0);
        if mean_ms == 0 {
            continue;
        }
        // A stream for each kind, so that the faults of one kind do not change those of another.
        let mut stream = RandomStream::new(seed, "plan.fault", 0, 0, position as u64);
        if scenario.swarm && stream.coin() {
            without.push(*kind);
            continue;
        }
        let mut at_ms = 500 + stream.below(2 * mean_ms);
        while at_ms < scenario.duration_ms {
            let fault = kind.draw(&mut Draw { members, random: &mut stream });
            let for_ms = draw_duration_ms(&mut stream);
            faults.push(TimedFault { at_ms, for_ms, fault });
            at_ms += 200 + stream.below(2 * mean_ms);
        }
    }
    faults.sort_by_key(|fault| fault.at_ms);
    (without, faults)
}

/// Most faults last a second or two, long enough for an election. Some end at once, a few outlast the run.
pub fn draw_duration_ms(stream: &mut RandomStream) -> u64 {
    match stream.below(16) {
        0 => stream.log_uniform(3000, 60_000),
        1..=5 => stream.log_uniform(1, 2000),
        _ => 100 + stream.below(3000),
    }
}

fn draw_network(scenario: &Scenario, mut stream: RandomStream) -> (NetworkProfile, u32) {
    use NetworkProfile::{LongTail, Rack, Region};
    if !scenario.swarm {
        return (Rack, 0);
    }
    let profile = *stream.pick(&[Rack, Rack, Region, LongTail]).unwrap_or(&Rack);
    (profile, if stream.coin() { 100_000 } else { 0 })
}

fn draw_workload(scenario: &Scenario, mut stream: RandomStream) -> Workload {
    let mut keep = |weight: u32| if scenario.swarm && stream.below(4) == 0 { 0 } else { weight };
    Workload { put: 30, range: keep(30), delete_range: keep(8), txn: keep(24), compact: keep(3) }
}

fn draw_leases(scenario: &Scenario, mut stream: RandomStream) -> BTreeMap<LeaseFate, u32> {
    use LeaseFate::{Expire, KeepAlive, KeepAliveLate, Lock, Revoke};
    let mut weights =
        BTreeMap::from([(KeepAlive, 4), (Expire, 4), (KeepAliveLate, 4), (Revoke, 2), (Lock, 5)]);
    if scenario.swarm {
        weights.retain(|_, _| stream.below(3) != 0);
        if stream.below(3) == 0 {
            weights.clear();
        }
    }
    if scenario.lease_holders == 0 {
        weights.clear();
    }
    weights
}
