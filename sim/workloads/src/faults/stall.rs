//! Tasks that stand still at an await while the others run on. As in PCT (Burckhardt et al., ASPLOS 2010), a few long
//! delays at random steps find races that a fair scheduler, however random, never opens.

use serde::{Deserialize, Serialize};
use sim_world::Activity;

use super::{Draw, Effect, Inject, Nemesis};

/// A member that serves later writes for much longer than this must have answered the earlier ones too.
pub const MAX_STALL_MS: u64 = 300;

/// Holds some of a member's tasks at an await.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stall {
    member: u32,
    /// One of this many steps is followed by a stall. With 0, an ambush has chosen the only one.
    steps: u32,
}

impl Inject for Stall {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Stall { member: draw.leader_or_member(), steps: draw.random.log_uniform(10, 300) as u32 }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (world, steps) = (nemesis.run.world.clone(), u64::from(self.steps));
        let node = nemesis.member(self.member).filter(|node| world.is_alive(*node))?;
        nemesis.impair_until(node, until_ns, |_| ());
        if steps == 0 {
            return Some(Effect::Struck);
        }
        let (mut random, until_ns) =
            (world.stream("stall", world.now_ns()), until_ns.min(nemesis.run.until_ns));
        world.report_steps();
        nemesis.run.world.add_activity_hook(Box::new(move |active, activity| {
            if active == node && matches!(activity, Activity::Yielded) && random.below(steps) == 0 {
                // The more frequent the stalls, the shorter they are, so that the member keeps up.
                let ns = random.log_uniform(100_000, steps.min(MAX_STALL_MS) * 1_000_000);
                world.stall_task(ns.min(until_ns.saturating_sub(world.now_ns())));
            }
        }));
        Some(Effect::Struck)
    }
}
