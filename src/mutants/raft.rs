//! Mutants of the consensus.

use super::Consensus;
use crate::runtime::Runtime;
use crate::state::Tamper;
use crate::store::Urgency;

impl<R: Runtime> Consensus<R> {
    pub(crate) fn tamper(&self, tamper: Tamper) {
        self.member.store.lock().tamper = Some(tamper);
    }

    pub(crate) fn request_checkpoint(&self) {
        self.member.store.want_save(Urgency::Soon);
    }
}
