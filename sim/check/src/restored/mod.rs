//! Saved and restored state equals the model in every part (`kv:snapshot`, `kv:backup`, `kv:restore`).
//!
//! The [`Ledger`] has the model's state after each committed entry. An [`Image`] is what a snapshot file or a data
//! directory holds. It must equal one of the states that its origin allows.

mod bbolt;
mod catalog;
mod compare;
mod image;
mod lease_table;
mod ledger;
mod log_tail;
mod snapshot_file;
#[cfg(test)]
mod tests;

pub use bbolt::meta_checksum;
pub use catalog::{Base, Catalog};
pub use compare::{Expectation, LeasePrecision};
pub use image::Image;
pub(super) use lease_table::{GRACE_MS, LeaseTable};
pub use ledger::{Ledger, ModelState, Moment};
pub use log_tail::dumped_bytes;
pub use snapshot_file::SnapshotFile;
