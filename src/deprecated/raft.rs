//! Names that `raft` had in earlier releases.

use crate::codec::peer::Refusal;
use crate::runtime::channel::oneshot;
use crate::runtime::{Instant, Runtime};
use crate::types::LeaseId;

#[doc(hidden)]
#[deprecated(note = "use `Consensus`")]
pub type Engine<R> = super::Consensus<R>;

#[doc(hidden)]
#[deprecated(note = "use `ConsensusConfig`")]
pub type EngineConfig = super::ConsensusConfig;

#[doc(hidden)]
#[deprecated(note = "use `ConsensusError`")]
pub type EngineError = super::ConsensusError;

#[doc(hidden)]
#[deprecated(note = "use `ConsensusStatus`")]
pub type EngineStatus = super::ConsensusStatus;

#[doc(hidden)]
#[deprecated(note = "use `CallError`")]
pub type ProposeError = super::CallError;

#[doc(hidden)]
#[deprecated(note = "use `RemovalPace`")]
pub type Removal = super::RemovalPace;

#[doc(hidden)]
#[deprecated(note = "use `node::KeepAliveSession`")]
pub type Renewals = Vec<(LeaseId, oneshot::Sender<Result<i64, Refusal>>)>;

#[doc(hidden)]
#[deprecated(note = "use `node::Node::lease_time_to_live`")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseMoment {
    pub index: Option<u64>,
    pub clock_ms: u64,
}

#[doc(hidden)]
#[deprecated(note = "use `node::Node::lease_time_to_live`")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseClock {
    pub term: u64,
    pub clock_ms: u64,
    pub at: Instant,
}

#[expect(deprecated)]
impl LeaseClock {
    pub fn read(&self, now: Instant) -> u64 {
        self.clock_ms.saturating_add(u64::try_from((now - self.at).as_millis()).unwrap_or(u64::MAX))
    }

    pub fn when(&self, clock_ms: u64) -> Instant {
        self.at + std::time::Duration::from_millis(clock_ms.saturating_sub(self.clock_ms))
    }
}

impl<R: Runtime> super::Consensus<R> {
    #[doc(hidden)]
    #[deprecated(note = "use `transfer_leadership`")]
    pub async fn hand_over(&self) {
        self.transfer_leadership().await;
    }

    #[doc(hidden)]
    #[deprecated(note = "use `leadership`")]
    pub async fn deposed(&self, term: u64) {
        self.leadership().deposed(term).await;
    }

    #[doc(hidden)]
    #[deprecated(note = "use `leadership`")]
    pub async fn leads(&self) -> u64 {
        self.leadership().elected().await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `leadership`")]
    pub fn term(&self) -> u64 {
        self.leadership().term()
    }
}
