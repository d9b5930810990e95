//! The names that earlier releases exported from the checks.

pub use sim_check::disk_log::DiskLog;
pub use sim_check::{
    AUTH_TOKEN_TTL_MS, AcquireRequest, Awaited, Caller, CheckConfig, Checked, Checks, Demand, Elections,
    EndState, HeaderRevision, History, JudgedTime, LeaseChange, LeaseCounts, Leases, Link, Locks,
    MisconfiguredMember, NO_SPACE, ObservedLeaders, OpId, Outcome, PROGRESS_INTERVAL_MS, Permissions,
    PreVote, RANGE, Raft, Recipient, RequestNumber, RpcOutcome, SETTLE_NS, Timing, Token, Violation, Watches,
    WrongData, check_growth, check_idle, check_limits, created_at, durable_until, error_code, last_batch,
};

pub mod disk_log {
    pub use sim_check::disk_log::{DiskLog, durable_until, last_batch, segments};
}

pub mod wgl {
    pub use sim_check::wgl::{MAX_OPERATIONS, Operation, check};
}

#[doc(hidden)]
#[deprecated(note = "use `Caller`")]
pub type Asker = Caller;

#[doc(hidden)]
#[deprecated(note = "use `ObservedLeaders`")]
pub type Followed = ObservedLeaders;

#[doc(hidden)]
#[deprecated(note = "use `AcquireRequest`")]
pub type Wanted = AcquireRequest;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub mod digest {
    pub use sim_check::{EndState, check_convergence as equal};
}
