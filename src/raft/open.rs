//! Starts and stops a Raft member.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use openraft::Raft;

use super::adapter::log_store::LogStore;
use super::adapter::network::Network;
use super::adapter::state_machine::StateMachine;
use super::adapter::type_config;
use super::core_watchdog::CoreStatus;
use super::forward::ProposalQueue;
use super::membership::ChangeRules;
use super::membership::first_entry::{self, Campaign, Start};
use super::membership::founding;
use super::peer::{self, LocalMember, Origin, Peers, Roster};
use super::read_index::ReadQueues;
use super::replay::replay;
use super::tickets::Tickets;
use super::view::RaftView;
use super::vitals::Placement;
use super::{Consensus, RaftMember};
use crate::runtime::channel::watch;
use crate::runtime::{Runtime, Task, fit_to_volume, lock, timeout};
use crate::store::ApplySink;
use crate::store::RemovalPace;
use crate::store::V2Sink;
use crate::store::checkpoint::{Loaded, Opened};
use crate::store::codec::peer::DataDirectory;
use crate::store::wal::Wal;
use crate::store::{CheckpointLimits, Store};
use crate::transport::tls::{SecureListener, SecureNet};
use crate::types::limits;

/// Minimum election timeout, in syncs of the disk.
const SYNCS_PER_ELECTION: u64 = 6;
/// Maximum time for openraft to end. A state machine that waits for space on the disk does not end.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time for removing placeholders. The next start removes the rest.
const TIDYING_TIMEOUT: Duration = Duration::from_millis(500);
/// Payload bytes applied after which a checkpoint is due, unless this part of the memory is less. Twice as much can be
/// unsaved.
const CHECKPOINT_BYTES: u64 = 16 << 20;
/// The same while saves are slow.
const SLOW_DISK_CHECKPOINT_BYTES: u64 = 128 << 20;
const CHECKPOINT_MEMORY_PART: u64 = 32;

/// The configuration of a Raft member.
pub struct ConsensusConfig {
    /// Id of this member.
    pub member_id: u64,
    /// Id of its cluster.
    pub cluster_id: u64,
    /// Number of times that the data directory was opened.
    pub incarnation: u64,
    /// The data directory, with the index below which it held all log entries at the start.
    pub directory: DataDirectory,
    /// Newest level of the replicated state machine that this member supports.
    pub newest_level: u32,
    /// Time after which the application of log entries is logged as slow.
    pub slow_apply: Duration,
    /// How the member starts.
    pub start: Start,
    /// Time for which a founder without data listens for a cluster that has a member at its address.
    pub founding_wait: Duration,
    /// Rules for changes of the membership.
    pub change_rules: ChangeRules,
    /// `--leader-priority`.
    pub leader_priority: u32,
    /// Interval of the leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Minimum time without a leader before a member campaigns.
    pub election_ms: u64,
    /// Applied entries after which a checkpoint is due.
    pub snapshot_count: u64,
    /// Log entries kept behind the checkpoint for slow followers.
    pub catchup_entries: u64,
    /// The pace at which compacted records are removed.
    pub removal: RemovalPace,
}

impl ConsensusConfig {
    fn local_member(&self, connect_timeout: Duration) -> LocalMember {
        LocalMember {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            incarnation: self.incarnation,
            newest_level: self.newest_level,
            connect_timeout,
        }
    }

    /// What is unsaved must still fit on the disk when that runs short.
    async fn checkpoint_limits<R: Runtime>(&self, disk: &R::Disk) -> CheckpointLimits {
        let bytes = R::memory().map_or(u64::MAX, |memory| memory.total_bytes / CHECKPOINT_MEMORY_PART);
        let slow_disk_bytes = fit_to_volume(disk, "", SLOW_DISK_CHECKPOINT_BYTES).await;
        let bytes = bytes.min(CHECKPOINT_BYTES).min(slow_disk_bytes);
        CheckpointLimits { entries: self.snapshot_count.max(1), bytes, slow_disk_bytes }
    }

    /// Maximum number of entries in the log of an idle member: those kept behind the last checkpoint, and those after
    /// it, which do not make the next one due.
    fn idle_log_entries(&self) -> usize {
        usize::try_from(self.catchup_entries.saturating_add(self.snapshot_count)).unwrap_or(usize::MAX)
    }
}

/// The recovered data directory of a member.
pub(crate) struct OpenStorage<R: Runtime> {
    pub disk: R::Disk,
    pub wal: Wal<R>,
    pub checkpoint: Opened<R>,
}

/// The reason why a member cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ConsensusError {
    /// The disk refuses an operation.
    #[error("cannot use the data directory: {0}; check the disk")]
    Disk(io::Error),
    /// The recovered data cannot be used. Holds the reason as a sentence.
    #[error("{0}")]
    Unusable(String),
}

