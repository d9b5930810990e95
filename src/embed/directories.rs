//! The directories that a member's options name, on a host with a file system.

use crate::config::options::Options;
use crate::node::directory::paths::{self, Claim, Paths};
use crate::runtime::FileSystem;

pub(super) fn paths_of(options: &Options) -> Paths<'_> {
    Paths { data_dir: &options.data_dir, wal_dir: options.wal_dir.as_deref(), name: &options.node.name }
}

/// Errors: a directory that this member must not use, in one line.
pub fn check(host: &impl FileSystem, options: &Options) -> Result<(), String> {
    paths::check(host, paths_of(options))
}

impl<H: FileSystem> Claim<H> {
    /// Errors: a directory that this member must not use, in one line.
    pub async fn take(host: &H, options: &Options) -> Result<Self, String> {
        Claim::of(host, paths_of(options), options.node.sync).await
    }
}
