//! Readers of the files in a data directory of etcd: its log, its Raft snapshots and its database.

mod cluster;
mod database;
mod log;
mod request;
mod sample;
mod snapshot;
#[cfg(test)]
mod tests;

pub(crate) use cluster::{EtcdCluster, change_in as membership_change};
pub(crate) use database::EtcdDatabase;
pub(crate) use log::EtcdEntry;
pub use log::EtcdLog;
pub(crate) use request::{EtcdRequest, RequestHeader, V2Request};
pub(crate) use snapshot::RaftSnapshot;
