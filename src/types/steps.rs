//! The unit in which work on a shared thread is counted, so that no turn takes long.
//!
//! A *step* is a visit to one record, which takes up to 0.1 µs.

/// An allowance of steps. Work that has spent it ends early.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Steps {
    limit: usize,
    used: usize,
}

impl Steps {
    /// A search of a tree from its root.
    pub const SEARCH: usize = 4;
    /// A new record, or another operation of a write.
    pub const CHANGE: usize = 8;
    /// Work that is too long for the Raft thread. Little in tests and simulations, whose stores are small.
    pub const LONG: usize = Steps::CHANGE * if cfg!(any(test, mutants)) { 64 } else { 8192 };

    pub fn new(limit: usize) -> Steps {
        Steps { limit, used: 0 }
    }

    /// For threads that nothing else waits for.
    pub fn unlimited() -> Steps {
        Steps::new(usize::MAX)
    }

    /// The result of `work`, unless it has ended early.
    pub fn within<T>(limit: usize, work: impl FnOnce(&mut Steps) -> T) -> Option<T> {
        let mut steps = Steps::new(limit);
        let result = work(&mut steps);
        (!steps.is_spent()).then_some(result)
    }

    /// The steps for copying, comparing or hashing `bytes`.
    pub fn for_bytes(bytes: usize) -> usize {
        bytes / 256
    }

    pub fn spend(&mut self, steps: usize) {
        self.used = self.used.saturating_add(steps);
    }

    /// Spends `costs` until they end or the allowance does. An unlimited one does not look at them.
    pub fn spend_each(&mut self, costs: impl IntoIterator<Item = usize>) {
        let mut costs = costs.into_iter();
        while self.limit < usize::MAX
            && !self.is_spent()
            && let Some(cost) = costs.next()
        {
            self.spend(cost);
        }
    }

    pub fn is_spent(&self) -> bool {
        self.used >= self.limit
    }

    pub fn used(&self) -> usize {
        self.used
    }
}
