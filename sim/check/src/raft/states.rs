//! The states behind the digests that members report. They tell what differs, also if the digests do not.

use std::collections::BTreeMap;

use etched::state::{View, state_behind};

use crate::state_difference::difference;

/// Number of states that are kept after applied batches, and again of those in checkpoints and snapshots.
const KEPT: usize = 256;
/// After applied batches, states with equal digests are compared at every index that is a multiple of this.
const SAMPLE: u64 = 64;

/// The first member that reported each of the recent indexes, with its state there.
#[derive(Debug, Default)]
pub(super) struct States {
    applied: BTreeMap<u64, (u32, View)>,
    saved: BTreeMap<u64, (u32, View)>,
}

impl States {
    /// `node` has just reported `digest` at `index`. Returns a member that had another state there, and what differs.
    pub fn compare(&mut self, node: u32, index: u64, digest: u128, is_saved: bool) -> Option<(u32, String)> {
        // The traces of real processes have only the digests.
        let state = state_behind(digest)?;
        if let Some((other, known)) = self.applied.get(&index).or(self.saved.get(&index))
            && (is_saved || index.is_multiple_of(SAMPLE) || known.digest() != digest)
            && let Some(what) = difference(&state, known)
        {
            return Some((*other, what));
        }
        let kept = if is_saved { &mut self.saved } else { &mut self.applied };
        kept.entry(index).or_insert((node, state));
        if kept.len() > KEPT {
            kept.pop_first();
        }
        None
    }
}
