//! An operator's request in the middle of whatever a member is doing.

use serde::{Deserialize, Serialize};

use super::{Draw, Effect, Inject, Nemesis, Operation};

/// Sends one request to a member, from a new machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Errand {
    pub(super) member: u32,
    pub(super) operation: Operation,
    /// The operator abandons the request after this time, and otherwise waits for as long as the member runs.
    pub(super) patience_ms: Option<u64>,
}

impl Inject for Errand {
    fn draw(draw: &mut Draw<'_>) -> Self {
        use Operation::{Compact, Defragment, Hash, MoveLeader, Snapshot};
        let operations = [Compact, Compact, Defragment, Defragment, Hash, Snapshot, MoveLeader, MoveLeader];
        Errand {
            member: draw.leader_or_member(),
            operation: *draw.random.pick(&operations).expect("not empty"),
            patience_ms: (draw.random.below(3) == 0).then(|| draw.random.log_uniform(1, 200)),
        }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let member = nemesis.member(self.member).filter(|node| nemesis.run.world.is_alive(*node))?;
        (nemesis.start_errand)(member, self.operation, self.patience_ms).then_some(Effect::Struck)
    }
}
