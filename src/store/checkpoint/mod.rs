//! The checkpoint: the state on disk, so that the log can be purged and large values need not be in memory.
//!
//! A *manifest* lists *tables*, which hold the records in revision order (`codec/manifest`, `codec/block`). A save appends
//! the new records to the last table and replaces the manifest, which is its only commit point. Bytes that a manifest
//! refers to never change. A record that compaction has removed is only marked there, until its table is rewritten.
//!
//! - `tables`, `layout`, `writer`, `leases`: saving
//! - `open`, `reader`, `peek`: loading
//! - `folder`, `file`, `garbage`: how long files exist and stay open
//! - `cache`: the saved values that are in memory
//! - `rewrite`, `scrub`: returning space, and finding and replacing corrupt tables
//! - `incoming`, `corrupt`: the tables of a snapshot that is being received, and a checkpoint that needs one
//! - `draft`: the tables of an import
//! - `copies`, `remains`: second copies of what a start needs, and what is left of a checkpoint without them
//! - `reserve`: the space that freeing a full disk takes
//! - `convert`: the tables of a checkpoint that `legacy` converts
//!
//! Records arrive in revision order and the index is in memory, so nothing on the disk needs merging or searching, and
//! tables do without a B-tree or an LSM tree. A restart reads their indexes, and no large values.

mod activity;
mod cache;
mod convert;
mod copies;
mod corrupt;
mod draft;
mod error;
mod file;
mod folder;
#[cfg(mutants)]
mod fuzzing;
mod garbage;
mod incoming;
mod layout;
mod leases;
mod open;
mod peek;
mod reader;
mod remains;
mod reserve;
mod rewrite;
mod scrub;
mod tables;
mod v2;
mod writer;

pub(crate) use activity::Activity;
pub(crate) use cache::Cache;
pub(crate) use convert::write_converted;
pub(crate) use copies::{LocalRepair, plan_repair};
pub(crate) use corrupt::{check_unmarked, discard_manifest};
pub(crate) use draft::Draft;
pub use error::CheckpointError;
pub(crate) use error::if_usable;
#[cfg(mutants)]
pub use fuzzing::{listed_files, verify_tables, write_tables};
pub(crate) use garbage::Garbage;
pub(crate) use incoming::Incoming;
pub(crate) use open::Opened;
pub(crate) use peek::{peek_manifest, peek_meta, peek_state, peek_table_bytes};
pub(crate) use reader::read_manifest_rows;
pub(crate) use remains::{Remains, read_remains};
pub(crate) use reserve::remove_reserve;
pub(crate) use rewrite::{Rewrite, Thoroughness};
pub(crate) use scrub::TableScrub;
pub(crate) use tables::{Staged, Tables};

use bytes::Bytes;

use crate::runtime::Disk;
use crate::state::State;
use crate::store::codec::meta::Meta;
use crate::types::{KeyValue, LeaseId, LeaseRecord, LogPosition, Revision};

/// The checkpoint's folder inside a data directory.
pub const DIRECTORY: &str = "checkpoint";
/// File name of the manifest.
pub(crate) const MANIFEST: &str = "manifest";
/// File name of the list of a partly received snapshot's tables.
pub(crate) const INCOMING: &str = incoming::FILE;
/// The file that only holds space.
pub(crate) const RESERVE: &str = reserve::FILE;
/// Size of a table unless the member's configuration has another.
pub(crate) const TABLE_BYTES: u64 = 64_000_000;

/// Removes a file if it exists.
pub(crate) async fn remove(folder: &impl Disk, name: &str) -> Result<(), CheckpointError> {
    match folder.remove(name).await {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(CheckpointError::io(name, error)),
        _ => Ok(()),
    }
}

/// Changes between the last saved view and the next one, except for new records. Later changes must not be
/// included.
#[derive(Debug, Default)]
pub struct Changes {
    /// Records removed by compaction, as reported by `State::remove_compacted`. The oldest one is enough.
    pub removed: Vec<Revision>,
    /// Changed leases, as reported by `State::take_touched_leases`. Duplicates are allowed.
    pub leases: Vec<LeaseId>,
}

impl Changes {
    /// Adds removed records.
    pub(crate) fn note_removed(&mut self, removed: &[Revision]) {
        self.removed = self.removed.iter().chain(removed).min().copied().into_iter().collect();
    }

    /// Adds the changes of a save that has failed.
    pub(crate) fn put_back(&mut self, earlier: Changes) {
        self.note_removed(&earlier.removed);
        self.leases.extend(earlier.leases);
        self.leases.sort_unstable();
        self.leases.dedup();
    }
}

/// Content of a checkpoint.
#[derive(Debug)]
pub struct Loaded {
    /// The state.
    pub state: State,
    /// Position of the last log entry applied to the state.
    pub applied: LogPosition,
    /// The membership at `applied`, encoded.
    pub membership: Bytes,
}

/// One row of a checkpoint.
#[derive(Debug)]
pub enum Row {
    /// The meta row.
    Meta(Box<Meta>),
    /// A record.
    Record {
        /// The record.
        record: KeyValue,
        /// Whether the record is part of the checkpoint, and not left by an interrupted save.
        is_valid: bool,
    },
    /// A lease.
    Lease(LeaseRecord),
    /// A row that does not decode.
    Damaged(CheckpointError),
}

#[cfg(test)]
mod tests;
