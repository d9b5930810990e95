//! Machines, the processes that ran on them, and the process that the running code belongs to.

use std::cell::Cell;
use std::fmt;

/// A machine of the world. Number 0 is the supervisor, which has a perfect clock, no network and
/// no disk; the others have the address `10.0.0.N`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u32);

impl NodeId {
    /// The machine of the code given to [`super::World::run`].
    pub const SUPERVISOR: NodeId = NodeId(0);

    /// The machine's IP address.
    pub fn ip(self) -> String {
        format!("10.0.{}.{}", self.0 >> 8, self.0 & 0xff)
    }

    /// The path of its disk, on all machines.
    pub fn mount_point(self) -> String {
        format!("/mnt/{self}")
    }

    /// `ip:port` on this machine.
    pub fn address(self, port: u16) -> String {
        format!("{}:{port}", self.ip())
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// One process: the program of `node` between one start and its end. The supervisor's is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ProcessId {
    pub node: u32,
    /// Starts of the node up to this process.
    pub incarnation: u32,
}

thread_local! {
    static CURRENT: Cell<ProcessId> = const { Cell::new(ProcessId { node: 0, incarnation: 0 }) };
}

/// The process whose code runs now.
pub(super) fn current_process() -> ProcessId {
    CURRENT.get()
}

/// Restores the previous current process when dropped.
pub(super) struct Entered(ProcessId);

/// Makes `process` the current one until the returned guard is dropped.
pub(super) fn enter(process: ProcessId) -> Entered {
    Entered(CURRENT.replace(process))
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}
