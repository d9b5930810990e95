//! Blocks: runs of records in revision order, of which tables and compressed snapshots consist.
//!
//! ```text
//! plain block      = | raw value ... | index: entry ... |
//! compressed block = | raw value ... | pack ... | index: compressed(head, entry ...) |
//! ```
//!
//! *Raw* values are large ones that are stored as they are, in the order of their [entries](super::table). A compressed
//! block has only those that look random. Its other large values are sorted by key, so that the versions of a key and
//! similar objects lie side by side, and are cut into *packs*, each of which is one zstd frame. The head lists the packs
//! and the place of each packed value.
//!
//! No checksum lies beside its bytes, so a lost or misdirected write is found too: the manifest has that of each index,
//! and the index those of the packs and of all large values.

mod builder;
mod index;
#[cfg(test)]
mod tests;
mod whole_packs;

pub(crate) use builder::{BlockBuilder, MAX_PACKED_BYTES};
pub(crate) use index::{Index, Location};
pub(crate) use whole_packs::WholePacks;
