//! The replicated part of leases: their TTLs, deadlines and keys.
//!
//! Deadlines are in the time of a replicated clock. The leader advances it by [`crate::types::LeaseTick`]
//! commands; it stands still without a leader. No real clock is read here, so all members expire the same
//! leases at the same log entry.
//!
//! A new lease is *pending* until the next tick, which starts its TTL.

#[path = "../deprecated/lease.rs"]
mod deprecated;

mod keys;
mod leases;
#[cfg(test)]
mod tests;

pub use leases::{Lease, Leases};
