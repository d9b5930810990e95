//! How often this process has executed each block of the product, and how often each of its conditions has had each
//! outcome. `sim/mutants/build/` inserts the counters.
//!
//! A run has one thread, so no increment needs to be atomic.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

include!(concat!(env!("OUT_DIR"), "/blocks.rs"));

static STEPS: Counter = Counter::new();

/// How many blocks this process has executed, without those of the accessors of records.
#[inline]
pub fn steps() -> u64 {
    STEPS.get()
}

/// Takes [`steps`] back to an earlier value.
#[inline]
pub fn set_steps(steps: u64) {
    STEPS.0.store(steps, Relaxed);
}

#[derive(Debug)]
pub struct Counter(AtomicU64);

impl Counter {
    const fn new() -> Counter {
        Counter(AtomicU64::new(0))
    }

    #[inline(always)]
    pub(crate) fn hit(&self) {
        self.0.store(self.get().wrapping_add(1), Relaxed);
    }

    /// The same for a block that counts as a step.
    #[inline(always)]
    pub(crate) fn step(&self) {
        self.hit();
        STEPS.hit();
    }

    #[inline(always)]
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// Counts the outcome of a condition.
#[inline(always)]
pub(crate) fn condition(counters: &[Counter; 2], outcome: bool) -> bool {
    counters[usize::from(outcome)].hit();
    outcome
}

/// Counts whether the left side of a comparison is less, equal or greater.
#[inline(always)]
pub(crate) fn comparison(counters: &[Counter; 3], outcome: Option<Ordering>) -> Option<Ordering> {
    match outcome {
        Some(Ordering::Less) => counters[0].hit(),
        Some(Ordering::Equal) => counters[1].hit(),
        Some(Ordering::Greater) => counters[2].hit(),
        None => {}
    }
    outcome
}

macro_rules! operators {
    ($($name:ident: $orderings:pat,)*) => {
        $(
            #[inline(always)]
            pub(crate) fn $name(outcome: Option<Ordering>) -> bool {
                matches!(outcome, Some($orderings))
            }
        )*
    };
}

operators! {
    is_lt: Ordering::Less,
    is_le: Ordering::Less | Ordering::Equal,
    is_gt: Ordering::Greater,
    is_ge: Ordering::Greater | Ordering::Equal,
}

/// What a counter counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A block that counts towards [`steps`].
    Step,
    /// A block of an accessor of records.
    Accessor,
    /// An outcome of a condition or a comparison.
    Outcome,
}

/// The counters of one kind in a file.
struct Array {
    path: &'static str,
    kind: Kind,
    counters: &'static [Counter],
    /// A line for each counter: its function, first line and last line.
    table: &'static str,
}

/// The body of a function, a closure, a branch or a loop, or the rest of one after an await. An outcome counts as a
/// block too, of a function such as `open::false` or `open::equal`.
#[derive(Clone, Debug)]
pub struct Block {
    pub file: &'static str,
    pub function: &'static str,
    /// Its position among the blocks of the file's functions with that name.
    pub number: u32,
    pub lines: RangeInclusive<u32>,
    pub counter: &'static Counter,
    pub kind: Kind,
}

impl Block {
    /// Unlike a line, this survives changes to other functions.
    pub fn name(&self) -> String {
        format!("{}:{}#{}", self.file, self.function, self.number)
    }
}

impl Array {
    fn blocks(&self) -> impl Iterator<Item = Block> {
        let mut numbers = BTreeMap::new();
        self.table.lines().zip(self.counters).map(move |(row, counter)| {
            let mut words = row.split(' ');
            let function = words.next().expect("a function");
            let mut line = || words.next().and_then(|word| word.parse().ok()).expect("a line");
            let number = *numbers.entry(function).and_modify(|number| *number += 1).or_insert(0);
            Block { file: self.path, function, number, lines: line()..=line(), counter, kind: self.kind }
        })
    }
}

/// All blocks by file. Each precedes those inside it, and the outcomes come last.
pub fn all() -> Vec<Block> {
    ARRAYS.iter().flat_map(Array::blocks).collect()
}

/// The block with this name. Without a number, that is the whole function.
pub fn find(name: &str) -> Option<Block> {
    let (path, rest) = name.split_once(':')?;
    let mut blocks = ARRAYS.iter().filter(|array| array.path == path).flat_map(Array::blocks);
    blocks.find(|block| block.function == rest || block.name() == name)
}

/// The count of each block, in the order of [`all`].
pub fn counts() -> Vec<u64> {
    let mut counts = Vec::with_capacity(ARRAYS.iter().map(|array| array.counters.len()).sum());
    ARRAYS.iter().for_each(|array| counts.extend(array.counters.iter().map(Counter::get)));
    counts
}
