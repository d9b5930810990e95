//! The tables that a member writes during its rehearsal.
//!
//! If another member's log is chosen, they count as the part of its snapshot that has arrived already. The transfer
//! compares their hashes with the leader's, so they are never trusted, and losing them only costs time.

use std::fmt::Display;

use crate::node::NodeConfig;
use crate::node::directory::paths::EtcdFiles;
use crate::runtime::FileSystem;
use crate::store::checkpoint::{Draft, Tables};

/// Owns the staged tables. It removes them when it is dropped, because etcd may get the directory back.
pub(super) struct Staging<'a, H: FileSystem>(&'a EtcdFiles<H>);

impl<'a, H: FileSystem> Staging<'a, H> {
    /// Removes what an earlier process has left.
    pub fn new(files: &'a EtcdFiles<H>) -> Self {
        let staging = Staging(files);
        staging.clear();
        staging
    }

    pub fn clear(&self) {
        if let Err(error) = self.0.remove_staged() {
            let path = self.0.staging_folder().display().to_string();
            tracing::warn!(%error, path, "the tables of a rehearsal cannot be removed; delete them to free their space");
        }
    }

    /// `None` if the disk refuses it.
    pub async fn begin(&self, config: &NodeConfig) -> Option<Draft<H::Runtime>> {
        let disk = self.0.host().disk(&self.0.staging_folder(), config.sync);
        let disk = disk.map_err(|error| self.give_up(&error)).ok()?;
        let opened = Tables::<H::Runtime>::open(&disk, config.segment_bytes).await;
        Some(opened.map_err(|error| self.give_up(&error)).ok()?.tables.begin_draft())
    }

    /// Keeps the tables of a rehearsal that has passed.
    pub async fn keep(&self, draft: Draft<H::Runtime>) {
        if let Err(error) = draft.leave_as_incoming().await {
            self.give_up(&error);
        }
    }

    /// Moves the tables to where the member's checkpoint will be. etcd must be fenced.
    pub fn adopt(&self) {
        match self.0.adopt_staged() {
            Ok(is_adopted) => sometimes!("a member keeps the tables of its rehearsal", is_adopted),
            Err(error) => self.give_up(&error),
        }
    }

    fn give_up(&self, error: &dyn Display) {
        tracing::warn!(%error, "the rehearsal's data cannot be kept, so writes will pause for longer at the switch");
        self.clear();
    }
}

impl<H: FileSystem> Drop for Staging<'_, H> {
    fn drop(&mut self) {
        self.clear();
    }
}
