//! One member of a cluster: the operations of the API, on top of consensus and the replicated state. Generic
//! over the runtime, so that production and the simulator run the same code.

mod advice;
pub mod api;
mod apply_sink;
mod auth;
mod auto_compaction;
mod backup;
pub(crate) mod catch_up;
mod concurrency;
mod config;
pub mod directory;
mod embedded;
mod handles;
#[cfg(any(test, mutants))]
mod inspect;
mod integrity;
mod journal;
pub mod jwt;
mod lagging_write;
mod lease;
mod lists;
mod members;
mod metrics;
#[cfg(mutants)]
#[path = "../mutants/node.rs"]
mod mutants;
mod open;
mod peer_requests;
mod pending;
mod propose;
mod published;
mod read;
pub(crate) mod requests;
mod settings;
pub mod sharing;
mod shutdown;
mod space;
mod status;
mod tenants;
#[cfg(test)]
mod tests;
pub(crate) mod v2;
mod watch;
mod watch_tasks;

pub(crate) use advice::{shell_path, shell_word};
pub use auth::Password;
pub(crate) use auth::hash_password;
pub(crate) use backup::{BackgroundHash, Losses, Salvaged, salvage};
pub use backup::{Restored, SnapshotStream, StreamStep, Survivor};
pub(crate) use backup::{restore, takeover};
pub use concurrency::{ElectionObserver, LeaderKey, QueueKey};
pub use config::{InitialMember, MembersFile, NodeConfig};
pub(crate) use directory::recovery::Recovery;
pub use directory::storage::Imported;
pub use integrity::DIVERGED;
#[cfg(mutants)]
pub use lease::keeper;
pub use lease::{KeepAliveResponse, KeepAliveSession};
pub(crate) use members::file::is_empty as is_empty_member;
pub(crate) use members::forced;
pub use members::{EndReason, Versions};
pub use metrics::Metrics;
pub(crate) use open::{listen as listen_for_peers, peer_net};
pub(crate) use read::at_leader::Served;
pub use read::range_scan::{MeasuredRange, RangeScan};
pub(crate) use read::turns::ReadTurn;
pub(crate) use read::values::ValueError;
pub(crate) use status::{LOST_VALUES, STALLED};
pub use watch::WatchSession;

use std::sync::{Arc, OnceLock};

use api::Header;
use auth::Logins;
use integrity::Integrity;
use published::Published;
use sharing::budgets::Budgets;
use sharing::slots::WorkSlots;
use space::Space;

use crate::backup::continuous::Backup;
use crate::raft::Consensus;
use crate::runtime::channel::watch as follow;
use crate::runtime::sync::atomic::{AtomicU64, Ordering};
use crate::runtime::{Runtime, SlowLog};
pub(crate) use crate::store::Caching;
use crate::transport::tls::SecureNet;
use crate::types::UserId;
pub use crate::types::{AutoCompaction, OpenError};

/// A running member. Clones refer to the same member.
pub struct Node<R: Runtime> {
    inner: Arc<Inner<R>>,
    scope: requests::Scope,
}

impl<R: Runtime> Clone for Node<R> {
    fn clone(&self) -> Self {
        Node { inner: self.inner.clone(), scope: self.scope.clone() }
    }
}

struct Inner<R: Runtime> {
    config: NodeConfig,
    /// The id by which the members know their cluster.
    cluster_id: u64,
    /// The id of the etcd cluster that this one has taken over. Clients see it instead.
    etcd_cluster_id: OnceLock<u64>,
    /// The outcome of that takeover, for members that still have to be replaced.
    takeover_page: OnceLock<String>,
    member_id: u64,
    /// Random id of the data directory.
    directory: u64,
    published: Arc<Published>,
    metrics: Arc<Metrics>,
    consensus: Arc<Consensus<R>>,
    backup: Backup<R>,
    settings: settings::Settings,
    logins: Arc<Logins<R>>,
    lessor: Arc<lease::Lessor>,
    space: Arc<Space>,
    /// `None` unless the member serves the v2 API.
    v2: Option<Arc<v2::Hub<R>>>,
    integrity: Arc<Integrity>,
    journal: Arc<journal::Journal>,
    meters: tenants::Meters,
    /// For work that serves no client.
    slow_requests: SlowLog,
    request_lines: requests::Throttle,
    windows: requests::Windows,
    budgets: Budgets,
    scratch: read::scratch::Scratch,
    turns: read::turns::Turns,
    /// Number of client connections so far.
    connections: AtomicU64,
    shown: read::at_leader::ShownRevision,
    /// For reads of many keys.
    slow_reads: WorkSlots<UserId>,
    /// The data directory. It is locked as long as this handle exists.
    disk: R::Disk,
    net: SecureNet<R>,
    /// The network of the listeners for clients, for its certificates.
    client_net: OnceLock<SecureNet<R>>,
    stopping: follow::Sender<bool>,
    /// Each client in the queue of a lock or election holds a clone, which the shutdown waits for.
    queued_clients: Arc<()>,
    queue_orders: concurrency::Orders,
    /// Likewise for each server of clients.
    servers: Arc<()>,
}

impl<R: Runtime> Node<R> {
    /// The cluster's id, as clients see it.
    pub fn cluster_id(&self) -> u64 {
        self.inner.etcd_cluster_id.get().copied().unwrap_or(self.inner.cluster_id)
    }

    /// Looks for etcd's id in the state. A member that joins has no state at first.
    fn note_etcd_cluster_id(&self) {
        if let Some(id) = self.view().etcd_cluster_id() {
            let _ = self.inner.etcd_cluster_id.set(id);
        }
    }

    /// Serves `page` at `/takeover` of the peer port, if it is about the cluster that the members know as `cluster_id`.
    pub(crate) fn serve_takeover(&self, cluster_id: u64, page: String) {
        if cluster_id == self.inner.cluster_id {
            let _ = self.inner.takeover_page.set(page);
        }
    }

    /// Whether it has adopted the decision of a takeover, but has not received the data, and with it etcd's cluster ID.
    pub(crate) fn awaits_imported_data(&self) -> bool {
        self.inner.takeover_page.get().is_some() && self.view().members().is_empty()
    }

    /// The member's id.
    pub fn member_id(&self) -> u64 {
        self.inner.member_id
    }

    /// The configuration.
    pub fn config(&self) -> &NodeConfig {
        &self.inner.config
    }

    /// Notes the network of the listeners for clients. The first call counts.
    pub(crate) fn listens_on(&self, net: SecureNet<R>) {
        let _ = self.inner.client_net.set(net);
    }

    /// All networks that present certificates of this member.
    pub(crate) fn secure_nets(&self) -> Vec<SecureNet<R>> {
        self.inner.client_net.get().into_iter().chain([&self.inner.net]).cloned().collect()
    }

    /// The number of a new client connection, from 1.
    pub fn number_connection(&self) -> u64 {
        self.inner.connections.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The member's counters.
    pub fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    pub(crate) fn budgets(&self) -> &Budgets {
        &self.inner.budgets
    }

    /// The header of a response at `revision` (etcd:M4, etcd:M5).
    pub fn header(&self, revision: i64) -> Header {
        mutant!(HeaderNamesLeader => return mutants::header_of_leader(self, revision));
        Header {
            cluster_id: self.cluster_id(),
            member_id: self.inner.member_id,
            revision,
            raft_term: self.inner.consensus.leadership().term(),
        }
    }
}
