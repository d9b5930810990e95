//! How often this process has executed each block of the product. `sim/mutants/build/` inserts the counters.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

include!(concat!(env!("OUT_DIR"), "/blocks.rs"));

thread_local! {
    static STEPS: Cell<u64> = const { Cell::new(0) };
}

/// How many blocks this thread has executed, without those of the accessors of records.
pub fn steps() -> u64 {
    STEPS.get()
}

/// Takes [`steps`] back to an earlier value.
pub fn set_steps(steps: u64) {
    STEPS.set(steps);
}

/// Not generic, so that it is optimised once and not in each block.
#[inline]
fn step() {
    STEPS.with(|steps| steps.set(steps.get().wrapping_add(1)));
}

#[derive(Debug)]
pub struct Counter(AtomicU64);

impl Counter {
    const fn new() -> Counter {
        Counter(AtomicU64::new(0))
    }

    /// A run has one thread, so the increment need not be atomic.
    #[inline(always)]
    pub(crate) fn hit(&self) {
        self.0.store(self.get().wrapping_add(1), Ordering::Relaxed);
    }

    /// The same for a block that counts as a step.
    #[inline(always)]
    pub(crate) fn step(&self) {
        self.hit();
        step();
    }

    #[inline(always)]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

struct File {
    path: &'static str,
    has_steps: bool,
    counters: &'static [Counter],
    /// A line for each counter: its function, first line and last line.
    table: &'static str,
}

/// The body of a function, a closure, a branch or a loop, or the rest of one after an await.
#[derive(Clone, Debug)]
pub struct Block {
    pub file: &'static str,
    pub function: &'static str,
    /// Its position among the blocks of the file's functions with that name.
    pub number: u32,
    pub lines: RangeInclusive<u32>,
    pub counter: &'static Counter,
    /// Whether it counts towards [`steps`].
    pub is_step: bool,
}

impl Block {
    /// Unlike a line, this survives changes to other functions.
    pub fn name(&self) -> String {
        format!("{}:{}#{}", self.file, self.function, self.number)
    }
}

impl File {
    fn blocks(&self) -> impl Iterator<Item = Block> {
        let mut numbers = BTreeMap::new();
        self.table.lines().zip(self.counters).map(move |(row, counter)| {
            let mut words = row.split(' ');
            let function = words.next().expect("a function");
            let mut line = || words.next().and_then(|word| word.parse().ok()).expect("a line");
            let number = *numbers.entry(function).and_modify(|number| *number += 1).or_insert(0);
            Block {
                file: self.path,
                function,
                number,
                lines: line()..=line(),
                counter,
                is_step: self.has_steps,
            }
        })
    }
}

/// All blocks by file. Each precedes those inside it.
pub fn all() -> Vec<Block> {
    FILES.iter().flat_map(File::blocks).collect()
}

/// The block with this name. Without a number, that is the whole function.
pub fn find(name: &str) -> Option<Block> {
    let (path, rest) = name.split_once(':')?;
    let mut blocks = FILES.iter().find(|file| file.path == path)?.blocks();
    blocks.find(|block| block.function == rest || block.name() == name)
}

/// The count of each block, in the order of [`all`].
pub fn counts() -> Vec<u64> {
    FILES.iter().flat_map(|file| file.counters).map(Counter::get).collect()
}
