//! What a continuous backup can restore, judged from the names of its objects alone (src/backup/archive/names.rs).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// A saved state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Base {
    /// Number of its history.
    pub history: u64,
    pub index: u64,
    pub revision: i64,
    /// By the leader's wall clock.
    pub time_ms: i64,
}

/// The backup of one cluster.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The bases that have all their parts, oldest first.
    pub bases: Vec<Base>,
    /// The newest history, and the last entry in it, even if its first base is not complete. While that history is
    /// abandoned, the last entry is in an older one.
    pub last_history: u64,
    pub last_index: u64,
    /// Whether the newest history has no complete base, and an older one has passed it. A deposed leader leaves that.
    pub is_abandoned: bool,
    /// All bases that were begun, each with the number of its parts.
    sections: BTreeMap<Base, u64>,
    /// History, first index and last index of each piece of the log.
    pieces: BTreeSet<(u64, u64, u64)>,
}

impl Catalog {
    pub fn read<'n>(names: impl IntoIterator<Item = &'n String>, cluster_id: u64) -> Catalog {
        let mut catalog = Catalog::default();
        let cluster = format!("{cluster_id:016x}-");
        for name in names.into_iter().filter_map(|name| name.strip_prefix(&cluster)) {
            let numbers: Vec<u64> = name.split(['-', '/']).filter_map(|part| part.parse().ok()).collect();
            match numbers[..] {
                [history, _, _, _, first, last] => drop(catalog.pieces.insert((history, first, last))),
                [history, index, revision, time_ms, part] => {
                    let base = Base { history, index, revision: revision as i64, time_ms: time_ms as i64 };
                    let before = catalog.sections.entry(base).or_default();
                    catalog.bases.extend((name.ends_with("-last") && *before == part).then_some(base));
                    *before += 1;
                }
                _ => {}
            }
        }
        let ends = catalog.pieces.iter().map(|(history, _, last)| (*history, *last));
        let ends = ends.chain(catalog.sections.keys().map(|base| (base.history, base.index)));
        let (last_history, last_index) = ends.max().unwrap_or_default();
        let passed = catalog.end().filter(|end| *end >= last_index);
        let passed = passed.filter(|_| catalog.bases.iter().all(|base| base.history < last_history));
        (catalog.last_history, catalog.last_index) = (last_history, passed.unwrap_or(last_index));
        catalog.is_abandoned = passed.is_some();
        catalog
    }

    /// The base that was begun before `base` in its history, if it is complete.
    pub fn base_before(&self, base: Base) -> Option<Base> {
        let (before, _) = self.sections.range(..base).next_back()?;
        (before.history == base.history && self.bases.contains(before)).then_some(*before)
    }

    /// The index up to which the log follows `base` without a hole.
    pub fn reach(&self, base: Base) -> u64 {
        self.pieces_after(base)
            .fold(base.index, |reach, (first, last)| if first <= reach + 1 { reach.max(last) } else { reach })
    }

    /// Whether the log after `base` has a hole.
    pub fn has_hole(&self, base: Base) -> bool {
        self.pieces_after(base).map(|(_, last)| last).max() > Some(self.reach(base))
    }

    /// The first entries that an upload has skipped. Two leaders that begin a history at the same time leave a hole that
    /// ends at a base, so such a hole counts only if the entry before it `is_of_newest_term`.
    pub fn skipped(&self, is_of_newest_term: impl Fn(u64) -> bool) -> Option<RangeInclusive<u64>> {
        self.bases.iter().find_map(|base| {
            let reach = self.reach(*base);
            let (next, _) = self.pieces_after(*base).find(|(first, _)| *first > reach)?;
            let has_base = self.sections.keys().any(|it| it.history == base.history && it.index + 1 == next);
            (!has_base || is_of_newest_term(reach)).then_some(reach + 1..=next - 1)
        })
    }

    /// First and last index of the pieces with entries after `base`.
    pub fn pieces_after(&self, base: Base) -> impl Iterator<Item = (u64, u64)> {
        let after = self
            .pieces
            .iter()
            .filter(move |(history, _, last)| *history == base.history && *last > base.index);
        after.map(|(_, first, last)| (*first, *last))
    }

    /// The index of the newest state that can be restored.
    pub fn end(&self) -> Option<u64> {
        self.bases.last().map(|base| self.reach(*base))
    }

    /// Whether the log has the entry of `base`, and so may show that its state is older than its name says.
    pub fn is_logged(&self, base: Base) -> bool {
        self.pieces
            .iter()
            .any(|(history, first, last)| *history == base.history && (*first..=*last).contains(&base.index))
    }

    /// The newest base that was saved at `time_ms` or before.
    pub fn base_at(&self, time_ms: i64) -> Option<Base> {
        self.bases.iter().copied().rfind(|base| base.time_ms <= time_ms)
    }
}
