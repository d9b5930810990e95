//! Faults that the simulator plants in the store.

use super::Replica;
use crate::types::Envelope;

impl Replica {
    /// The command that the member applies at `index` in place of `envelope`.
    pub(super) fn tampered(&mut self, index: u64, mut envelope: Envelope) -> Envelope {
        drop(self.tamper.take_if(|tamper| tamper(index, &mut self.state, &mut envelope)));
        envelope
    }
}
