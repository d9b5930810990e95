//! Opens a member: recovers its log and checkpoint, then starts consensus and the member's background tasks.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;

use super::api::RequestContext;
use super::apply_sink::NodeApplySink;
use super::auth::Logins;
use super::directory::Ready;
use super::directory::recovery::{self, Recovery};
use super::directory::storage::Storage;
use super::integrity::{self, Integrity};
use super::journal::{self, Journal};
use super::lease::{self, Lessor};
use super::members;
use super::metrics::Metrics;
use super::pending::PendingProposals;
use super::published::Published;
use super::read::scratch::Scratch;
use super::requests::Scope;
use super::sharing::budgets::{Budgets, Sizes};
use super::sharing::slots::WorkSlots;
use super::space::{self, Space};
use super::{Inner, Node, NodeConfig, auto_compaction, concurrency, peer_requests, settings, v2};
use crate::backup::continuous::Backup;
use crate::node::jwt::Jwt;
use crate::raft::{ChangeRules, Consensus, ConsensusConfig, Start};
use crate::runtime::channel::watch as follow;
use crate::runtime::sync::atomic::AtomicU64;
use crate::runtime::{Listener, Observation, Runtime, SideJob, SlowLog};
use crate::state::State;
use crate::store::RemovalPace;
use crate::store::codec::identity::Identity;
use crate::store::codec::peer::DataDirectory;
use crate::transport::tls::{SecureListener, SecureNet};
use crate::types::Command;
use crate::types::OpenError;
use crate::types::limits::GRPC_OVERHEAD_BYTES;

/// Slow reads that may wait.
const WAITING_READS: usize = 1024;

impl<R: Runtime> Node<R> {
    /// Opens the member in the folder `disk`, and starts it. The node accepts requests at once; they wait for a leader.
    pub(crate) async fn open_with(
        mut config: NodeConfig,
        net: SecureNet<R>,
        disk: R::Disk,
        Ready { identity, is_forced, imported }: Ready<R>,
        serves_v2: bool,
    ) -> Result<Node<R>, OpenError> {
        config.force_new_cluster = is_forced;
        let jwt = config.jwt.clone().map(Jwt::open).transpose().map_err(OpenError::Config)?;
        let listeners = listen::<R>(&config, &net).await?;
        listeners.iter().for_each(|it| tracing::info!(address = it.local_address(), "serving peer traffic"));
        let storage = Storage::<R>::open(&disk, &config, imported).await?;
        let raft = consensus_config(&config, &identity, &storage);
        let budgets = budgets::<R>(&config);
        let journal = Journal::open::<R>(&disk, identity.directory).await;
        let sink = Arc::new(new_sink(&config, &identity, &storage, jwt, &budgets, journal));
        let (storage, due) = storage.for_consensus(&disk, &raft.start, &identity).await?;
        let v2 = serves_v2.then(|| Arc::new(v2::Hub::new(&sink.published.view())));
        let sinks = (sink.clone() as _, v2.clone().map(|hub| hub as _));
        let consensus = Arc::new(Consensus::open(raft, net.clone(), listeners, storage, sinks).await?);
        recovery::end(due, &disk).await?;
        let node = Node {
            scope: Scope::Member,
            inner: Arc::new(Inner {
                cluster_id: identity.cluster_id,
                etcd_cluster_id: Default::default(),
                takeover_page: Default::default(),
                member_id: identity.member_id,
                directory: identity.directory,
                published: sink.published.clone(),
                metrics: sink.metrics.clone(),
                backup: new_backup(&config, &identity, &disk, &sink, &consensus),
                consensus,
                settings: Default::default(),
                logins: sink.logins.clone(),
                lessor: sink.lessor.clone(),
                space: sink.space.clone(),
                v2,
                integrity: sink.integrity.clone(),
                journal: sink.journal.clone(),
                meters: Default::default(),
                slow_requests: slow_requests(&config),
                request_lines: Default::default(),
                windows: Default::default(),
                scratch: Scratch::new(budgets.reads().bytes()),
                turns: Default::default(),
                budgets,
                connections: AtomicU64::new(0),
                shown: Default::default(),
                slow_reads: WorkSlots::new(config.slow_reads_at_a_time, WAITING_READS),
                config,
                disk,
                net,
                client_net: Default::default(),
                stopping: follow::channel(false).0,
                queued_clients: Arc::new(()),
                queue_orders: Default::default(),
                servers: Arc::new(()),
            }),
        };
        start_tasks(&node);
        Ok(node)
    }

