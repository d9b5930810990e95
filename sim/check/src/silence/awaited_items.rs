//! What somebody waits for, and since when.

use std::collections::BTreeMap;

/// Items that are awaited, each with the time since when.
#[derive(Debug)]
pub struct AwaitedItems<K>(BTreeMap<K, u64>);

impl<K> Default for AwaitedItems<K> {
    fn default() -> Self {
        AwaitedItems(BTreeMap::new())
    }
}

impl<K: Ord + Copy> AwaitedItems<K> {
    /// Exactly the items of `now` are awaited at `time_ns`. Those that were awaited before keep their time.
    pub fn update(&mut self, time_ns: u64, now: impl IntoIterator<Item = K>) {
        let before = std::mem::take(&mut self.0);
        self.0 = now.into_iter().map(|item| (item, *before.get(&item).unwrap_or(&time_ns))).collect();
    }

    /// The first item that was awaited for longer than its limit, and for how long. Time before `calm_ns` does not
    /// count.
    pub fn overdue(&self, time_ns: u64, calm_ns: u64, limit_ns: impl Fn(K) -> u64) -> Option<(K, u64)> {
        let waited = |since: u64| time_ns.saturating_sub(since.max(calm_ns));
        let mut waits = self.0.iter().map(|(item, since)| (*item, waited(*since)));
        waits.find(|(item, waited_ns)| *waited_ns > limit_ns(*item))
    }
}
