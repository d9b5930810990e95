//! The nemesis injects the faults of a plan. It reports impaired links and members to the checks, which
//! expect less of them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::lock;
use serde::{Deserialize, Serialize};
use sim_check::Link;
use sim_world::rng::Latency;
use sim_world::{NodeId, World};

use super::lookout::Lookout;
use super::{Effect, Fault, FaultKind, Impairments, LEADER, Lasts, Operation};
use crate::cluster::Cluster;
use crate::conditions::Freeze;
use crate::run_context::RunContext;
use crate::timeline::Event;

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedFault {
    /// True time of its beginning.
    pub at_ms: u64,
    /// Its duration.
    pub for_ms: u64,
    pub fault: Fault,
}

/// Keeps a run as it is until `at_ms`, and changes its random choices from then on. The salt 0 changes none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reseed {
    pub at_ms: u64,
    pub salt: u64,
}

/// The salt of a plan's last reseed, and the faults from its time on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Continuation {
    pub salt: u64,
    pub faults: Vec<TimedFault>,
}

/// Links between members without a fault.
#[derive(Clone, Copy, Debug)]
pub struct UsualLinks {
    pub latency: Latency,
    /// Bandwidth; `None` if it is not limited.
    pub bytes_per_second: Option<u64>,
}

/// How often each kind of fault has struck.
pub type FaultCounts = BTreeMap<FaultKind, u64>;

type StartErrand = Arc<dyn Fn(NodeId, Operation, Option<u64>) -> bool + Send + Sync>;

/// Injects faults into one run.
#[derive(Clone)]
pub struct Nemesis {
    pub run: RunContext,
    pub cluster: Cluster,
    pub usual_links: UsualLinks,
    pub freeze: Option<Freeze>,
    pub impairments: Impairments,
    /// Members with wrong data, and until when they must have found it.
    pub wrong_data: Arc<Mutex<BTreeMap<NodeId, u64>>>,
    /// Set in runs with ambushes.
    pub lookout: Arc<Mutex<Option<Lookout>>>,
    /// When each member's connections to a peer were last reset.
    pub last_resets: Arc<Mutex<BTreeMap<NodeId, u64>>>,
    pub struck: Arc<Mutex<FaultCounts>>,
    /// Starts the client of an errand at a member, with its patience in ms, and returns whether it is possible now.
    pub start_errand: StartErrand,
}

impl Nemesis {
    /// Carries out the faults and reseeds of a plan, which are in order of time. Nothing after a reseed has any effect before
    /// it, so `branch` may replace all that follows the last one.
    pub async fn run(
        self,
        faults: Vec<TimedFault>,
        reseeds: Vec<Reseed>,
        branch: impl Fn() -> Option<Continuation>,
    ) -> Option<()> {
        let mut faults = VecDeque::from(faults);
        for (position, &Reseed { at_ms, mut salt }) in reseeds.iter().enumerate() {
            self.inject_before(at_ms, &mut faults).await?;
            self.wait_until(at_ms).await?;
            if let Some(continuation) = (position + 1 == reseeds.len()).then(&branch).flatten() {
                (salt, faults) = (continuation.salt, continuation.faults.into());
            }
            if salt != 0 {
                self.run.world.reseed(salt);
            }
        }
        self.inject_before(u64::MAX, &mut faults).await
    }

    /// `None` once the run is over.
    async fn inject_before(&self, end_ms: u64, faults: &mut VecDeque<TimedFault>) -> Option<()> {
        while let Some(TimedFault { at_ms, for_ms, fault }) = faults.pop_front_if(|next| next.at_ms < end_ms)
        {
            self.wait_until(at_ms).await?;
            self.inject(&fault, for_ms);
        }
        Some(())
    }

    async fn wait_until(&self, at_ms: u64) -> Option<()> {
        let world = &self.run.world;
        world.sleep(Duration::from_nanos((at_ms * 1_000_000).saturating_sub(world.now_ns()))).await;
        (!self.run.is_over()).then_some(())
    }

    /// Begins a fault now.
    pub fn inject(&self, fault: &Fault, for_ms: u64) {
        let world = &self.run.world;
        world.note(NodeId::SUPERVISOR, &format!("{fault} for {for_ms} ms"));
        let until_ns = world.now_ns() + for_ms * 1_000_000;
        let end_ns = match fault.kind().lasts() {
            Lasts::Instant => None,
            Lasts::Timed => Some(until_ns),
            Lasts::Open => Some(u64::MAX),
        };
        // Before the fault, because it precedes the events that it causes.
        self.run.record(|| Event::Fault {
            fault: serde_json::to_value(fault).unwrap_or_default(),
            until_ns: end_ns,
        });
        // An ambush does no harm until it injects another fault.
        if fault.kind() != FaultKind::Ambush {
            self.run.checks().on_fault(world.now_ns(), until_ns);
        }
        match fault.inject(self, until_ns) {
            Some(Effect::Struck) => self.count_struck(fault.kind()),
            Some(Effect::Pending) => {}
            None => self.run.retract_fault(),
        }
    }

