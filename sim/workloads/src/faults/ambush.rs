//! Faults at rare moments. A fault at a random time hardly ever falls between two steps that take a millisecond.

use serde::{Deserialize, Serialize};
use serde_json::json;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, lock};

use super::event::Event;
use super::lookout::{Armed, Lookout, Trigger};
use super::stall::MAX_STALL_MS;
use super::{Draw, Effect, Errand, Fault, FaultKind, Inject, Nemesis, Reseed, TimedFault};

const MS: u64 = 1_000_000;
/// Time for which an ambush waits, unless it waits for code or strikes several times.
const PATIENCE_NS: u64 = 3000 * MS;
/// Time between the end of a fault and the next wait of its ambush.
const RESPITE_NS: u64 = 100 * MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strike {
    Kill,
    PowerCut,
    PowerCutAll,
    Pause,
    Isolate,
    ResetAll,
    /// Holds the task that has triggered the ambush.
    Stall,
    Stop,
    /// Lets the next disk operation fail.
    DiskError,
    FullDisk,
    /// Holds that task too, while an operator's request starts other work.
    Errand,
}

impl Strike {
    /// The strike that acts like `kind`, if there is one.
    pub fn like(kind: FaultKind) -> Option<Strike> {
        Some(match kind {
            FaultKind::Kill | FaultKind::KillLeader => Strike::Kill,
            FaultKind::PowerCut | FaultKind::Ambush => Strike::PowerCut,
            FaultKind::PowerCutAll => Strike::PowerCutAll,
            FaultKind::Pause => Strike::Pause,
            FaultKind::Isolate | FaultKind::Partition => Strike::Isolate,
            FaultKind::Reset | FaultKind::ResetAll => Strike::ResetAll,
            FaultKind::Stall => Strike::Stall,
            FaultKind::Stop => Strike::Stop,
            FaultKind::DiskError => Strike::DiskError,
            FaultKind::FullDisk => Strike::FullDisk,
            FaultKind::Errand => Strike::Errand,
            _ => return None,
        })
    }

    pub fn is_crash(self) -> bool {
        matches!(self, Strike::Kill | Strike::PowerCut | Strike::PowerCutAll)
    }

    fn fault(self, NodeId(member): NodeId, random: &mut RandomStream) -> Fault {
        let parameters = match self {
            Strike::Errand => json!(Errand { member, ..Errand::draw(&mut Draw { members: 1, random }) }),
            Strike::PowerCutAll => json!({}),
            Strike::Stall => json!({ "member": member, "steps": 0 }),
            Strike::FullDisk => json!({ "member": member, "free_bytes": 0 }),
            _ => json!({ "member": member }),
        };
        let name = json!(self).as_str().expect("a name").to_owned();
        serde_json::from_value(json!({ name: parameters })).expect("each strike is named after its fault")
    }
}

/// Waits for a member to do something, and then strikes it. The rarer an activity has been in the run, the more
/// likely it is chosen.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ambush {
    pub strike: Strike,
    /// Waits for this event instead.
    pub event: Option<Event>,
    /// Waits for this function or block of the product instead.
    pub code: Option<String>,
    /// Lets it happen this many times first.
    pub skip: Option<u32>,
    /// Then lets the member change its disk this many times.
    pub after_operations: Option<u32>,
    /// Strikes this many times, each one disk operation later.
    pub times: Option<u32>,
    /// Cuts the member's power after this many further changes of its disk, while it recovers.
    pub again_after_operations: Option<u32>,
}

impl Ambush {
    pub fn new(strike: Strike) -> Ambush {
        Ambush {
            strike,
            event: None,
            code: None,
            skip: None,
            after_operations: None,
            times: None,
            again_after_operations: None,
        }
    }

    fn arm(&self, nemesis: &Nemesis, trigger: Trigger, for_ms: u64) {
        let world = &nemesis.run.world;
        if self.code.is_some() || self.after_operations.is_some() {
            world.report_steps();
        }
        let is_brief = matches!(trigger, Trigger::Rare | Trigger::Event(_)) && self.times.is_none();
        let until_ns =
            nemesis.run.until_ns.min(if is_brief { world.now_ns() + PATIENCE_NS } else { u64::MAX });
        let (skip, operations) = (self.skip.unwrap_or(0).into(), self.after_operations);
        let (ambush, own) = (self.clone(), nemesis.clone());
        let strike = Box::new(move |node| ambush.begin_strike(own, node, for_ms));
        look_out(nemesis);
        if let Some(lookout) = lock(&nemesis.lookout).as_mut() {
            lookout.arm(Armed { trigger, skip, operations, until_ns, strike });
        }
    }