impl<R: Runtime> Consensus<R> {
    /// Recovers the member in the data directory `disk`, and serves its peers on `listeners`.
    pub(crate) async fn open(
        config: ConsensusConfig,
        net: SecureNet<R>,
        mut listeners: Vec<SecureListener<R>>,
        OpenStorage { disk, wal, checkpoint }: OpenStorage<R>,
        sinks: (Arc<dyn ApplySink>, Option<Arc<dyn V2Sink>>),
    ) -> Result<Consensus<R>, ConsensusError> {
        let election_ms = election_ms(config.election_ms, wal.measure_sync().await.map_err(failed)?);
        let election_timeout = Duration::from_millis(election_ms);
        let (local, limits) =
            (config.local_member(election_timeout / 2), config.checkpoint_limits::<R>(&disk).await);
        let campaign = first_entry::prepare(&wal, config.member_id, &config.start).await.map_err(failed)?;
        checkpoint.loaded.iter().try_for_each(check_membership)?;
        let roster = open_roster(&config, disk, &wal, checkpoint.loaded.as_ref()).await.map_err(failed)?;
        let (peers, transfers) = (Peers::new(local, net, roster.clone()), Arc::default());
        let store = Store::new(checkpoint, wal.clone(), sinks, peers.clone(), limits);
        let driver = store.spawn_driver(config.removal);
        let log = LogStore::new(wal.clone(), store.durable.subscribe(), roster);
        let election_pause = log.election_pause.clone();
        let machine = StateMachine::new(store.clone(), log.clone(), config.newest_level, config.slow_apply);
        let network = Network::new(&peers, election_timeout, &transfers, &election_pause, &store.values);
        let tie_break = network.tie_break.clone();
        let raft_config = Arc::new(type_config::raft_config(config.heartbeat_ms, election_ms));
        let machine = replay(machine, &store, (&mut listeners, local, &peers.roster)).await;
        let raft = Raft::build(config.member_id, raft_config, network, log, machine);
        let raft = raft.await.map_err(cannot_start)?;
        store.end_replay();
        let founding = founding::begin(&raft, campaign == Campaign::AfterFounding);
        raft.run();
        let leadership = RaftView::new(config.member_id, election_timeout, &raft);
        leadership.wait_for_term(wal.vote().map_or(0, |vote| vote.term)).await;
        let member = Arc::new(RaftMember {
            local,
            raft,
            leadership,
            store,
            transfers,
            election_pause,
            tie_break,
            peers,
            reads: ReadQueues::default(),
            forwarded_proposals: ProposalQueue::default(),
            write_window: Arc::default(),
            placement: Placement::new(config.leader_priority).into(),
            revoke_scan: Default::default(),
            tickets: Tickets::new(R::rng("tickets")),
            succession: Default::default(),
            founding,
            long_waits: Mutex::default(),
            core_status: watch::channel(CoreStatus::Responsive).0,
            installation: tokio::sync::Mutex::new(()),
            snapshot_given_up: Mutex::default(),
            member_change: tokio::sync::Mutex::new(()),
            promotions: Default::default(),
            change_rules: config.change_rules.into(),
            replacements: Mutex::default(),
            listed: Mutex::default(),
            node_handler: OnceLock::new(),
            peer_limits: Default::default(),
            stopped: watch::channel(false).0,
            wal,
            backup_needs: Default::default(),
            disk_is_short: Default::default(),
        });
        Ok(Consensus::start(member, listeners, driver, &config, campaign).await)
    }

    async fn start(
        member: Arc<RaftMember<R>>,
        listeners: Vec<SecureListener<R>>,
        driver: Task<()>,
        config: &ConsensusConfig,
        campaign: Campaign,
    ) -> Self {
        let mut tasks: Vec<_> = member.spawn_tasks(listeners, config).into_iter().chain([driver]).collect();
        if campaign == Campaign::AfterFounding {
            let pause = Duration::from_millis(config.heartbeat_ms);
            tasks.push(R::spawn("founding", member.clone().found_cluster(config.founding_wait, pause)));
        } else if campaign != Campaign::AfterTimeout {
            // An error means that openraft has already ended.
            let _ = member.raft.trigger().elect(campaign == Campaign::WithPreVote).await;
        }
        Consensus { member, tasks: Mutex::new(tasks), idle_log_entries: config.idle_log_entries() }
    }