    /// Starts `run`, which must end when the node stops, and starts it again after each panic.
    pub(super) fn start_side_job<F>(&self, job: SideJob, run: fn(Node<R>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let node = self.clone();
        let running = async move { job.keep_running::<R, _>(|| run(node.clone()), node.stopping()).await };
        R::spawn(job.name(), running).detach();
    }
}

fn new_sink<R: Runtime>(
    config: &NodeConfig,
    identity: &Identity,
    storage: &Storage<R>,
    jwt: Option<Arc<Jwt<R>>>,
    budgets: &Budgets,
    journal: Journal,
) -> NodeApplySink<R> {
    let (cache, published) = (storage.checkpoint.tables.cache(), publish_recovered_state(identity, storage));
    config.value_cache_bytes.into_iter().for_each(|bytes| cache.set_capacity(bytes, R::memory()));
    NodeApplySink {
        lessor: Arc::new(Lessor::new(R::rng("lease ids"))),
        logins: Arc::new(Logins::new(config, jwt, storage.recovered.last)),
        metrics: Metrics::new(config.extensive_metrics, Duration::from_millis(config.slow_apply_ms)),
        proposer: (identity.member_id, storage.recovered.incarnation),
        space: Arc::new(Space::new::<R>(
            identity.member_id,
            config.quota_bytes,
            &published.view(),
            cache,
            budgets.reads().clone(),
        )),
        integrity: Arc::<Integrity>::default(),
        journal: Arc::new(journal),
        backlog: config.backup.as_ref().map(|_| Arc::default()),
        published,
    }
}

fn new_backup<R: Runtime>(
    config: &NodeConfig,
    identity: &Identity,
    disk: &R::Disk,
    sink: &NodeApplySink<R>,
    consensus: &Arc<Consensus<R>>,
) -> Backup<R> {
    let backlog = sink.backlog.clone().unwrap_or_default();
    Backup::new(consensus.clone(), disk.clone(), identity, config.backup.clone(), backlog)
}

fn slow_requests(config: &NodeConfig) -> SlowLog {
    SlowLog::new("the request took too long", Duration::from_millis(config.slow_request_ms))
}

/// Starts the tasks that end when the node stops.
fn start_tasks<R: Runtime>(node: &Node<R>) {
    node.note_etcd_cluster_id();
    node.inner.budgets.start::<R>(Duration::from_millis(node.config().transfer_timeout_ms));
    members::background::start(node);
    node.inner.logins.follow_keys();
    node.start_side_job(SideJob::Maintenance, settings::run);
    node.start_side_job(SideJob::Maintenance, journal::run);
    node.start_side_job(SideJob::Compaction, auto_compaction::run);
    if node.inner.config.backup.is_some() {
        node.start_side_job(SideJob::Backup, back_up);
    }
    node.start_side_job(SideJob::Space, space::run);
    R::spawn("integrity", integrity::run(node.clone())).detach();
    R::spawn("queue indexes", concurrency::keep_orders(node.clone())).detach();
    peer_requests::install(node);
    lease::start(node);
    super::watch_tasks::start(node);
}

async fn back_up<R: Runtime>(node: Node<R>) {
    let entry = || node.propose(Command::Acknowledged(Vec::new()), RequestContext::default());
    node.inner.backup.run(|| entry().map(drop)).await;
}

fn budgets<R: Runtime>(config: &NodeConfig) -> Budgets {
    Budgets::new(Sizes {
        max_read_bytes: config.read_budget_bytes,
        max_request_bytes: config.request_budget_bytes,
        message_bytes: config.max_request_bytes + GRPC_OVERHEAD_BYTES,
        memory: R::memory(),
    })
}

/// Makes the checkpoint's state readable before consensus applies the rest of the log.
fn publish_recovered_state<R: Runtime>(identity: &Identity, storage: &Storage<R>) -> Arc<Published> {
    let (recovered, loaded) = (&storage.recovered, storage.loaded());
    let member = identity.member_id;
    let state = loaded.map_or_else(State::new, |loaded| loaded.state.clone());
    R::observe(Observation::Recovered {
        member,
        incarnation: recovered.incarnation,
        applied: loaded.map(|loaded| loaded.applied),
        digest: state.digest(),
        last_log: recovered.last,
        vote: recovered.vote,
    });
    Arc::new(Published::new(state.view(), PendingProposals::new(member, recovered.incarnation)))
}

fn consensus_config<R: Runtime>(
    config: &NodeConfig,
    identity: &Identity,
    storage: &Storage<R>,
) -> ConsensusConfig {
    let has_data = storage.loaded().is_some() || storage.wal.last().is_some_and(|last| last.index > 0);
    let in_log = storage.recovered.last.map_or(0, |last| last.index + 1);
    let in_checkpoint = storage.loaded().map_or(0, |loaded| loaded.applied.index + 1);
    let held = if config.sync { in_log.max(in_checkpoint) } else { u64::MAX };
    let is_truncated = matches!(storage.due, Some(Recovery::Truncated { .. }));
    ConsensusConfig {
        member_id: identity.member_id,
        cluster_id: identity.cluster_id,
        incarnation: storage.recovered.incarnation,
        directory: DataDirectory { id: identity.directory, held },
        newest_level: config.newest_level,
        slow_apply: Duration::from_millis(config.slow_apply_ms),
        start: match identity.is_founder {
            _ if has_data && (config.force_new_cluster || is_truncated) => {
                Start::Alone(recovery::commands_alone::<R>(config, storage.due))
            }
            true => Start::Bootstrap(identity.members.clone()),
            false => Start::Join(identity.members.clone()),
        },
        founding_wait: Duration::from_millis(config.founding_wait_ms),
        change_rules: ChangeRules {
            strict: config.strict_reconfig_check,
            max_learners: config.max_learners,
            replaces_lost: config.replace_lost_member,
        },
        leader_priority: config.leader_priority,
        heartbeat_ms: config.heartbeat_interval_ms,
        election_ms: config.election_timeout_ms,
        snapshot_count: config.snapshot_count,
        catchup_entries: config.catchup_entries,
        removal: RemovalPace {
            batch: config.compaction_batch_limit,
            pause: Duration::from_millis(config.compaction_sleep_ms),
        },
    }
}

/// The network between members.
pub(crate) fn peer_net<R: Runtime>(config: &NodeConfig, net: R::Net) -> Result<SecureNet<R>, OpenError> {
    SecureNet::revocable(net, config.peer_tls.clone()).map_err(|error| OpenError::Config(error.to_string()))
}

pub(crate) async fn listen<R: Runtime>(
    config: &NodeConfig,
    net: &SecureNet<R>,
) -> Result<Vec<SecureListener<R>>, OpenError> {
    let mut listeners = Vec::new();
    for address in &config.listen_peer {
        let listener = net.listen_among(address, &config.listen_peer).await.map_err(|error| {
            OpenError::Listen(format!(
                "cannot listen for peers on {address}: {error}; stop the process that uses the address or \
                 change --listen-peer-urls"
            ))
        })?;
        listeners.push(listener);
    }
    Ok(listeners)
}
