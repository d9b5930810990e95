//! Snapshot files as etcd 3.7 makes them: the whole replicated state in buckets of a bbolt file, and its SHA-256 behind
//! it. `etcdctl` and `etcdutl` use the same files.
//!
//! - [`SnapshotStream`] makes the file of a view, in bounded steps and bounded memory.
//! - [`Content`] is what a new cluster takes from such a file, whoever has made it.
//! - [`Data`] is a file without its hash, and [`status`] its summary.
//! - [`EtcdLog`] finds writes that a database of etcd lacks.

mod auth;
mod buckets;
mod content;
mod etcd_cluster;
mod etcd_log;
mod export;
mod hash;
mod members;
mod messages;
mod record;
mod revision;
mod status;
mod stream;
#[cfg(test)]
mod tests;

pub use content::Content;
pub use etcd_log::EtcdLog;
pub use export::Origin;
pub use hash::Data;
pub(crate) use members::json_of;
pub use revision::DEFAULT_BUMP;
pub use status::{Status, status};
pub use stream::{SnapshotStream, StreamStep};
