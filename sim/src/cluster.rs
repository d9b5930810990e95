//! The members of one run. They start with the same calls as in production and restart after their death.

pub mod backup;
pub mod certificates;
mod process;
mod shape;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::node::api::{Header, Status};
use etched::node::{AutoCompaction, InitialMember, Node, NodeConfig};
use etched::types::{Member, limits};
use etched_proto::etcdserverpb as pb;

use crate::check::{AUTH_TOKEN_TTL_MS, EndState, PROGRESS_INTERVAL_MS};
use crate::run_context::lock;
use crate::world::{Cause, NodeId, SimRuntime, World};
use backup::Backup;
use process::{CANNOT_GO_ON, StopSignals, run_member};
pub use shape::{ClusterShape, Retention};

/// The port for clients.
pub const CLIENT_PORT: u16 = 2379;
/// The port for other members.
pub const PEER_PORT: u16 = 2380;
/// Time until a dead member restarts if no fault keeps it down.
const RESTART_DELAY_NS: u64 = 300_000_000;

type OpenNodes = Arc<Mutex<BTreeMap<NodeId, Node<SimRuntime>>>>;

/// Sizes that scenarios and seeds choose.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    pub shape: ClusterShape,
    /// Applied entries between checkpoints.
    pub snapshot_count: u64,
    /// Entries kept behind a checkpoint.
    pub catchup_entries: u64,
    /// Whether members that lost their data are replaced at their own request.
    pub replaces_lost_members: bool,
    /// Whether members advertise one more client URL from their second start on.
    pub moves_members: bool,
    /// Whether the members save a continuous backup.
    pub has_backup: bool,
    /// Whether all connections are encrypted.
    pub is_encrypted: bool,
}

/// The members of one run. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    world: World,
    pub members: Vec<NodeId>,
    open: OpenNodes,
    /// True time at which a dead member restarts.
    restarts: Arc<Mutex<BTreeMap<NodeId, u64>>>,
    /// Members that refused to start because of damaged data. They stay down.
    refused: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Members that start with another initial cluster than the rest.
    misconfigured: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Members that run the previous version from their next start on.
    older: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Members that join the running cluster if their disk is empty, with the members of that cluster.
    joining: Arc<Mutex<BTreeMap<NodeId, BTreeSet<NodeId>>>>,
    /// Members that were removed from the cluster. They stay down until they join it again.
    retired: Arc<Mutex<BTreeSet<NodeId>>>,
    signals: StopSignals,
    moves_members: bool,
    /// The continuous backup.
    backup: Option<Backup>,
}

impl Cluster {
    /// Adds the machines and their programs. No member runs yet.
    pub fn new(world: &World, options: ClusterOptions) -> Cluster {
        let members: Vec<NodeId> =
            (1..=options.shape.members).map(|number| world.add_node(&format!("n{number}"))).collect();
        let cluster = Cluster {
            world: world.clone(),
            members: members.clone(),
            open: Arc::default(),
            restarts: Arc::default(),
            refused: Arc::default(),
            misconfigured: Arc::default(),
            older: Arc::default(),
            joining: Arc::default(),
            retired: Arc::default(),
            signals: StopSignals::default(),
            moves_members: options.moves_members,
            backup: options.has_backup.then(|| Backup::new(world)),
        };
        if options.is_encrypted {
            certificates::create(world, &members);
        }
        let initial: Vec<InitialMember> = members.iter().map(|node| initial_member(world, *node)).collect();
        for node in members {
            let config = config(world, node, &initial, &options);
            let (world, open, signals) = (world.clone(), cluster.open.clone(), cluster.signals.clone());
            let moves_members = options.moves_members;
            let (misconfigured, joining) = (cluster.misconfigured.clone(), cluster.joining.clone());
            let (older, backup) = (cluster.older.clone(), cluster.backup.clone());
            cluster.world.set_boot(node, move || {
                let is_misconfigured = lock(&misconfigured).contains(&node);
                let mut config = if is_misconfigured { misconfigure(config.clone()) } else { config.clone() };
                // Upgrades are rolling: a member runs the newer version from its second start on.
                if (moves_members && !has_restarted(&world, node)) || lock(&older).contains(&node) {
                    config.newest_level = limits::MAX_LEVEL - 1;
                }
                if let Some(members) = lock(&joining).get(&node) {
                    config.joins_existing_cluster = true;
                    config.initial_cluster =
                        members.iter().map(|member| initial_member(&world, *member)).collect();
                }
                config.backup = backup.as_ref().map(|backup| backup.settings(&world, &config.name));
                config.advertise_client_urls =
                    client_urls(node, moves_members && has_restarted(&world, node));
                run_member(world.clone(), node, config, open.clone(), signals.clone())
            });
        }
        cluster.world.atlas().set_voters(cluster.members.iter().copied());
        cluster
    }

    /// Gives the member another initial cluster from its next start on.
    pub fn misconfigure(&self, node: NodeId) {
        lock(&self.misconfigured).insert(node);
    }

