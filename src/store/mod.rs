//! What a member keeps on its disk: the log, the checkpoint, and their encodings.

mod applied_index;
pub mod checkpoint;
pub mod codec;
mod removal;
mod sink;
mod values;
pub mod wal;

pub(crate) use applied_index::AppliedIndex;
pub use removal::RemovalPace;
pub(crate) use sink::{AppliedEntry, ApplySink, V2Batch, V2Sink};
pub(crate) use values::{Caching, Cluster, LoadError, Values};
