//! Continuous backup: the committed log as it is written, and the whole state now and then, as objects in a directory or
//! a bucket. From them the state at any revision or time can be restored.
//!
//! Objects are written once and never changed. The leader writes them. All writers hold the same committed log, so two
//! leaders at the same time write nothing that contradicts the other. Only a new history needs a confirmed leader.
//! `names` lists the objects and their content.
//!
//! - [`ObjectStore`]: where objects are stored. [`Directory`] is one on any disk; `s3/` has another one.
//! - [`Archive`]: reads and writes objects, encrypted if there is a key.
//! - [`restore`]: the state at a revision or a time.
//! - `lineage`, `verify`: whether a backup is a member's own, and whether it restores. `audit` replays all of it.
//! - [`past_writes`]: who has written a range of keys.

mod audit;
mod base;
mod chain;
mod cluster_id;
mod directory;
mod key;
mod lineage;
mod names;
mod object_store;
mod objects;
mod pace;
mod past_writes;
mod replay;
mod restore;
mod status;
#[cfg(test)]
mod tests;
mod timeline;
mod values;
mod verify;
mod writes;

pub(crate) use audit::{Audit, audit};
pub use directory::Directory;
pub use key::BackupKey;
pub(crate) use lineage::{Lineage, have_other_directories};
pub use names::{History, Object, Section};
pub use object_store::ObjectStore;
pub use objects::{Archive, End};
pub(crate) use objects::{MAX_OBJECT_BYTES, Seal, is_id_of};
pub(crate) use pace::{Failure, Pace, Step};
pub(crate) use past_writes::past_writes;
pub use replay::Target;
#[cfg(test)]
pub(crate) use restore::Restored;
pub(crate) use restore::restore;
pub(crate) use status::unreadable_sections;
pub use status::{Span, status};
pub(crate) use timeline::{SKEW_MS, is_written_after};
pub(crate) use values::{ArchivedValues, RESIDENT_BYTES};
pub(crate) use verify::{Loss, Saved, check, has_intact_base, verify};

use std::sync::Arc;

/// The settings of a member's continuous backup.
#[derive(Clone, Debug)]
pub struct BackupSettings {
    /// The destination, as members compare it.
    pub url: String,
    /// Where it is stored.
    pub store: Arc<dyn ObjectStore>,
    /// Encrypts it.
    pub key: Option<BackupKey>,
    /// See [`Archive::with_other_keys`].
    pub other_keys: Vec<Option<BackupKey>>,
    /// Time between two uploads of the log.
    pub interval_ms: u64,
    /// Time for which the state can be restored.
    pub retention_ms: u64,
    /// Whether that was chosen. The default never shortens a cluster's retention.
    pub has_retention: bool,
    /// When the whole state is saved.
    pub bases: BaseLimits,
}

/// Limits of the log after a base, the whole state. At the first of them the next base is saved.
#[derive(Clone, Copy, Debug)]
pub struct BaseLimits {
    /// Bytes. The log may be longer if the state is larger than this: twice as long as the state.
    pub bytes: u64,
    /// Uploads.
    pub pieces: usize,
    /// Time.
    pub age_ms: u64,
}

impl Default for BaseLimits {
    fn default() -> Self {
        BaseLimits { bytes: 64 * 1024 * 1024, pieces: 10_000, age_ms: 24 * 3600 * 1000 }
    }
}
