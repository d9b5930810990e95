//! Format of the write-ahead log: records, batches of records, and sectors (docs/internals/format.md).

mod batch;
pub mod piece;
mod record;
mod remainder;
pub mod sector;

pub use batch::{Batch, BatchBuilder, BatchError, HEAD_BYTES, batch_at, next_batch};
pub use record::{EntryRef, Extent, PayloadKind, Record, SegmentEnd, SegmentStart, entry_at, fingerprint};
pub use remainder::{Remainder, remainder};
pub use sector::SegmentImage;