    /// Whether the member has another initial cluster.
    pub fn is_misconfigured(&self, node: NodeId) -> bool {
        lock(&self.misconfigured).contains(&node)
    }

    /// Gives the member the previous or the newest version from its next start on. Returns whether that is a change.
    pub fn set_older(&self, node: NodeId, is_older: bool) -> bool {
        let mut older = lock(&self.older);
        if is_older { older.insert(node) } else { older.remove(&node) }
    }

    /// Restarts the member with an empty disk and the right initial cluster.
    pub fn repair_config(&self, node: NodeId) {
        self.world.kill(node);
        self.world.disk(node).wipe();
        lock(&self.misconfigured).remove(&node);
        self.start_at(node, 0);
    }

    /// Empties the disk of a removed member, which stays down.
    pub fn retire(&self, node: NodeId) {
        lock(&self.retired).insert(node);
        self.world.kill(node);
        self.world.disk(node).wipe();
    }

    /// Starts a member that was added to the cluster of `members`.
    pub fn join(&self, node: NodeId, members: &[NodeId]) {
        lock(&self.joining).insert(node, members.iter().copied().collect());
        lock(&self.retired).remove(&node);
        self.start_at(node, 0);
    }

    /// The members that must converge: all except those that refused to start.
    pub fn usable(&self) -> Vec<NodeId> {
        let refused = lock(&self.refused);
        self.members.iter().copied().filter(|node| !refused.contains(node)).collect()
    }

    /// Whether a dead member refused to start because its data was damaged. Such a member stays down.
    fn has_refused(&self, node: NodeId) -> bool {
        let deaths = self.world.deaths();
        let last = deaths.iter().rev().find(|death| death.node == node);
        let has_refused = last.is_some_and(|death| is_refusal(&death.cause))
            && self.world.atlas().damaged().contains(&node);
        if has_refused {
            lock(&self.refused).insert(node);
        }
        has_refused
    }

    /// Stops a member gracefully. It goes on for some seconds at most.
    pub fn stop(&self, node: NodeId) {
        self.signals.send(node);
    }

    /// Starts a dead member at `at_ns` (true time), or at once if that time has passed.
    pub fn start_at(&self, node: NodeId, at_ns: u64) {
        lock(&self.restarts).insert(node, at_ns);
    }

    /// Restarts dead members when they are due. Never returns.
    pub async fn keep_alive(self) {
        loop {
            for node in &self.members {
                let stays_down = lock(&self.refused).contains(node) || lock(&self.retired).contains(node);
                if self.world.is_alive(*node) || stays_down || self.has_refused(*node) {
                    continue;
                }
                let now = self.world.now_ns();
                let due = *lock(&self.restarts).entry(*node).or_insert(now + RESTART_DELAY_NS);
                if now >= due {
                    lock(&self.restarts).remove(node);
                    self.world.boot(*node);
                }
            }
            self.world.sleep(Duration::from_millis(20)).await;
        }
    }

    /// The handle of a member that is running and open.
    pub fn node(&self, node: NodeId) -> Option<Node<SimRuntime>> {
        if !self.world.is_alive(node) {
            return None;
        }
        lock(&self.open).get(&node).cloned()
    }

    /// The status of an open member, read by the member's own clock.
    fn status(&self, node: NodeId) -> Option<(Status, Header)> {
        let open = self.node(node)?;
        Some(self.world.look(node, || open.inspect_status()))
    }

    /// Number of log entries that an open member knows to be committed.
    pub fn committed(&self, node: NodeId) -> u64 {
        self.status(node).map_or(u64::MAX / 2, |(status, _)| status.raft_index)
    }

    /// The member that considers itself the leader. If there are several, that of the newest term.
    pub fn leader(&self) -> Option<NodeId> {
        let leads = |node: &NodeId| {
            let (status, header) = self.status(*node)?;
            (status.leader == header.member_id).then_some((status.raft_term, *node))
        };
        self.members.iter().filter_map(leads).max().map(|(_, node)| node)
    }

