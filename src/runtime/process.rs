//! The resources of the whole process.

use std::sync::atomic::AtomicU64;

/// Log lines that an output has not taken, counted for each output. Only the log of the `etched` program drops any.
pub(crate) static DROPPED_LOG_LINES: AtomicU64 = AtomicU64::new(0);

/// What the process uses now.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ProcessUsage {
    /// CPU time of all threads.
    pub cpu_seconds: f64,
    /// Unix time of the start.
    pub start_seconds: f64,
    /// Physical memory.
    pub resident_bytes: u64,
    /// Address space.
    pub virtual_bytes: u64,
    /// Open files, connections included.
    pub open_files: u64,
    /// The limit of open files.
    pub max_open_files: u64,
}

/// The memory that the process can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MachineMemory {
    /// The memory of the machine, or less if the process is limited to a part of it.
    pub total_bytes: u64,
    /// The part that is free, or that the operating system frees on demand.
    pub available_bytes: u64,
}