    pub(super) fn count_struck(&self, kind: FaultKind) {
        *lock(&self.struck).entry(kind).or_default() += 1;
    }

    /// The member with this number, or the leader. `None` if no member leads.
    pub(super) fn member(&self, number: u32) -> Option<NodeId> {
        etched::sometimes!(
            "a fault for the leader finds no leader",
            number == LEADER && self.cluster.leader().is_none()
        );
        if number == LEADER { self.cluster.leader() } else { Some(NodeId(number)) }
    }

    /// Whether a member may get wrong data, which it must find until `until_ns`. It must not have other wrong data, because a
    /// start before it has found it fails.
    pub(super) fn begin_wrong_data(&self, node: NodeId, until_ns: u64) -> bool {
        let mut known = lock(&self.wrong_data);
        let is_free = known.get(&node).is_none_or(|end_ns| *end_ns < self.run.world.now_ns());
        if is_free {
            known.insert(node, until_ns);
        }
        is_free
    }

    /// The end of a fault of `links` that is planned for `until_ns`. The liveness mode may keep it.
    fn end_of(&self, links: &[(NodeId, NodeId)], until_ns: u64) -> u64 {
        if !self.freeze.is_some_and(|freeze| freeze.keeps(links, until_ns)) {
            return until_ns;
        }
        etched::sometimes!("a fault outside a healthy quorum is frozen");
        self.run.prolong_fault();
        self.run.until_ns
    }

    /// Reports a member as impaired for the rest of the run.
    pub(super) fn impair(&self, node: NodeId) {
        self.run.checks().on_node_health(self.run.world.now_ns(), node.0, false);
    }

    /// Reports a member as impaired until `until_ns`, when `end` takes the fault back. Returns the time of that, which
    /// the liveness mode may postpone.
    pub(super) fn impair_until(
        &self,
        node: NodeId,
        until_ns: u64,
        end: impl FnOnce(&World) + Send + 'static,
    ) -> u64 {
        let until_ns = self.end_of(&[(node, node)], until_ns);
        self.impairments.begin_of_member(node);
        let impairments = self.impairments.clone();
        self.run.world.call_at(until_ns, move |world| {
            end(world);
            impairments.end_of_member(node);
        });
        until_ns
    }

    /// Reports a member as impaired until `until_ns`, when it restarts. The caller ends its process.
    pub(super) fn keep_down_until(&self, node: NodeId, until_ns: u64) {
        self.cluster.start_at(node, self.end_of(&[(node, node)], until_ns));
        self.impair_until(node, until_ns, |_| ());
    }

    /// Reports links as cut or impaired until `until_ns`, when `end` takes the fault back.
    pub(super) fn change_links_until(
        &self,
        links: Vec<(NodeId, NodeId)>,
        state: Link,
        until_ns: u64,
        end: impl FnOnce(&World) + Send + 'static,
    ) {
        let until_ns = self.end_of(&links, until_ns);
        links.iter().for_each(|(from, to)| self.impairments.begin_of_link(*from, *to, state));
        let impairments = self.impairments.clone();
        self.run.world.call_at(until_ns, move |world| {
            end(world);
            links.iter().for_each(|(from, to)| impairments.end_of_link(*from, *to));
        });
    }
}

/// Gives all links between members their usual bandwidth. Limited links are impaired for the checks, because
/// heartbeats may be late.
pub fn limit_links(run: &RunContext, usual_links: UsualLinks) {
    for from in &run.members {
        for to in run.members.iter().filter(|to| *to != from) {
            run.world.net().set_bandwidth(*from, *to, usual_links.bytes_per_second);
            if usual_links.bytes_per_second.is_some() {
                run.checks().on_link_limited(run.world.now_ns(), from.0, to.0);
            }
        }
    }
}

/// Ends all faults: links, clocks, disks and pauses. The cluster restarts dead members.
pub fn heal(run: &RunContext, cluster: &Cluster, usual_links: UsualLinks) {
    let world = &run.world;
    run.record(|| Event::Healed);
    world.net().heal();
    // The scheduled ends of faults that outlast the run come too late for the checks.
    for from in cluster.members.iter().filter(|_| !etched::mutants::in_simulator("heal-not-reported")) {
        for to in cluster.members.iter().filter(|to| *to != from) {
            run.checks().on_link_change(world.now_ns(), from.0, to.0, Link::Good);
        }
    }
    world.net().set_latency_all(usual_links.latency);
    limit_links(run, usual_links);
    world.net().set_connect_loss_all_ppm(0);
    world.set_buggify(false);
    for node in &cluster.members {
        world.resume(*node);
        world.clock(*node).set_rate_ppm(0);
        world.disk(*node).end_faults();
        world.set_memory(*node, None);
        cluster.start_at(*node, 0);
    }
}