    /// Term and known leader of every open member, for messages.
    pub fn describe_leaders(&self) -> String {
        let describe = |node: &NodeId| {
            let (status, header) = self.status(*node)?;
            Some(format!(
                "{node} ({:x}) in term {} knows leader {:x}",
                header.member_id, status.raft_term, status.leader
            ))
        };
        self.members.iter().filter_map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Applied index, revision and digest of every open member.
    pub fn end_states(&self) -> Vec<EndState> {
        let end_state = |node: &NodeId| {
            let open = self.node(*node)?;
            let (status, _) = self.status(*node)?;
            let view = open.inspect();
            Some(EndState {
                node: node.0,
                applied: status.raft_applied_index.checked_sub(1),
                revision: view.revision(),
                digest: view.digest(),
                records_hash: 0,
                bytes: view.physical_records(0).map(|record| record.data_bytes()).sum(),
                compact_revision: view.compact_revision(),
                size: view.size_bytes(),
            })
        };
        self.members.iter().filter_map(end_state).collect()
    }

    /// Whether all open members have applied their whole logs.
    pub fn has_applied_logs(&self) -> bool {
        let has_applied = |node: &NodeId| {
            self.node(*node).is_none_or(|open| {
                let (status, _) = open.inspect_status();
                open.inspect_log_end().map_or(0, |last| last + 1) == status.raft_applied_index
            })
        };
        self.members.iter().all(has_applied)
    }

    /// Whether the leader has replied to all requests that members have forwarded. On a slow link a write may arrive
    /// long after its client has given up.
    pub fn has_answered_forwards(&self) -> bool {
        let forwards = |open: Node<SimRuntime>| open.gauges().get("raft.unanswered_forwards");
        self.members.iter().all(|node| self.node(*node).and_then(forwards).unwrap_or(0) == 0)
    }

    /// Whether the member list has the URLs of all open members, and what they have acknowledged.
    pub fn is_published(&self) -> bool {
        let is_listed = |node: &NodeId| {
            let urls = client_urls(*node, self.moves_members && has_restarted(&self.world, *node));
            self.node(*node).is_none_or(|open| {
                let is_alone = self.members.len() == 1;
                let is_own = |member: &Member| {
                    member.id == open.member_id()
                        && member.client_urls == urls
                        && (member.acknowledged > 0 || is_alone)
                };
                open.inspect().members().iter().any(is_own) && open.inspect_vote()
            })
        };
        self.members.iter().all(is_listed)
    }

    /// The states with the hashes of their records, which takes time.
    pub fn with_hashes(&self, mut ends: Vec<EndState>) -> Vec<EndState> {
        for end in &mut ends {
            let view = self.node(NodeId(end.node)).map(|open| open.inspect());
            end.records_hash = view.map_or(0, |view| view.hash_records());
        }
        ends
    }

    /// Drops all handles, so that no member outlives the world.
    pub fn clear(&self) {
        lock(&self.open).clear();
    }
}

/// Whether a member ended because it, or another member, found its data unusable, or because of its version.
pub fn is_refusal(cause: &Cause) -> bool {
    let Cause::Crashed(reason) = cause else { return false };
    reason.contains("not usable")
        || reason.contains("start a newer build")
        || reason.starts_with(CANNOT_GO_ON)
}

fn initial_member(world: &World, node: NodeId) -> InitialMember {
    let peer_urls = vec![certificates::address(world, node, PEER_PORT)];
    InitialMember { name: format!("n{}", node.0), peer_urls }
}

fn has_restarted(world: &World, node: NodeId) -> bool {
    world.deaths().iter().any(|death| death.node == node)
}

/// The client URLs that a member advertises.
fn client_urls(node: NodeId, has_moved: bool) -> Vec<String> {
    let mut urls = vec![format!("http://{}", node.address(CLIENT_PORT))];
    urls.extend(has_moved.then(|| format!("http://moved-{}:{CLIENT_PORT}", node.0)));
    urls
}

/// The member as MemberList returns it after it has moved, without its id.
pub fn listed_member(world: &World, node: NodeId) -> pb::Member {
    let InitialMember { name, peer_urls } = initial_member(world, node);
    let client_ur_ls = client_urls(node, true);
    pb::Member { id: 0, name, peer_ur_ls: peer_urls, client_ur_ls, is_learner: false }
}

/// Small sizes and short times, so that segments fill and tokens expire within seconds.
fn config(world: &World, node: NodeId, initial: &[InitialMember], options: &ClusterOptions) -> NodeConfig {
    let shape = &options.shape;
    NodeConfig {
        listen_peer: vec![certificates::address(world, node, PEER_PORT)],
        peer_tls: certificates::for_members(world, node),
        snapshot_count: options.snapshot_count,
        catchup_entries: options.catchup_entries,
        segment_bytes: shape.segment_bytes,
        max_request_bytes: shape.max_request_bytes,
        quota_bytes: shape.quota_bytes,
        compaction_batch_limit: shape.compaction_batch_limit,
        strict_reconfig_check: false,
        replace_lost_member: options.replaces_lost_members,
        auto_compaction: match shape.retention {
            Retention::All => AutoCompaction::Off,
            Retention::Milliseconds(retention_ms) => AutoCompaction::Periodic(retention_ms),
            Retention::Revisions(keep) => AutoCompaction::Revision(keep),
        },
        revision_compaction_interval_ms: 1500,
        progress_interval_ms: PROGRESS_INTERVAL_MS,
        bcrypt_cost: 4,
        auth_token_ttl_ms: AUTH_TOKEN_TTL_MS,
        ..NodeConfig::new(&format!("n{}", node.0), initial.to_vec())
    }
}

/// Removes one other member from the initial cluster, which makes it another cluster.
fn misconfigure(mut config: NodeConfig) -> NodeConfig {
    if let Some(other) = config.initial_cluster.iter().position(|member| member.name != config.name) {
        config.initial_cluster.remove(other);
    }
    config
}
