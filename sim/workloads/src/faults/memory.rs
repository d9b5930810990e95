//! Machines that run short of memory.

use etched::runtime::MachineMemory;
use serde::{Deserialize, Serialize};
use sim_world::NodeId;

use super::{Draw, Effect, Inject, Nemesis};

/// Less than any store has, so that the store is what uses the memory.
const TOTAL_BYTES: u64 = 8192;

/// Leaves no free memory on a member's machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ShortMemory {
    member: u32,
}

impl Inject for ShortMemory {
    fn draw(draw: &mut Draw<'_>) -> Self {
        ShortMemory { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let node = NodeId(self.member);
        let memory = MachineMemory { total_bytes: TOTAL_BYTES, available_bytes: 0 };
        nemesis.run.world.set_memory(node, Some(memory));
        nemesis.run.checks().on_short_memory(node.0, until_ns);
        nemesis.impair_until(node, until_ns, move |world| world.set_memory(node, None));
        Some(Effect::Struck)
    }
}
