//! Snapshot files as etcd 3.7 makes them: the whole replicated state in buckets of a bbolt file, and its SHA-256 behind
//! it. `etcdctl` and `etcdutl` use the same files.
//!
//! - [`SnapshotStream`] makes the file of a view, in bounded steps and bounded memory.
//! - [`Content`] is what a new cluster takes from such a file, whoever has made it.
//! - [`Data`] is a file without its hash, and [`status`] its summary.

pub(crate) mod auth;
pub(crate) mod buckets;
pub(crate) mod content;
mod etcd_hash;
mod export;
mod hash;
pub(crate) mod members;
mod messages;
mod record;
mod status;
mod stream;
#[cfg(test)]
mod tests;

pub use content::Content;
pub(crate) use content::{RecordSink, marker, read_v2, v2_of};
pub(crate) use etcd_hash::Originals;
pub use export::Origin;
pub use hash::Data;
pub(crate) use hash::FileHash;
pub(crate) use members::{json_of, parse as parse_member, parse_list};
pub use status::{Status, status};
pub(crate) use stream::CHUNK_BYTES;
pub use stream::{SnapshotStream, StreamStep};
