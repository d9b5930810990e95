//! Checksums of some requests in etcd's log. They tell apart clusters whose ids, terms and indexes are all equal, because
//! each request has a unique id.

use std::collections::BTreeMap;

/// Multiples of each power of two that are kept at either end of the log.
const MULTIPLES: u64 = 4;
/// Checksums that are collected before the sample is thinned out. Above what any log leaves of them.
const MAX_COLLECTED: usize = 1024;

/// The sample thins out with the distance from the ends of the log, and all members prefer the same indexes. Two logs
/// therefore share some, even if one is far behind.
#[derive(Debug, Default)]
pub(super) struct Sample {
    checksums: BTreeMap<u64, u32>,
}

fn is_kept(index: u64, end: u64) -> bool {
    let step = index.trailing_zeros().min(63);
    index.min(end.saturating_sub(index)) >> step < MULTIPLES
}

impl Sample {
    /// Forgets the entries after `end`.
    pub fn truncate(&mut self, end: u64) {
        while self.checksums.last_key_value().is_some_and(|(last, _)| *last > end) {
            self.checksums.pop_last();
        }
    }

    /// An entry replaces those from its `index` on. `request` is empty if it has none.
    pub fn note(&mut self, index: u64, term: u64, request: &[u8]) {
        self.truncate(index.saturating_sub(1));
        if !request.is_empty() {
            self.checksums.insert(index, crc32c::crc32c_append(crc32c::crc32c(&term.to_le_bytes()), request));
        }
        if self.checksums.len() > MAX_COLLECTED {
            self.checksums.retain(|kept, _| is_kept(*kept, index));
        }
    }

    /// The checksums by index, of the entries up to `end`.
    pub fn up_to(&self, end: u64) -> BTreeMap<u64, u32> {
        let kept = self.checksums.range(..=end).filter(|(index, _)| is_kept(**index, end));
        kept.map(|(index, checksum)| (*index, *checksum)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(indexes: impl Iterator<Item = u64>, data: &str) -> Sample {
        let mut sample = Sample::default();
        indexes.for_each(|index| sample.note(index, 2, data.as_bytes()));
        sample
    }

    #[test]
    fn overlapping_logs_share_an_index() {
        let whole = sample(5..=50_000, "a").up_to(50_000);
        assert!(whole.len() < 100, "{whole:?}");
        for (first, last) in [(5, 7), (5, 999), (30_000, 41_111), (49_001, 49_900), (49_999, 50_000)] {
            let shared = |data| {
                let part = sample(first..=last, data).up_to(last);
                part.iter().filter_map(|(index, own)| Some(whole.get(index)? == own)).collect::<Vec<_>>()
            };
            assert!(shared("a").contains(&true) && !shared("a").contains(&false), "{first}..={last}");
            assert!(!shared("b").contains(&true), "{first}..={last}");
        }
    }

    #[test]
    fn replaced_and_later_entries_are_left_out() {
        let mut sample = sample(1..=6, "a");
        assert!(sample.up_to(2).into_keys().eq([1, 2]));
        sample.note(4, 3, &[]);
        assert!(sample.up_to(6).into_keys().eq([1, 2, 3]));
    }
}
