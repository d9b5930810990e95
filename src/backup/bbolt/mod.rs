//! The file format of bbolt, in which etcd keeps its data: buckets of records, sorted by key.
//!
//! A file consists of pages. The first two are meta pages, of which the one with the higher transaction number counts.
//! All others form B+ trees of branch and leaf pages: one for each bucket, and one whose records are the buckets.
//! A page with a large record is longer and takes the numbers of the pages that it covers.
//!
//! ```text
//! 0        8      10      12         16
//! | number | kind | count | overflow | elements ... | keys and values ...
//! ```
//!
//! [`Writer`] makes a file from its first byte to its last. [`Reader`] trusts nothing in a file.

mod page;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub use reader::{Bucket, FileError, Reader, Source};
pub use writer::Writer;
