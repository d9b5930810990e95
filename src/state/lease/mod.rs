//! The replicated part of leases: their TTLs, deadlines and keys.
//!
//! Deadlines are in the time of a replicated clock. The leader advances it by [`crate::types::LeaseTick`]
//! commands; it stands still without a leader. No real clock is read here, so all members expire the same
//! leases at the same log entry.
//!
//! A new lease is *pending* until a tick starts its TTL or delegates it. A *delegated* lease has no deadline
//! here: the leader renews it in memory, and returns it once renewals cease.

mod keys;
mod leases;
#[cfg(test)]
mod tests;
mod verdicts;

pub use leases::{Lease, Leases};
pub(crate) use verdicts::Question;
