//! Which blocks of the product a run has executed, and roughly how often.

use etched::mutants::blocks::{self, Block};
use serde::{Deserialize, Serialize};
use sim_world::coverage::{self, NEVER};

/// A character for each block of this build: the bit length of its count. Empty if unknown.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Executed(String);

impl Executed {
    pub fn in_this_process() -> Executed {
        Executed::from_counts(&blocks::counts())
    }

    pub fn from_counts(counts: &[u64]) -> Executed {
        Executed(coverage::levels(counts))
    }

    pub fn lacks_block_of_this_process(&self) -> bool {
        coverage::has_new_block(&self.0)
    }

    pub fn is_unknown(&self) -> bool {
        self.0.is_empty()
    }

    /// The block's count, rounded down to a power of two.
    pub fn count(&self, block: usize) -> u64 {
        self.0.as_bytes().get(block).map_or(0, |level| (1 << level.saturating_sub(NEVER).min(63)) / 2)
    }

    /// The positions of the executed blocks.
    pub fn blocks(&self) -> impl Iterator<Item = usize> {
        self.0.bytes().enumerate().filter(|(_, level)| *level != NEVER).map(|(block, _)| block)
    }
}

/// A line for each of these blocks, except those inside another one of them.
pub fn list<'a>(missed: impl Iterator<Item = &'a Block>) -> Vec<String> {
    let mut outer: Vec<&Block> = missed.collect();
    outer.dedup_by(|inner, outer| inner.file == outer.file && inner.lines.end() <= outer.lines.end());
    outer
        .iter()
        .map(|block| format!("{}:{} in {}", block.file, block.lines.start(), block.function))
        .collect()
}
