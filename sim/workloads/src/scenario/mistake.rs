//! The mistakes of the careless operator, as a plan lists them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sim_world::rng::RandomStream;

/// The most mistakes that a seed draws.
const MAX_DRAWN: u64 = 5;

/// What the operator sets out to do. `sim/data/keys.md` describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MistakeKind {
    DropSetting,
    MisspellSetting,
    LeaveSettingOn,
    OpenWebPage,
    LoseVolumes,
    SwapVolumes,
    ReturnVolumes,
    RollBackVolume,
    Reinstall,
    ReplaceMember,
    AddMember,
    RestoreSnapshot,
    RestoreBackup,
    RecoverQuorum,
    ForceNewCluster,
    RepairLog,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mistake {
    pub kind: MistakeKind,
    /// Decides the details, which therefore stay the same when other mistakes of the plan are dropped.
    pub salt: u32,
}

impl Mistake {
    /// `None` if no kind has a weight.
    pub fn draw(weights: &BTreeMap<MistakeKind, u32>, random: &mut RandomStream) -> Option<Mistake> {
        let mut left = random.below(weights.values().copied().map(u64::from).sum());
        for (kind, weight) in weights {
            match left.checked_sub(u64::from(*weight)) {
                Some(rest) => left = rest,
                None => return Some(Mistake { kind: *kind, salt: random.word() as u32 }),
            }
        }
        None
    }
}

/// The mistakes of one seed, in order.
pub(super) fn draw(weights: &BTreeMap<MistakeKind, u32>, mut random: RandomStream) -> Vec<Mistake> {
    (0..random.between(2, MAX_DRAWN)).filter_map(|_| Mistake::draw(weights, &mut random)).collect()
}
