//! What another member can make this one hold. The node owns the budget.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::store::codec::frame::MAX_PAYLOAD_BYTES;

/// Sets the bytes that one connection holds, until it is dropped. False if the connection should read no more.
pub(crate) type Meter = Box<dyn FnMut(usize) -> bool + Send>;

/// The limits of accepted connections.
pub(crate) struct PeerLimits {
    pub max_frame_bytes: usize,
    /// Maximum time without progress in the middle of a request or a reply.
    pub transfer_timeout: Duration,
    /// The meter for a new connection of a member.
    pub meter: Box<dyn Fn(u64) -> Meter + Send + Sync>,
}

/// Set as soon as the node has opened the consensus.
pub(in crate::raft) type SharedLimits = Arc<OnceLock<PeerLimits>>;

/// The memory of one accepted connection.
pub(super) struct Holdings {
    from: u64,
    limits: SharedLimits,
    meter: Option<Meter>,
    /// The size of the requests that have no reply yet.
    pub serving_bytes: usize,
}

impl Holdings {
    pub fn new(from: u64, limits: SharedLimits) -> Self {
        Holdings { from, limits, meter: None, serving_bytes: 0 }
    }

    /// Charges the requests that are being served and `unread_bytes`. False if no further ones should be read.
    pub fn charge(&mut self, unread_bytes: usize) -> bool {
        let Some(limits) = self.limits.get() else { return true };
        self.meter.get_or_insert_with(|| (limits.meter)(self.from))(self.serving_bytes + unread_bytes)
    }

    pub fn max_frame_bytes(&self) -> usize {
        self.limits.get().map_or(MAX_PAYLOAD_BYTES, |limits| limits.max_frame_bytes.min(MAX_PAYLOAD_BYTES))
    }

    pub fn transfer_timeout(&self) -> Option<Duration> {
        self.limits.get().map(|limits| limits.transfer_timeout)
    }
}
