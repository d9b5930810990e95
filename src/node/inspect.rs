//! The state of a member without a check of permissions, for assertions of tests and the simulator. The
//! product is compiled without this file.

use super::Node;
use super::api::{Header, Status};
#[cfg(test)]
use super::{NodeConfig, OpenError};
use crate::runtime::Runtime;
use crate::state::{State, View};

#[cfg(test)]
impl<R: Runtime> Node<R> {
    /// Opens the member in the folder `disk`, or creates it, without asking the other members about it.
    pub(crate) async fn open(config: NodeConfig, net: R::Net, disk: R::Disk) -> Result<Node<R>, OpenError> {
        Node::open_serving(config, net, disk, false).await
    }

    /// The same, with or without the v2 API.
    pub(crate) async fn open_serving(
        config: NodeConfig,
        net: R::Net,
        disk: R::Disk,
        serves_v2: bool,
    ) -> Result<Node<R>, OpenError> {
        use super::directory::plan::{Answers, Verdict};
        use super::directory::{Startup, flags::Flags};
        use super::members::identity;
        use crate::runtime::Disk;

        // The last member may still be ending.
        identity::lock::<R>(&disk.subdirectory("")).await?;
        let (standing, donors) = (Some(Verdict::Unknown), Some(Vec::new()));
        let silence =
            Answers { runs_elsewhere: Some(false), standing, strangers: Some(0), donors, successor: None };
        let net = super::peer_net::<R>(&config, net)?;
        let mut startup = Startup::new(Flags { config: &config, intended: &[] }, &net, silence);
        let decision = startup.decide(&disk, None).await?;
        let ready = startup.carry_out(decision, &disk).await?.expect("nobody has refused it");
        Node::open_with(config, net, disk, ready, serves_v2).await
    }
}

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
