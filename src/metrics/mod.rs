//! Counters, histograms, and the text in which Prometheus reads them.
//!
//! A member owns its metrics, because many members run in one process of the simulator. Each module adds its own to the
//! [`Page`]. Values that the member has anyway are read for the page and not counted a second time.
//!
//! The atomics are those of the standard library also where `sim/threads` tries orders of steps: metrics order nothing.
//!
//! - `counter`, `histogram`: numbers that threads share without locks.
//! - `outcomes`: histograms by the kind of work and its success.
//! - `events`: counts of rare events, by labels.
//! - `page`: Prometheus' text format.
//! - `calls`, `client_versions`: calls of gRPC clients, which all listeners of a member count together.

mod calls;
mod client_versions;
mod counter;
mod events;
mod histogram;
mod outcomes;
mod page;

pub use calls::{Calls, Method};
pub use client_versions::ClientVersions;
pub use counter::Counter;
pub use events::Events;
pub use histogram::Histogram;
pub use outcomes::OutcomeTimes;
pub use page::{Family, Page};
