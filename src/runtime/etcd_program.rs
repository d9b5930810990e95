//! The program `etcd`, which a member runs as its child until the takeover of its cluster.

use std::io;
use std::path::PathBuf;

use super::FileSystem;

/// An installed etcd 3.`minor`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdProgram {
    pub path: PathBuf,
    pub minor: u64,
}

/// A machine that can run etcd.
pub trait RunsEtcd: FileSystem {
    type Process: Process;

    /// The programs of this name on the search path that are etcd, in order. Blocks.
    fn find_etcd(&self, name: &str) -> Vec<EtcdProgram>;

    /// Starts `program` without arguments. `variables` are all of its settings.
    fn start_etcd(&self, program: &EtcdProgram, variables: &[(String, String)]) -> io::Result<Self::Process>;
}

/// A child process. It is killed when this is dropped.
pub trait Process: Send + Sync {
    /// Asks it to stop, as SIGTERM does.
    fn terminate(&mut self);

    fn kill(&mut self);

    /// How it has ended, if it has.
    fn end(&mut self) -> Option<String>;
}
