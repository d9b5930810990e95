//! Etched: an etcd-compatible replicated key-value store that also runs in a deterministic simulator.
//!
//! [`Member`] runs a production member inside your program. It takes the flags of the `etched` binary, and any etcd
//! client can connect to it:
//!
//! ```no_run
#![cfg_attr(not(mutants), doc = include_str!("../tests/embed/example.rs"))]
//! ```
//!
//! The modules, lowest layer first (docs/internals/architecture.md):
//!
//! - `types`: plain values, errors and limits
//! - `metrics`: counters, histograms and Prometheus' text format
//! - `runtime`: traits for time, network, disk and tasks; production and the simulator implement them
//! - `tls`: encrypted connections on any network
//! - `pages`: HTTP outside the client API
//! - `codec`: encodings of the log, the checkpoint and messages between members
//! - `mvcc`, `lease`, `members`, `auth`, `v2`, `state`: the replicated state, without I/O or time
//! - `bbolt`: the file format of etcd's storage
//! - `archive`: continuous backups
//! - `backup`: snapshot files that etcd's tools read and write
//! - `watch`: queues of watch events
//! - `wal`, `checkpoint`: durable storage
//! - `raft`: consensus
//! - `node`: one member; the operations of the API
//! - `server`: gRPC and HTTP
//! - `import`: the data directory of etcd
//! - `s3`: backups in a bucket
//! - `os`: the production runtime
//! - `config`: flags, variables and the configuration file
//! - `embed`: a member from its start to its end
//! - `cli`: the `etched` program
//! - `grpc_client`: a client for discovery, tests, benches and the simulator
//! - `mutants`: deliberate bugs that the simulator must find; not part of the program

#[macro_use]
pub mod mutants;

pub mod archive;
pub mod auth;
pub mod backup;
pub mod bbolt;
pub mod checkpoint;
pub mod cli;
pub mod codec;
mod config;
pub mod embed;
pub mod grpc_client;
mod import;
pub mod jwt;
pub mod lease;
pub mod members;
pub mod metrics;
pub mod mvcc;
pub mod node;
pub mod os;
mod pages;
pub mod raft;
pub mod runtime;
pub mod s3;
pub mod server;
pub mod state;
#[cfg(test)]
mod tests;
pub mod tls;
pub mod types;
mod v2;
pub mod wal;
pub mod watch;

pub use embed::{Config, Member};
