//! A disturbance of what a run must not depend on: memory addresses, their order, and hash keys.
//!
//! `cargo sim meta` runs each seed with and without a disturbance and compares the runs.

use std::hash::RandomState;

use super::rng::RandomStream;

/// Number of blocks that are held.
const BLOCKS: usize = 4096;
/// Size of the largest block in bytes.
const MAX_BLOCK_BYTES: u64 = 2048;
/// Maximum number of hash keys that are taken.
const MAX_HASH_KEYS: u64 = 100;

/// Allocates and frees memory beside a run.
#[derive(Debug)]
pub(super) struct Disturbance {
    random: RandomStream,
    blocks: Vec<Vec<u8>>,
}

impl Disturbance {
    /// The disturbance with this number, for a run on this thread.
    pub(super) fn new(number: u64) -> Disturbance {
        let mut random = RandomStream::new(number, "disturbance", 0, 0, 0);
        for _ in 0..=random.below(MAX_HASH_KEYS) {
            // The keys of a thread's hash maps are consecutive numbers.
            let _ = RandomState::new();
        }
        let mut disturbance = Disturbance { random, blocks: Vec::new() };
        (0..4 * BLOCKS).for_each(|_| disturbance.step());
        disturbance
    }

    /// Allocates a block and frees an earlier one. The allocator's free memory gets another order.
    pub(super) fn step(&mut self) {
        let block = Vec::with_capacity(self.random.between(1, MAX_BLOCK_BYTES) as usize);
        if self.blocks.len() < BLOCKS {
            self.blocks.push(block);
        } else {
            let freed = self.random.below(BLOCKS as u64) as usize;
            self.blocks[freed] = block;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher;

    use crate::{World, WorldConfig, isolated};

    /// The trace hash of a run that notes `value` several times.
    fn trace_hash(disturbance: Option<u64>, value: fn() -> u64) -> u128 {
        isolated(move || {
            let world = World::new(1, WorldConfig { disturbance, ..WorldConfig::default() });
            let node = world.add_node("n1");
            let run = world.clone();
            world.run(async move { (0..8).for_each(|_| run.note(node, &value())) });
            world.trace_hash()
        })
    }

    fn differs(value: fn() -> u64) -> bool {
        trace_hash(None, value) != trace_hash(Some(1), value)
    }

    /// The order of some new objects by address.
    fn order_by_address() -> u64 {
        let objects: Vec<Box<u64>> = (0..16).map(Box::new).collect();
        let mut by_address: Vec<&Box<u64>> = objects.iter().collect();
        by_address.sort_by_key(|object| std::ptr::from_ref(&***object));
        by_address.iter().fold(0, |order, object| order << 4 | ***object)
    }

    #[test]
    fn a_run_that_depends_on_addresses_differs() {
        assert!(differs(order_by_address));
    }

    #[test]
    fn a_run_that_depends_on_hash_keys_differs() {
        assert!(differs(|| std::hash::RandomState::new().hash_one(7)));
    }

    #[test]
    fn any_other_run_is_the_same() {
        assert!(!differs(|| 7));
    }
}
