//! The state of a member without a check of permissions, for assertions of tests and the simulator. The
//! product is compiled without this file.

use super::Node;
use super::api::{Header, Status};
use crate::runtime::Runtime;
use crate::state::{State, View};

impl<R: Runtime> Node<R> {
    /// The election timeout, which is longer than configured on a slow disk.
    #[cfg(mutants)]
    pub fn inspect_election_timeout(&self) -> std::time::Duration {
        self.inner.consensus.election_timeout()
    }

    /// The newest published state.
    pub fn inspect(&self) -> View {
        self.view()
    }

    /// The memory of that state without large values.
    #[cfg(mutants)]
    pub fn inspect_resident_bytes(&self) -> u64 {
        self.view().resident_bytes()
    }

    /// The size of its v2 data, counted afresh.
    #[cfg(mutants)]
    pub fn inspect_v2_bytes(&self) -> u64 {
        self.view().v2().rebuilt().expect("the v2 store is valid").bytes()
    }

    /// What [`Node::status`] returns.
    pub fn inspect_status(&self) -> (Status, Header) {
        self.local_status()
    }

    /// Whether the member has found its disk hanging.
    #[cfg(mutants)]
    pub fn inspect_stall(&self) -> bool {
        self.is_stalled()
    }

    /// Last index of the log.
    pub fn inspect_log_end(&self) -> Option<u64> {
        self.inner.consensus.status().last_index
    }

    /// Makes the data of this member differ from that of the others.
    pub fn diverge(&self) {
        self.inner.consensus.change_state(State::diverge);
    }

    /// Makes this member apply its log wrongly.
    #[cfg(mutants)]
    pub fn tamper(&self, tamper: crate::state::Tamper) {
        self.inner.consensus.tamper(tamper);
    }

    /// Makes a checkpoint due now.
    #[cfg(mutants)]
    pub fn request_checkpoint(&self) {
        self.inner.consensus.request_checkpoint();
    }

    /// Flips a bit in the value of a key, as a fault of the memory would.
    #[cfg(mutants)]
    pub fn flip_bit(&self, choice: u64) {
        self.inner.consensus.change_state(|state| state.flip_bit(choice));
    }

    /// Raft's membership and the member list by id, both after the last applied entry.
    #[cfg(mutants)]
    pub fn inspect_membership(
        &self,
    ) -> Option<(crate::store::codec::membership::Membership, Vec<crate::types::Member>)> {
        let applied = self.inner.consensus.applied_state()?;
        let mut members = applied.view.members();
        members.sort_by_key(|member| member.id);
        Some((crate::store::codec::membership::decode(&applied.membership).unwrap_or_default(), members))
    }

    /// Whether the member votes in Raft.
    pub fn inspect_vote(&self) -> bool {
        self.inner.consensus.is_voter(self.inner.member_id)
    }
}
