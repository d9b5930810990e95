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

// docs/internals/architecture.md describes the modules and their layers.

#[macro_use]
#[doc(hidden)]
pub mod mutants;

#[doc(hidden)]
pub mod api;
#[doc(hidden)]
pub mod backup;
#[doc(hidden)]
pub mod cli;
mod config;
pub mod embed;
#[doc(hidden)]
pub mod etcd;
#[doc(hidden)]
pub mod legacy;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod node;
pub mod os;
#[doc(hidden)]
pub mod raft;
pub mod runtime;
#[doc(hidden)]
pub mod state;
#[doc(hidden)]
pub mod store;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod transport;
#[doc(hidden)]
pub mod types;

#[doc(inline)]
pub use embed::{Config, Member};
