//! Tests of whole members on real sockets and files, and openraft's conformance suites.

mod blocked_core;
mod cluster;
mod conformance;
mod failover;
mod snapshots;
mod transcript;

use std::path::PathBuf;

use crate::state::View;
use crate::store::{AppliedEntry, ApplySink};
use crate::tests::{TestDisk, block_on};

/// A temporary directory, removed on drop.
struct Directory(PathBuf);

impl Directory {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("etched-raft-{}-{name}", std::process::id()));
        // A process with the same id may have left it.
        let _ = std::fs::remove_dir_all(&path);
        Directory(path)
    }

    fn disk(&self) -> TestDisk {
        TestDisk::at(&self.0)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Ignores applied entries.
struct NoSink;

impl ApplySink for NoSink {
    fn applied(&self, _batch: Vec<AppliedEntry>, _view: View) {}
    fn installed(&self, _view: View) {}
}
