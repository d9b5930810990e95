//! What a run reaches in the product, for a search: blocks with their moments, and tasks that overlap. This looks at
//! every block many times in a run, so it is in an optimised crate.

use std::collections::BTreeMap;

use etched::mutants::blocks;
use etched::types::allocations::unowned;

use super::rng::label_hash;
use super::{World, WorldState, lock};

/// The character of a block that was not executed, or of one without a moment.
pub const NEVER: u8 = b'0';
/// The length of a moment.
pub const MOMENT_MS: u64 = 100;

/// A character for each of these counts: its bit length, above [`NEVER`].
pub fn levels(counts: &[u64]) -> String {
    counts.iter().map(|count| char::from(NEVER + (u64::BITS - count.leading_zeros()) as u8)).collect()
}

/// Whether this process has executed a block that the `known` [`levels`] lack.
pub fn has_new_block(known: &str) -> bool {
    blocks::counts().iter().zip(known.bytes()).any(|(count, level)| *count > 0 && level == NEVER)
}

/// The blocks that this process has executed, also for the checks. It grows with the CPU time.
pub fn work() -> u64 {
    blocks::counts().iter().sum()
}

/// For each block, one of the moments in which it was executed. Each of them is as likely.
#[derive(Debug, Default)]
pub struct Moments {
    /// The counts at the beginning of the current moment, and its number.
    counts: Vec<u64>,
    current: u64,
    /// For each block: in how many moments it was executed, and the chosen one.
    chosen: Vec<(u32, u32)>,
}

impl Moments {
    /// Call this at least once in a moment. The first call only begins one.
    pub fn look(&mut self, now_ms: u64) {
        if now_ms / MOMENT_MS == self.current {
            return;
        }
        let counts = blocks::counts();
        self.chosen.resize(counts.len(), (0, 0));
        let salt = label_hash(&now_ms.to_string());
        for (block, (count, earlier)) in counts.iter().zip(&self.counts).enumerate() {
            if count != earlier {
                let (seen, chosen) = &mut self.chosen[block];
                *seen += 1;
                let draw = (salt ^ block as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
                if draw.is_multiple_of(u64::from(*seen)) {
                    *chosen = self.current as u32;
                }
            }
        }
        (self.counts, self.current) = (counts, now_ms / MOMENT_MS);
    }

    /// A character for each block: the number of its moment, above [`NEVER`].
    pub fn text(&self) -> String {
        let character =
            |(_, moment): &(u32, u32)| char::from_u32(u32::from(NEVER) + moment).unwrap_or(NEVER.into());
        self.chosen.iter().map(character).collect()
    }
}

/// The beginning of each moment in a [`Moments::text`], in ms. 0 for a block without one.
pub fn read_moments(text: &str) -> Vec<u64> {
    text.chars().map(|moment| u64::from(moment).saturating_sub(NEVER.into()) * MOMENT_MS).collect()
}

/// The names of a task that began in a member and of one that was running then, with the first true time of that.
pub type Overlaps = BTreeMap<(&'static str, &'static str), u64>;

impl WorldState {
    pub(super) fn note_overlaps(&self, task: &'static str, running: impl Iterator<Item = &'static str>) {
        let _unowned = unowned();
        if let Some(overlaps) = &mut *lock(&self.overlaps) {
            let now_ns = self.true_now();
            running.for_each(|other| _ = overlaps.entry((task, other)).or_insert(now_ns));
        }
    }
}

impl World {
    pub fn record_overlaps(&self) {
        *lock(&self.state.overlaps) = Some(Overlaps::new());
    }

    /// Those since [`World::record_overlaps`].
    pub fn overlaps(&self) -> Overlaps {
        lock(&self.state.overlaps).clone().unwrap_or_default()
    }
}
