//! The work of a command besides that for its own size, in steps of about 0.1 µs. It comes in small parts, so that an
//! estimate can end early.

use super::command::Command;
use super::event::Action;
use super::node::Node;
use super::path::Path;
use super::store::Store;

/// The steps of deleting a key of the v3 API.
const KEY_STEPS: usize = 8;

/// Each change of a node hashes its path and its value.
fn steps((path, node): (&Path, &Node)) -> usize {
    const STEP_BYTES: u64 = 256;
    2 * KEY_STEPS + (node.bytes(path) / STEP_BYTES) as usize
}

fn exceed(mut costs: impl Iterator<Item = usize>, keys: usize) -> bool {
    costs.try_fold(keys * KEY_STEPS, usize::checked_sub).is_none()
}

impl Store {
    /// Whether `command` may take longer than deleting so many `keys` of the v3 API.
    pub fn is_slow(&self, command: &Command, keys: usize) -> bool {
        exceed(self.costs(command), keys)
    }

    /// The same for a tick to `clock`.
    pub fn is_tick_slow(&self, clock: u64, keys: usize) -> bool {
        exceed(self.tick_costs(clock), keys)
    }

    pub fn costs<'a>(&'a self, command: &'a Command) -> impl Iterator<Item = usize> {
        let write = if let Command::Write(_, write) = command { Some(write) } else { None };
        let old = write.and_then(|write| Some((&write.path, self.tree.get(&write.path)?)));
        let removal = write.filter(|write| write.action() == Action::Delete && write.is_recursive);
        let inside = removal.into_iter().flat_map(|write| self.tree.below(&write.path));
        // The other commands are rare, and work on whole roles or on thousands of timers.
        let own = if write.is_some() { 2 * KEY_STEPS } else { usize::MAX };
        [own].into_iter().chain(old.into_iter().chain(inside).map(steps))
    }

    pub fn tick_costs(&self, clock: u64) -> impl Iterator<Item = usize> {
        let with_node = |path| (path, self.tree.get(path).expect("a timer has a node"));
        let (started, due) = self.ticking(clock);
        let removed = due.flat_map(move |path| [with_node(path)].into_iter().chain(self.tree.below(path)));
        started.map(with_node).chain(removed).map(steps)
    }
}
