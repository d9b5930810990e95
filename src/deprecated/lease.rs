//! Names that `lease` had in earlier releases.

use crate::types::LeaseId;

impl super::Leases {
    #[doc(hidden)]
    #[deprecated(note = "use `has_pending`")]
    pub fn has_fresh(&self) -> bool {
        self.has_pending()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `next_check`")]
    pub fn next_look(&self) -> Option<u64> {
        self.next_check()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `take_pending`")]
    pub fn take_fresh(&mut self) -> Vec<LeaseId> {
        self.take_pending()
    }
}
