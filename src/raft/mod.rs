//! The consensus: openraft on top of this project's log, state machine and peer links. No other module
//! uses openraft.
//!
//! The version of openraft is pinned. docs/internals/openraft.md lists what this module does around it, and why.

mod adapter;
mod background;
mod committed_log;
mod confirm;
mod core_watchdog;
mod defragment;
mod forward;
mod gauges;
mod health;
mod leader_call;
#[cfg(mutants)]
pub mod leadership;
#[cfg(not(mutants))]
mod leadership;
mod membership;
mod metrics;
#[cfg(mutants)]
#[path = "../mutants/raft.rs"]
mod mutants;
mod open;
mod peer;
mod peer_service;
mod propose;
mod read_index;
mod rebuild;
mod replay;
mod snapshot_donor;
mod snapshot_memory;
mod snapshot_pieces;
mod snapshot_receiver;
mod status;
#[cfg(test)]
mod tests;
mod tickets;
mod unapplied;
mod view;
mod vitals;
mod write_window;

use std::sync::{Arc, Mutex, OnceLock};

pub use adapter::snapshot_chunks::AppliedState;
pub(crate) use leader_call::ProposalError;
pub use leader_call::{CallError, LeaderRequest};
pub use membership::ChangeRules;
pub use membership::first_entry::Start;
pub(crate) use membership::first_entry::begin_restored;
pub(crate) use membership::{FOUNDING, NOT_LISTED};
pub(crate) use open::OpenStorage;
pub use open::{ConsensusConfig, ConsensusError};
pub use peer::Objection;
pub(crate) use peer::{LinkStatistics, PeerLimits, Standing, ask_to_join, exchange};
pub use peer_service::NodeRequestHandler;
pub(crate) use rebuild::rebuild;
pub use view::RaftView;
pub(crate) use write_window::SMALL_BYTES;
#[cfg(mutants)]
pub use write_window::window;

use crate::runtime::channel::watch;
use crate::runtime::{Instant, Runtime, Task};
use crate::store::wal::Wal;
use crate::store::{Store, Urgency, Values};

/// A running Raft member. Dropping it ends its tasks.
pub struct Consensus<R: Runtime> {
    member: Arc<RaftMember<R>>,
    tasks: Mutex<Vec<Task<()>>>,
    /// Maximum number of entries in the log of an idle member.
    idle_log_entries: usize,
}

/// The parts of a Raft member, shared by its tasks.
struct RaftMember<R: Runtime> {
    local: peer::LocalMember,
    raft: openraft::Raft<adapter::type_config::TypeConfig<R>, adapter::state_machine::StateMachine<R>>,
    leadership: RaftView<R>,
    store: Arc<Store<R>>,
    /// Snapshots on their way to other members.
    transfers: Arc<adapter::snapshot_transfers::SnapshotTransfers>,
    election_pause: Arc<adapter::election_pause::ElectionPause>,
    tie_break: Arc<adapter::tie_break::TieBreak>,
    peers: Arc<peer::Peers<R>>,
    reads: read_index::ReadQueues,
    /// Proposals on their way to the leader, another member.
    forwarded_proposals: forward::ProposalQueue,
    write_window: Arc<write_window::WriteWindow>,
    placement: Mutex<vitals::Placement>,
    revoke_scan: tokio::sync::Mutex<unapplied::RevokeScan>,
    tickets: tickets::Tickets,
    succession: leadership::driver::Handle,
    founding: watch::Sender<membership::founding::Founding>,
    long_waits: Mutex<health::LongWaits>,
    /// Notified while the disk runs short of space.
    disk_is_short: crate::runtime::channel::Notify,
    core_status: watch::Sender<core_watchdog::CoreStatus>,
    /// Locked while a received snapshot is verified and installed.
    installation: tokio::sync::Mutex<()>,
    /// When a snapshot last did not fit into memory.
    snapshot_given_up: Mutex<Option<Instant>>,
    /// Locked while a change of the membership is appended.
    member_change: tokio::sync::Mutex<()>,
    promotions: membership::Promotions,
    change_rules: std::sync::Mutex<ChangeRules>,
    /// Replacements of members that have lost their data, while this member leads.
    replacements: Mutex<membership::Replacements>,
    /// The members that the cluster should have.
    listed: Mutex<membership::Listed>,
    /// Serves requests that are no part of the consensus. Set by the node.
    node_handler: OnceLock<Box<dyn NodeRequestHandler>>,
    peer_limits: peer::SharedLimits,
    /// Whether [`Consensus::stop`] was called.
    stopped: watch::Sender<bool>,
    wal: Wal<R>,
    backup_needs: committed_log::BackupNeeds,
}

impl<R: Runtime> RaftMember<R> {
    fn is_stopped(&self) -> bool {
        *self.stopped.borrow()
    }
}

impl<R: Runtime> Consensus<R> {
    /// The leader of the cluster, and this member's own leadership.
    pub fn leadership(&self) -> &RaftView<R> {
        &self.member.leadership
    }

    /// The reader of saved values.
    pub(crate) fn values(&self) -> &Arc<Values<R>> {
        &self.member.store.values
    }

    /// The payload bytes of applied entries that stay in memory, because the disk is full.
    pub(crate) fn stranded_bytes(&self) -> u64 {
        self.member.store.stranded_bytes()
    }

    /// Starts a checkpoint early if that may free memory for a write that waits.
    pub(crate) fn save_for_memory(&self) {
        self.member.store.want_save(Urgency::IfItFreesMemory);
    }

    /// Waits until the other members have refused this one for good.
    pub async fn must_end(&self) -> Objection {
        self.member.peers.must_end().await
    }

    /// Waits until [`Consensus::stop`] is called.
    pub async fn stopped(&self) {
        let mut stopped = self.member.stopped.subscribe();
        // Waiting cannot fail: `self` holds the sender.
        let _ = stopped.wait_for(|stopped| *stopped).await;
    }
}
