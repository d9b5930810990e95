//! Snapshot files (etcd:MA10, etcd:MA11): a member streams its state as one, and a new cluster begins with one,
//! or with what a stopped member has left.

mod background_hash;
mod restore;
mod salvage;
mod snapshot;
mod survivor;
pub(crate) mod takeover;

pub(crate) use background_hash::BackgroundHash;

pub use crate::backup::snapshot::{SnapshotStream, StreamStep};
pub use restore::Restored;
pub(crate) use restore::restore;
pub(crate) use salvage::{Losses, Salvaged, salvage};
pub use survivor::Survivor;
