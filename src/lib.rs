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
//! [`Member::node`] is a member's API without the network. Its methods `put`, `range`, `txn` and `delete_range` take
//! their arguments from the hidden modules `node` and `types`. All else that is hidden changes without notice.

// docs/internals/architecture.md describes the modules and their layers.

#[macro_use]
mod mutants;

mod api;
mod backup;
mod cli;
pub(crate) mod config;
pub mod embed;
mod etcd;
#[doc(hidden)]
pub mod internals;
mod legacy;
mod metrics;
#[doc(hidden)]
pub mod node;
pub mod os;
mod raft;
pub mod runtime;
mod state;
mod store;
#[cfg(test)]
mod tests;
mod transport;
#[doc(hidden)]
pub mod types;

#[doc(inline)]
pub use embed::{Config, Member};
