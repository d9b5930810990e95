//! Faults at rare moments. A fault at a random time hardly ever falls between two steps that take a millisecond.

use serde::{Deserialize, Serialize};
use serde_json::json;
use sim_world::{NodeId, lock};

use super::event::Event;
use super::lookout::{Armed, Lookout, Strike};
use super::{Draw, Effect, Fault, FaultKind, Inject, Nemesis, TimedFault};

/// Time for which an ambush waits.
const PATIENCE_NS: u64 = 3_000_000_000;

/// Waits for a member to do something, and then strikes it. The rarer an activity has been in the run, the more
/// likely it is chosen.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ambush {
    strike: Strike,
    /// Waits for this event instead.
    event: Option<Event>,
}

/// An ambush that strikes like `kind`, at the next `event` or at a rare activity. `None` if no ambush can.
pub fn at_event(kind: FaultKind, event: Option<Event>) -> Option<Fault> {
    let strike = match kind {
        FaultKind::Kill | FaultKind::KillLeader => Strike::Kill,
        FaultKind::PowerCut => Strike::PowerCut,
        FaultKind::PowerCutAll => Strike::PowerCutAll,
        FaultKind::Pause => Strike::Pause,
        FaultKind::Isolate => Strike::Isolate,
        FaultKind::Reset | FaultKind::ResetAll => Strike::ResetAll,
        _ => return None,
    };
    Some(Fault::Ambush(Ambush { strike, event }))
}

/// Counts the members' activity from the start of a run on, if one of its `faults` is an ambush.
pub fn prepare_ambushes(nemesis: &Nemesis, faults: &[TimedFault]) {
    if faults.iter().any(|timed| timed.fault.kind() == FaultKind::Ambush) {
        look_out(nemesis);
    }
}

fn look_out(nemesis: &Nemesis) {
    let (world, nemesis) = (&nemesis.run.world, nemesis.clone());
    if lock(&nemesis.lookout).is_some() {
        return;
    }
    *lock(&nemesis.lookout) = Some(Lookout::new(world.stream("ambush", 0)));
    world.add_activity_hook(Box::new(move |node, activity| {
        let (world, mut lookout) = (&nemesis.run.world, lock(&nemesis.lookout));
        let lookout = lookout.as_mut().filter(|_| nemesis.cluster.members.contains(&node));
        if let Some(armed) = lookout.and_then(|lookout| lookout.see(activity, world.now_ns())) {
            // No fault can be injected from inside the member, so it stands still until then.
            world.pause(node);
            let nemesis = nemesis.clone();
            world.call_at(world.now_ns(), move |_| strike(&nemesis, &armed, node));
        }
    }));
}

fn strike(nemesis: &Nemesis, armed: &Armed, node: NodeId) {
    nemesis.run.world.resume(node);
    let fault = match armed.strike {
        Strike::Kill => json!({ "kill": { "member": node.0 } }),
        Strike::PowerCut => json!({ "power_cut": { "member": node.0 } }),
        Strike::PowerCutAll => json!({ "power_cut_all": {} }),
        Strike::Pause => json!({ "pause": { "member": node.0 } }),
        Strike::Isolate => json!({ "isolate": { "member": node.0 } }),
        Strike::ResetAll => json!({ "reset_all": { "member": node.0 } }),
    };
    if !nemesis.run.is_over() {
        nemesis.count_struck(FaultKind::Ambush);
        nemesis.inject(&serde_json::from_value(fault).expect("a known fault"), armed.for_ms);
    }
}

impl Inject for Ambush {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Ambush { strike: if draw.random.coin() { Strike::Kill } else { Strike::PowerCut }, event: None }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let now_ns = nemesis.run.world.now_ns();
        let (for_ms, until_ns) =
            ((until_ns - now_ns) / 1_000_000, nemesis.run.until_ns.min(now_ns + PATIENCE_NS));
        look_out(nemesis);
        if let Some(lookout) = lock(&nemesis.lookout).as_mut() {
            lookout.arm(Armed { strike: self.strike, event: self.event, for_ms, until_ns });
        }
        Some(Effect::Pending)
    }
}