    /// Does what cannot wait. No fault can be injected from inside the member, so it stands still until then.
    fn begin_strike(self, nemesis: Nemesis, node: NodeId, mut for_ms: u64) {
        // An idle disk can take until after the faults for its operations.
        if nemesis.run.is_over() {
            return;
        }
        let world = nemesis.run.world.clone();
        match self.strike {
            Strike::Stall | Strike::Errand => {
                for_ms = for_ms.min(MAX_STALL_MS);
                world.stall_task(for_ms * MS);
            }
            // Blocking work does not yield between its operations.
            Strike::PowerCut | Strike::PowerCutAll if self.after_operations.is_some() => {
                world.disk(node).cut_after(0)
            }
            Strike::Kill if self.after_operations.is_some() => world.disk(node).kill_after(0),
            Strike::DiskError => world.disk(node).fail_next(),
            _ => {}
        }
        world.pause(node);
        world.call_at(world.now_ns(), move |world| {
            world.resume(node);
            if !nemesis.run.is_over() {
                nemesis.count_struck(FaultKind::Ambush);
                let random = &mut world.stream("strike", world.now_ns() + for_ms);
                if self.strike == Strike::Errand {
                    nemesis.inject(&Strike::Stall.fault(node, random), for_ms);
                }
                nemesis.inject(&self.strike.fault(node, random), for_ms);
                self.follow_up(nemesis, node, for_ms);
            }
        });
    }

    fn follow_up(self, nemesis: Nemesis, node: NodeId, for_ms: u64) {
        if self.again_after_operations.is_some() {
            let second =
                Ambush { after_operations: self.again_after_operations, ..Ambush::new(Strike::PowerCut) };
            second.arm(&nemesis, Trigger::Met(node), for_ms);
        }
        if let Some(times @ 2..) = self.times {
            let [after_operations, again_after_operations] =
                [self.after_operations, self.again_after_operations]
                    .map(|count| Some(count?.saturating_add(1)));
            let next = Ambush {
                times: Some(times - 1),
                skip: None,
                after_operations,
                again_after_operations,
                ..self
            };
            let world = nemesis.run.world.clone();
            world.call_at(world.now_ns() + for_ms * MS + RESPITE_NS, move |world| {
                next.inject(&nemesis, world.now_ns() + for_ms * MS);
            });
        }
    }
}

/// Counts the members' activity from the start of a run on, if one of its `faults` is an ambush, or if one may follow a reseed.
pub fn prepare_ambushes(nemesis: &Nemesis, faults: &[TimedFault], reseeds: &[Reseed]) {
    if !reseeds.is_empty() || faults.iter().any(|timed| timed.fault.kind() == FaultKind::Ambush) {
        look_out(nemesis);
    }
}

fn look_out(nemesis: &Nemesis) {
    let (world, nemesis) = (&nemesis.run.world, nemesis.clone());
    if lock(&nemesis.lookout).is_some() {
        return;
    }
    *lock(&nemesis.lookout) = Some(Lookout::new(nemesis.cluster.members.clone(), world.stream("ambush", 0)));
    world.add_activity_hook(Box::new(move |node, activity| {
        let now_ns = || nemesis.run.world.now_ns();
        let striking =
            lock(&nemesis.lookout).as_mut().and_then(|lookout| lookout.see(node, activity, now_ns));
        if let Some(armed) = striking {
            (armed.strike)(node);
        }
    }));
}

impl Inject for Ambush {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let strike = [Strike::Kill, Strike::PowerCut, Strike::Kill, Strike::PowerCut, Strike::Stall]
            [draw.random.below(5) as usize];
        let mut operations =
            || (strike.is_crash() && draw.random.below(3) == 0).then(|| draw.random.below(12) as u32);
        Ambush { after_operations: operations(), again_after_operations: operations(), ..Ambush::new(strike) }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let trigger = match (&self.code, self.event) {
            // A plan of another build may name code that is gone.
            (Some(name), _) => Trigger::code(etched::mutants::blocks::find(name)?.counter),
            (None, event) => event.map_or(Trigger::Rare, Trigger::Event),
        };
        self.arm(nemesis, trigger, (until_ns - nemesis.run.world.now_ns()) / MS);
        Some(Effect::Pending)
    }
}
