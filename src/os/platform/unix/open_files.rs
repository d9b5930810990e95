//! The limit of open files, which connections count against.

use std::io;

use rustix::process::{Resource, getrlimit};

/// Raises the soft limit of this process as far as the system allows, as Go's runtime does. Returns the new limit.
pub fn raise_open_file_limit() -> io::Result<u64> {
    // After an error the process goes on with the limit that it has.
    let _ = rlimit::increase_nofile_limit(u64::MAX);
    Ok(open_file_limit())
}

/// The soft limit of this process.
pub fn open_file_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}
