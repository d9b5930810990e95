//! Online checkers of the invariants in sim/data/invariants.md. They are pure: the runner reports every event
//! of clients, members and disks to [`Checks`].
//!
//! This crate is a layer of `etched-sim`. Its API is internal and may change in any release.

pub mod admission;
mod checks;
pub mod circumstances;
pub mod complete_digest;
mod convergence;
pub mod credentials;
pub mod disk_log;
mod divergence;
mod election;
pub mod graceful_stop;
mod history;
pub mod intact_log;
mod kv_hash;
mod lease;
mod lock;
mod lock_queue;
pub mod membership;
mod misconfigured_member;
pub mod monitoring;
mod operation;
mod permission;
mod pre_vote;
mod raft;
mod ranges;
pub mod refusal;
mod resources;
mod response;
pub mod restored;
mod silence;
mod space;
pub mod state_difference;
pub mod tick;
mod timing;
pub mod unjudged;
pub mod v2;
pub mod versions;
mod violation;
mod watch;
pub mod wgl;

pub use checks::{CheckConfig, Checks};
pub use convergence::{EndState, check_convergence};
pub use disk_log::{durable_until, last_batch};
pub use divergence::WrongData;
pub use election::{Elections, ObservedLeaders};
pub use history::{History, LeaseChange, store_size};
pub use lease::{LeaseCounts, Leases};
pub use lock::{AcquireRequest, Locks};
pub use lock_queue::{created_at, key as queue_key};
pub use misconfigured_member::MisconfiguredMember;
pub use operation::{NO_SPACE, OpId, Outcome};
pub use permission::{AUTH_TOKEN_TTL_MS, Caller, Permissions, RpcOutcome, SigningKeys, Token};
pub use pre_vote::{Link, PreVote};
pub use raft::Raft;
pub use resources::{check_growth, check_idle, check_limits};
pub use response::{HeaderRevision, Recipient, error_code};
pub use silence::limits::{PROGRESS_INTERVAL_MS, SETTLE_NS, Timing};
pub use silence::{Awaited, Demand, JudgedTime, RequestNumber};
pub use silence::{PHYSICAL_COMPACTION, RANGE};
pub use violation::{Checked, Violation};
pub use watch::Watches;

#[cfg(test)]
mod tests;
