//! How long a client may wait in a calm cluster. The limits are generous: they are not fitted to measured waits.
//! [`Timing`] extends them by the delays of a run.

pub use crate::timing::{SETTLE_NS, Timing};

/// Response to a request. Keep-alives wait for a tick of the lease clock.
pub const RESPONSE_NS: u64 = 2_500_000_000;
/// Response to a client that owns a lock or leads an election, since its key is the oldest.
pub const HAND_OVER_NS: u64 = 2_000_000_000;
/// Event of a watch, since a member applied it; also the response to a create, cancel or progress request.
pub const EVENT_NS: u64 = 2_000_000_000;
/// The same if some values are so large that their transfer takes seconds.
pub const LARGE_EVENT_NS: u64 = 3_500_000_000;
/// Interval of periodic progress notifications in the simulated members.
pub const PROGRESS_INTERVAL_MS: u64 = 700;
/// Message of a watch with `progress_notify`. After an event one notification is left out, and the interval of a
/// stream is up to a tenth longer (etcd:W18).
pub const NOTIFICATION_NS: u64 = 2 * 1_100_000 * PROGRESS_INTERVAL_MS + EVENT_NS / 2;
/// End of a request after its deadline. A member needs only its own clock for that, so the limit holds whatever
/// happens to the other members.
pub const DEADLINE_NS: u64 = 1_000_000_000;
