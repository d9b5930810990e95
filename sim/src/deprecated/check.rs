//! Names that `check` had in earlier releases.

pub use super::disk_log::DiskLog;
pub use super::election::Elections;
pub use super::history::{History, LeaseChange};
pub use super::lease::{LeaseCounts, Leases};
pub use super::lock::Locks;
pub use super::permission::Permissions;
pub use super::pre_vote::PreVote;
pub use super::raft::Raft;
pub use super::watch::Watches;

#[doc(hidden)]
#[deprecated(note = "use `Caller`")]
pub type Asker = super::Caller;

#[doc(hidden)]
#[deprecated(note = "use `ObservedLeaders`")]
pub type Followed = super::ObservedLeaders;

#[doc(hidden)]
#[deprecated(note = "use `AcquireRequest`")]
pub type Wanted = super::AcquireRequest;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub mod digest {
    pub use super::super::convergence::{EndState, check_convergence as equal};
}
