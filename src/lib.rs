//! Etched: an etcd-compatible replicated key-value store that also runs in a deterministic simulator.
//!
//! [`Member`] runs a production member inside your program. It takes the flags of the `etched` binary, and any etcd
//! client can connect to it:
//!
//! ```no_run
#![cfg_attr(not(mutants), doc = include_str!("../tests/embed/example.rs"))]
//! ```
//!
//! - [`Config`] is a member's configuration. [`embed`] has the rest of its lifecycle: how it ends, and the
//!   [`Host`](embed::Host) on which it starts.
//! - [`runtime`] has the traits for time, network, disk and tasks. Implement them to run a member in your own
//!   simulator, or use the crate `etched-embed`, which does so for turmoil and madsim.
//! - [`os`] implements them with tokio, and is the default.
//!
//! The other modules are the server's internals and are hidden here. They change without notice.

// The modules, lowest layer first (docs/internals/architecture.md):
//
// - `types`: plain values, errors and limits
// - `metrics`: counters, histograms and Prometheus' text format
// - `runtime`: traits for time, network, disk and tasks; production and the simulator implement them
// - `tls`: encrypted connections on any network
// - `pages`: HTTP outside the client API
// - `codec`: encodings of the log, the checkpoint and messages between members
// - `mvcc`, `lease`, `members`, `auth`, `v2`, `state`: the replicated state, without I/O or time
// - `bbolt`: the file format of etcd's storage
// - `archive`: continuous backups
// - `backup`: snapshot files that etcd's tools read and write
// - `watch`: queues of watch events
// - `wal`, `checkpoint`: durable storage
// - `raft`: consensus
// - `node`: one member; the operations of the API
// - `server`: gRPC and HTTP
// - `import`: the data directory of etcd
// - `s3`: backups in a bucket
// - `os`: the production runtime
// - `config`: flags, variables and the configuration file
// - `embed`: a member from its start to its end
// - `cli`: the `etched` program
// - `grpc_client`: a client for discovery, tests, benches and the simulator
// - `mutants`: deliberate bugs that the simulator must find; not part of the program

#[macro_use]
#[doc(hidden)]
pub mod mutants;

#[doc(hidden)]
pub mod archive;
#[doc(hidden)]
pub mod auth;
#[doc(hidden)]
pub mod backup;
#[doc(hidden)]
pub mod bbolt;
#[doc(hidden)]
pub mod checkpoint;
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod codec;
mod config;
pub mod embed;
#[doc(hidden)]
pub mod grpc_client;
mod import;
mod insight;
#[doc(hidden)]
pub mod jwt;
#[doc(hidden)]
pub mod lease;
#[doc(hidden)]
pub mod members;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod mvcc;
#[doc(hidden)]
pub mod node;
pub mod os;
mod pages;
#[doc(hidden)]
pub mod raft;
pub mod runtime;
#[doc(hidden)]
pub mod s3;
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
pub mod state;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod tls;
#[doc(hidden)]
pub mod types;
mod v2;
#[doc(hidden)]
pub mod wal;
#[doc(hidden)]
pub mod watch;

#[doc(inline)]
pub use embed::{Config, Member};
