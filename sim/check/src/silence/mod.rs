//! Silence: responses and events that never come. Clients report what they request, and the checks judge at
//! every moment what is still missing.
//!
//! Most limits hold only in a calm cluster: without faults, and after a time in which the members recover from the
//! last one ([`limits::SETTLE_NS`]). Some hold while faults run: a healthy majority serves ([`Availability`]) and
//! answers every request, a killed leader is replaced at once, a minority reports no leader, and requests end at their
//! deadline. All times are true time in ns.

mod active_faults;
mod availability;
mod awaited_items;
mod definite_answer;
mod failover;
pub mod limits;
mod majority;
mod no_leader;
mod removal;
mod requests;

pub use active_faults::ActiveFaults;
pub use availability::{Availability, Demand, JudgedTime};
pub use awaited_items::AwaitedItems;
pub(crate) use failover::Failover;
pub(crate) use no_leader::NoLeader;
pub use requests::{Awaited, PHYSICAL_COMPACTION, RANGE, RequestNumber, Requests};
