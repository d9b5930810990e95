//! Mutants of the consensus.

use super::Consensus;
use super::adapter::replica::ReplicaState;
use crate::runtime::Runtime;
use crate::state::Tamper;
use crate::types::Envelope;

impl<R: Runtime> Consensus<R> {
    pub(crate) fn tamper(&self, tamper: Tamper) {
        self.member.replica.lock().tamper = Some(tamper);
    }

    pub(crate) fn request_checkpoint(&self) {
        self.member.replica.checkpoint_due.notify_one();
    }
}

/// The command that the member applies at `index` in place of `envelope`.
pub(super) fn tamper(replica: &mut ReplicaState, index: u64, mut envelope: Envelope) -> Envelope {
    let ReplicaState { tamper, state, .. } = replica;
    drop(tamper.take_if(|tamper| tamper(index, state, &mut envelope)));
    envelope
}
