//! Snapshot files (etcd:MA10, etcd:MA11): a member streams its state as one, and a new cluster begins with one,
//! or with what a stopped member has left. The continuous backup.

mod background_hash;
mod continuous;
mod restore;
mod salvage;
mod snapshot;
mod survivor;
pub(crate) mod takeover;

pub(crate) use background_hash::BackgroundHash;
pub(super) use continuous::{Backlog, finish, finish_first_base, run};
pub(crate) use continuous::{backup_note, has_seen_backup};

pub use crate::backup::snapshot::{SnapshotStream, StreamStep};
pub(crate) use restore::restore_from;
pub use restore::{Restored, restore};
pub(crate) use salvage::{Losses, Salvaged, salvage};
pub use survivor::Survivor;
