//! The heaviest of any number of names, by several figures at once, in bounded memory.
//!
//! This is the Space-Saving algorithm (Metwally et al., 2005) with eviction in batches. A new name ranks as if it had
//! the weight of the heaviest evicted one, so a name with more than 1/[`MAX_LIMIT`] of a figure is never lost.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::grouping::MAX_LIMIT;

pub(super) const FIGURES: usize = 6;
pub(super) const MAX_NAMES: usize = 2048;
const _: () = assert!(FIGURES * MAX_LIMIT < MAX_NAMES, "an eviction makes room");

pub(super) type Figures = [u64; FIGURES];

pub(super) fn add(sum: &mut Figures, more: Figures) {
    sum.iter_mut().zip(more).for_each(|(sum, more)| *sum += more);
}

#[derive(Default)]
pub(super) struct Ranking {
    names: BTreeMap<Box<[u8]>, Entry>,
    /// No name that is missing has had more.
    evicted: Figures,
}

struct Entry {
    /// Since the name was last inserted, so a lower bound.
    counted: Figures,
    /// What it may have had before.
    missed: Figures,
}

impl Ranking {
    pub fn add(&mut self, name: &[u8], figures: Figures) {
        if let Some(entry) = self.names.get_mut(name) {
            return add(&mut entry.counted, figures);
        }
        if self.names.len() == MAX_NAMES {
            self.evict();
        }
        assert!(self.names.len() < MAX_NAMES, "a ranking is bounded");
        self.names.insert(name.into(), Entry { counted: figures, missed: self.evicted });
    }

    fn evict(&mut self) {
        let weight = |entry: &Entry, figure: usize| entry.counted[figure] + entry.missed[figure];
        for figure in 0..FIGURES {
            let mut weights: Vec<u64> = self.names.values().map(|entry| weight(entry, figure)).collect();
            let (_, first_evicted, _) = weights.select_nth_unstable_by_key(MAX_LIMIT, |it| Reverse(*it));
            self.evicted[figure] = self.evicted[figure].max(*first_evicted);
        }
        self.names.retain(|_, entry| (0..FIGURES).any(|figure| weight(entry, figure) > self.evicted[figure]));
    }

    /// The names that are among the first `limit` by any figure.
    pub fn leaders(&self, limit: usize) -> BTreeMap<&[u8], Figures> {
        let mut all: Vec<_> = self.names.iter().map(|(name, entry)| (&name[..], entry.counted)).collect();
        let mut leaders = BTreeMap::new();
        for figure in 0..FIGURES {
            all.sort_by_key(|(_, figures)| Reverse(figures[figure]));
            leaders.extend(all.iter().copied().take(limit).filter(|(_, figures)| figures[figure] > 0));
        }
        leaders
    }
}
