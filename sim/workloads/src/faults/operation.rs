//! What an operator may ask of a member at any time. Each request starts background work, or overrides a choice that the
//! members also make themselves.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    Compact,
    Defragment,
    Hash,
    Snapshot,
    /// Moves leadership to the member, or away from it if it leads.
    MoveLeader,
}
