//! Tells which commands take too long for the thread that applies the log.
//!
//! A *step* is about as long as the removal of a key of the v3 API.

use super::command::Command;
use super::event::Action;
use super::node::Node;
use super::path::Path;
use super::store::Store;

/// Each change of a node hashes its path and its value.
fn steps((path, node): (&Path, &Node)) -> usize {
    const NODE_STEPS: usize = 2;
    const STEP_BYTES: u64 = 1024;
    NODE_STEPS + (node.bytes(path) / STEP_BYTES) as usize
}

fn exceed<'a>(nodes: impl Iterator<Item = (&'a Path, &'a Node)>, max_steps: usize) -> bool {
    nodes.map(steps).try_fold(max_steps, usize::checked_sub).is_none()
}

impl Store {
    /// Whether `command` may take more than `max_steps`, besides those for its own size.
    pub fn is_slow(&self, command: &Command, max_steps: usize) -> bool {
        match command {
            Command::Write(_, write) => {
                let removes_entries = write.action() == Action::Delete && write.is_recursive;
                removes_entries && exceed(self.tree.below(&write.path), max_steps)
            }
            // They are rare, and work on whole roles or on thousands of timers.
            Command::Auth(..) | Command::StartImported { .. } => true,
        }
    }

    /// The same for a tick to `clock`.
    pub fn is_tick_slow(&self, clock: u64, max_steps: usize) -> bool {
        let with_node = |path| (path, self.tree.get(path).expect("a timer has a node"));
        let (started, due) = self.ticking(clock);
        let removed = due.flat_map(|path| [with_node(path)].into_iter().chain(self.tree.below(path)));
        exceed(started.map(with_node).chain(removed), max_steps)
    }
}
