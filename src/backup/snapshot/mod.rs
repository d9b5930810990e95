//! Snapshot files as etcd 3.7 makes them: the whole replicated state in buckets of a bbolt file, and its SHA-256 behind
//! it. `etcdctl` and `etcdutl` use the same files.
//!
//! - [`SnapshotStream`] makes the file of a view, in bounded steps and bounded memory.
//! - [`Content`] is what a new cluster takes from such a file, whoever has made it.
//! - [`Data`] is a file without its hash, and [`status`] its summary.
//! - [`EtcdLog`] and the other `etcd_` files read the rest of a data directory of etcd.

mod auth;
mod buckets;
mod content;
mod etcd_cluster;
mod etcd_database;
mod etcd_hash;
mod etcd_log;
mod etcd_request;
mod etcd_sample;
mod etcd_snapshot;
mod export;
mod hash;
mod members;
mod messages;
mod record;
mod status;
mod stream;
#[cfg(test)]
mod tests;

pub use content::Content;
pub(crate) use content::{RecordSink, marker, read_v2, v2_of};
pub(crate) use etcd_cluster::{EtcdCluster, change_in as membership_change};
pub(crate) use etcd_database::EtcdDatabase;
pub(crate) use etcd_hash::Originals;
pub(crate) use etcd_log::EtcdEntry;
pub use etcd_log::EtcdLog;
pub(crate) use etcd_request::{EtcdRequest, RequestHeader, V2Request};
pub(crate) use etcd_snapshot::RaftSnapshot;
pub use export::Origin;
pub use hash::Data;
pub(crate) use hash::FileHash;
pub(crate) use members::{json_of, parse as parse_member, parse_list};
pub use status::{Status, status};
pub(crate) use stream::CHUNK_BYTES;
pub use stream::{SnapshotStream, StreamStep};
