//! Online checkers of the invariants in sim/data/invariants.md. They are pure: the runner reports every event
//! of clients, members and disks to [`Checks`].

#[path = "../deprecated/check.rs"]
mod deprecated;
pub use deprecated::*;

pub(crate) mod admission;
mod checks;
pub(crate) mod circumstances;
pub(crate) mod complete_digest;
mod convergence;
pub mod disk_log;
mod divergence;
mod election;
pub(crate) mod graceful_stop;
mod history;
pub(crate) mod intact_log;
mod kv_hash;
mod lease;
mod lock;
mod lock_queue;
pub(crate) mod membership;
mod misconfigured_member;
pub(crate) mod monitoring;
mod operation;
mod permission;
mod pre_vote;
mod raft;
mod ranges;
pub(crate) mod refusal;
mod resources;
mod response;
pub(crate) mod restored;
mod silence;
mod space;
pub(crate) mod state_difference;
mod timing;
pub(crate) mod v2;
pub(crate) mod versions;
mod violation;
mod watch;
pub mod wgl;

pub use checks::{CheckConfig, Checks};
pub use convergence::EndState;
pub use disk_log::{durable_until, last_batch};
pub use divergence::WrongData;
pub use election::ObservedLeaders;
pub(crate) use history::store_size;
pub use lock::AcquireRequest;
pub use lock_queue::created_at;
pub use misconfigured_member::MisconfiguredMember;
pub use operation::{NO_SPACE, OpId, Outcome};
pub(crate) use permission::SigningKeys;
pub use permission::{AUTH_TOKEN_TTL_MS, Caller, RpcOutcome, Token};
pub use pre_vote::Link;
pub use resources::{check_growth, check_idle, check_limits};
pub use response::{HeaderRevision, Recipient, error_code};
pub use silence::RANGE;
pub use silence::limits::{PROGRESS_INTERVAL_MS, SETTLE_NS, Timing};
pub use silence::{Awaited, Demand, JudgedTime, RequestNumber};
pub(crate) use violation::violation;
pub use violation::{Checked, Violation};

#[cfg(test)]
mod tests;
