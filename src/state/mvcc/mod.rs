//! The multi-version store: the value of each key at each revision.
//!
//! Each change of a key is a [`KeyValue`](crate::types::KeyValue) record, a put or a tombstone, at a
//! [`Revision`](crate::types::Revision). Records are in two persistent maps:
//! - [`index`]: the newest record of each key, by key;
//! - [`history`]: all records, by revision.
//!
//! Each record holds the revision of the key's previous record. A read at an old revision follows
//! these links back, from the key's newest record or from the nearest of its [`landmarks`].
//!
//! Compaction is logical at once: [`Store::compact`] only sets the compact revision. It is physical
//! later, in bounded steps by [`Store::remove_compacted`]. Reads, hashes and checkpoints do not
//! depend on the progress of these steps.
//!
//! Cloning a [`Store`] copies a few pointers. While no clone exists, changes are made in place.

mod compaction;
mod count;
mod deferred_range;
mod hash;
mod history;
mod index;
mod landmarks;
#[cfg(mutants)]
#[path = "../../mutants/mvcc.rs"]
mod mutants;
mod past;
mod prefix_size;
mod range;
mod range_cursor;
mod range_versions;
mod restore;
mod search;
mod size;
mod sort;
mod store;
mod value_order;

pub use compaction::CompactionStep;
pub use hash::HashKv;
pub(crate) use history::resident_bytes;
pub(crate) use prefix_size::PrefixSize;
pub use range::is_cut;
pub use range_cursor::RangeCursor;
pub use restore::BadHistory;
pub use store::{Change, DeferredRange, Store, Write};

/// Whether a mutant breaks the invariants of the history. Checks of them are skipped then, so that the
/// simulation finds the mutant by its effects.
fn mutant_breaks_history() -> bool {
    mutant!(TombstoneLostByCompaction | EmptyDeleteTakesRevision)
}