    /// Stops the member. The log is synced on return. Later calls do nothing.
    pub async fn stop(&self) {
        let member = &self.member;
        if !member.stopped.send_if_modified(|stopped| !std::mem::replace(stopped, true)) {
            return;
        }
        // Otherwise openraft would wait for the log as long as the disk is full.
        member.wal.close();
        // An error means that openraft has already ended.
        let _ = timeout::<R, _>(SHUTDOWN_TIMEOUT, member.raft.shutdown()).await;
        let tasks = std::mem::take(&mut *lock(&self.tasks));
        drop(tasks);
        member.reads.close();
        member.store.stop();
        member.forwarded_proposals.close();
        member.peers.close();
        let _ = member.wal.flush().await;
        // To 0.1.4, an empty segment is damage that it has to repair.
        timeout::<R, _>(TIDYING_TIMEOUT, member.store.remove_placeholders()).await;
    }
}

impl<R: Runtime> RaftMember<R> {
    fn spawn_tasks(
        self: &Arc<Self>,
        listeners: Vec<SecureListener<R>>,
        config: &ConsensusConfig,
    ) -> Vec<Task<()>> {
        let mut tasks = vec![
            R::spawn("purges", self.clone().purge_after_checkpoints(config.catchup_entries)),
            R::spawn("reads", self.clone().serve_reads()),
            R::spawn("forwarded reads", self.clone().forward_reads()),
            R::spawn("forwarded proposals", self.clone().forward_proposals()),
            R::spawn("role", self.clone().report_role()),
            R::spawn("promotion", self.clone().promote_new_voters()),
            R::spawn("members", self.peers.clone().watch_members(self.clone())),
            R::spawn("disk", self.clone().watch_disk()),
            R::spawn("vitals", self.clone().watch_vitals()),
            R::spawn("core watchdog", self.clone().watch_core()),
            R::spawn("leadership", self.clone().drive_leadership(Duration::from_millis(config.heartbeat_ms))),
        ];
        for mut listener in listeners {
            let (local, roster, handler) = (self.local, self.peers.roster.clone(), self.clone());
            tasks.push(R::spawn(
                "peers",
                async move { peer::serve(&mut listener, local, roster, handler).await },
            ));
        }
        tasks
    }
}

fn cannot_start(error: impl fmt::Display) -> ConsensusError {
    ConsensusError::Unusable(format!("Raft cannot start: {error}"))
}

fn failed(error: io::Error) -> ConsensusError {
    match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
            ConsensusError::Unusable(format!("the data directory is not usable: {error}"))
        }
        _ => ConsensusError::Disk(error),
    }
}

/// The members that this one knows when it starts.
async fn open_roster<R: Runtime>(
    config: &ConsensusConfig,
    disk: R::Disk,
    wal: &Wal<R>,
    loaded: Option<&Loaded>,
) -> io::Result<Arc<Roster<R>>> {
    let (log, DataDirectory { id, held }) = (wal.clone(), config.directory);
    let held = move || held.max(log.last().map_or(0, |last| last.index + 1));
    let members = match &config.start {
        Start::Bootstrap(members) | Start::Join(members) => members.iter().map(|member| member.id).collect(),
        Start::Alone(_) => Default::default(),
    };
    let log = wal.clone();
    let origin = Origin { members, has_left_restore: Box::new(move || first_entry::has_left_restore(&log)) };
    let log = wal.clone();
    let roster = Roster::open(disk, id, held, move || founding::is_blank(&log), origin).await?;
    loaded.inspect(|loaded| roster.applied(loaded.state.members(), Some(loaded.applied.index)));
    match &config.start {
        Start::Join(members) if wal.last().is_none() => roster.joined(members),
        Start::Bootstrap(members) if founding::is_blank(wal) => roster.joined(members),
        _ => {}
    }
    Ok(Arc::new(roster))
}

/// The election timeout for a disk whose syncs take `sync`. A vote needs a sync of the candidate and one of the voter,
/// which must fit into the shortest random timeout.
fn election_ms(configured: u64, sync: Duration) -> u64 {
    let needed =
        SYNCS_PER_ELECTION * u64::try_from(sync.as_millis()).unwrap_or(u64::MAX / SYNCS_PER_ELECTION);
    if needed > configured {
        tracing::warn!(
            sync_ms = sync.as_millis(),
            election_ms = needed,
            "the disk is slow; elections take longer"
        );
    }
    configured.max(needed.min(limits::MAX_ELECTION_TIMEOUT_MS))
}

/// Errors: openraft cannot use the membership of the checkpoint.
fn check_membership(loaded: &Loaded) -> Result<(), ConsensusError> {
    type_config::decode_stored(&loaded.membership)
        .map(drop)
        .map_err(|error| ConsensusError::Unusable(format!("the checkpoint's membership is corrupt: {error}")))
}
