//! Names that `wal` had in earlier releases.

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Index = super::index::Index;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type ReplayedSegment = super::replay::ReplayedSegment;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Slot = super::index::Slot;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Summary = super::log_state::LogState;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Tail = super::replay::Tail;

impl super::WalError {
    #[doc(hidden)]
    #[deprecated(note = "use `is_io`")]
    pub fn is_medium(&self) -> bool {
        self.is_io()
    }
}
