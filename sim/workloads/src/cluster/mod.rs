//! The members of one run. They start from their flags, as in production, and restart after their death.

pub mod backup;
pub mod certificates;
pub mod discovery;
pub mod flags;
mod logs;
mod shape;
pub mod spelling;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::cli::Printed;
use etched::embed::Config;
use etched::node::Node;
use etched::node::api::{Header, Status};
use etched::types::{Member, limits};
use etched_proto::etcdserverpb as pb;
use sim_check::intact_log::IntactLog;
use sim_check::{Checked, EndState};
use sim_member::host::SimHost;
use sim_member::process::{CANNOT_GO_ON, ServiceManager};
use sim_world::{Cause, MemoryLimit, NodeId, SimRuntime, World, lock};

use backup::{Backup, BackupPlan};
pub use flags::PREFACE_TIMEOUT_MS;
use flags::{Flags, client_urls, initial_cluster};
pub use logs::LogLine;
use logs::Logs;
pub use shape::{Bounds, ClusterShape, Retention};
pub use voters::check_voters;

/// The port for clients.
pub const CLIENT_PORT: u16 = 2379;
/// The port for other members.
pub const PEER_PORT: u16 = 2380;
/// The port for metrics and health checks.
pub const METRICS_PORT: u16 = 2381;
/// Part of the paths of a replaced member's files.
pub const KEPT: &str = "/replaced-by-";
/// Time until a dead member restarts if no fault keeps it down.
const RESTART_DELAY_NS: u64 = 300_000_000;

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
    /// The members' continuous backup, if they save one.
    pub backup: Option<BackupPlan>,
    /// Whether all connections are encrypted.
    pub is_encrypted: bool,
    /// Whether members have a `--wal-dir`.
    pub has_log_folder: bool,
    /// Whether members log to files.
    pub has_log_files: bool,
}

/// The members of one run. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    world: World,
    pub members: Vec<NodeId>,
    /// True time at which a dead member restarts.
    restarts: Arc<Mutex<BTreeMap<NodeId, u64>>>,
    /// Members that refused to start because of damaged data. They stay down.
    refused: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Members that start with another initial cluster than the rest.
    misconfigured: Arc<Mutex<BTreeSet<NodeId>>>,
    /// The TLS folders in which an operator has spoiled a file, each with the time of its last repair.
    pub spoiled_until_ns: Arc<Mutex<BTreeMap<String, u64>>>,
    /// Members that run the previous version from their next start on.
    older: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Members whose last start was of the previous version.
    started_older: Arc<Mutex<BTreeSet<NodeId>>>,
    /// The flags of each member's next start.
    flags: Arc<Mutex<BTreeMap<NodeId, Flags>>>,
    /// Members that were removed from the cluster. They stay down until they join it again.
    retired: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Members that an operator works on. Nobody else starts them.
    held: Arc<Mutex<BTreeSet<NodeId>>>,
    /// The log of each running process.
    intact_logs: Arc<Mutex<BTreeMap<NodeId, IntactLog>>>,
    services: ServiceManager,
    logs: Option<Logs>,
    /// The limit of open files on all machines.
    open_files: u64,
    moves_members: bool,
    /// The continuous backup.
    backup: Option<Backup>,
}

/// The least memory that the manual recommends. Members do not see this limit, so they do nothing to stay within it.
const USUAL_MEMORY: MemoryLimit = MemoryLimit { bytes: 128 << 20, is_readable: false };

impl Cluster {
    /// Adds the machines and their programs. No member runs yet.
    pub fn new(world: &World, options: ClusterOptions) -> Cluster {
        let members: Vec<NodeId> =
            (1..=options.shape.members).map(|number| world.add_node(&format!("n{number}"))).collect();
        let cluster = Cluster {
            world: world.clone(),
            members: members.clone(),
            restarts: Arc::default(),
            refused: Arc::default(),
            misconfigured: Arc::default(),
            spoiled_until_ns: Arc::default(),
            older: Arc::default(),
            started_older: Arc::default(),
            flags: Arc::default(),
            retired: Arc::default(),
            held: Arc::default(),
            intact_logs: Arc::default(),
            services: ServiceManager::default(),
            logs: options.has_log_files.then(|| Logs::new(world, &members)),
            open_files: options.shape.bounds.unwrap_or_default().open_files,
            moves_members: options.moves_members,
            backup: options.backup.map(|plan| Backup::new(world, plan, &members)),
        };
        if options.is_encrypted {
            certificates::create(world, &members);
        }
        for node in members {
            let mut flags = flags::first(world, node, &cluster.members, &options);
            flags.extend(cluster.backup.iter().flat_map(Backup::flags).chain(options.shape.flags.clone()));
            lock(&cluster.flags).insert(node, flags);
            let readable = options.shape.memory_bytes.map(|bytes| MemoryLimit { bytes, is_readable: true });
            world.limit_memory(node, readable.unwrap_or(USUAL_MEMORY));
            let (own, shape) = (cluster.clone(), options.shape.clone());
            world.set_boot(node, move || {
                own.read_intact_log(node);
                own.services.clone().run(own.host(node), own.config(node, &shape))
            });
        }
        cluster.world.atlas().set_voters(cluster.members.iter().copied());
        cluster
    }

    /// Faults and operators may have changed the log while the member was down.
    fn read_intact_log(&self, node: NodeId) {
        let _unowned = etched::types::allocations::unowned();
        let (disk, mut log) = (self.world.disk(node), IntactLog::default());
        for path in disk.files().iter().filter(|path| path.ends_with(".log") && !path.contains(KEPT)) {
            let image = disk.synced_image(path).unwrap_or_default();
            log.synced(node.0, path, &image).expect("nothing is known of the file yet");
        }
        lock(&self.intact_logs).insert(node, log);
    }

    /// `raft:log-stays-intact`, after a sync of a file.
    pub fn check_synced(&self, node: NodeId, path: &str, image: &[u8]) -> Checked {
        lock(&self.intact_logs).get_mut(&node).map_or(Ok(()), |log| log.synced(node.0, path, image))
    }

    /// Forgets the batches of a file that is gone, or all of them once the process has ended.
    pub fn forget_intact_log(&self, node: NodeId, path: Option<&str>) {
        let mut logs = lock(&self.intact_logs);
        match (logs.get_mut(&node), path) {
            (Some(log), Some(path)) if path.contains(KEPT) => log.moved(path),
            (Some(log), Some(path)) => log.removed(path),
            _ => drop(logs.remove(&node)),
        }
    }

    /// Whether the last process of `node` is of the previous version.
    pub fn has_started_older(&self, node: NodeId) -> bool {
        lock(&self.started_older).contains(&node)
    }

    /// The configuration of a member that starts now.
    fn config(&self, node: NodeId, shape: &ClusterShape) -> Result<Config<SimHost>, Printed> {
        let has_restarted = has_restarted(&self.world, node);
        if self.moves_members && has_restarted {
            self.set_flag(node, "advertise-client-urls", &client_urls(node, true).join(","));
        }
        let mut random = self.world.stream("spelling", self.world.now_ns() + u64::from(node.0));
        let mut flags = self.flags(node);
        flags.extend(self.logs.iter().flat_map(|logs| logs.flags(node)));
        let mut config = spelling::randomly(&self.host(node), &flags, &mut random)?;
        flags::scale_down(&mut config.options, shape);
        if !has_restarted {
            // Runs are short, and no other cluster exists yet.
            config.options.node.founding_wait_ms = 0;
        }
        if let Some((options, backup)) = config.options.backup.as_mut().zip(self.backup.as_ref()) {
            options.bases = backup.plan.bases;
        }
        // Upgrades are rolling: a member runs the newer version from its second start on.
        lock(&self.started_older).remove(&node);
        let is_downgraded = lock(&self.older).contains(&node);
        if (self.moves_members && !has_restarted) || is_downgraded {
            lock(&self.started_older).insert(node);
            config.options.node.newest_level = limits::MAX_LEVEL - 1;
        }
        Ok(config)
    }

    /// The continuous backup, if the members save one.
    pub fn backup(&self) -> Option<&Backup> {
        self.backup.as_ref()
    }

    /// Whether each machine has a member.
    pub fn is_complete(&self) -> bool {
        lock(&self.retired).is_empty()
    }

    /// The machine `node`.
    pub fn host(&self, node: NodeId) -> SimHost {
        SimHost { world: self.world.clone(), node, open_files: self.open_files }
    }

    /// The flags of the member's next start.
    pub fn flags(&self, node: NodeId) -> Flags {
        lock(&self.flags).get(&node).cloned().unwrap_or_default()
    }

    /// The value of one of them, if it is given.
    pub fn flag(&self, node: NodeId, name: &str) -> Option<String> {
        lock(&self.flags).get(&node)?.get(name).cloned()
    }

    /// The client URLs that the member advertises.
    pub fn client_urls(&self, node: NodeId) -> Vec<String> {
        self.flag(node, "advertise-client-urls").unwrap_or_default().split(',').map(str::to_owned).collect()
    }

    /// Gives the member a flag from its next start on.
    pub fn set_flag(&self, node: NodeId, name: &str, value: &str) {
        lock(&self.flags).entry(node).or_default().insert(name.to_owned(), value.to_owned());
    }

    /// Leaves a flag out from the member's next start on.
    pub fn unset_flag(&self, node: NodeId, name: &str) {
        lock(&self.flags).entry(node).or_default().remove(name);
    }

    /// Gives the member another initial cluster from its next start on.
    pub fn misconfigure(&self, node: NodeId) {
        self.set_misconfigured(node, true);
        let left_out = self.members.iter().find(|other| **other != node);
        let rest: Vec<NodeId> = self.members.iter().filter(|it| Some(*it) != left_out).copied().collect();
        self.set_flag(node, "initial-cluster", &initial_cluster(&self.world, &rest));
    }

    /// Notes whether the member's flags make it a founder of another cluster.
    pub fn set_misconfigured(&self, node: NodeId, is_misconfigured: bool) {
        let mut misconfigured = lock(&self.misconfigured);
        misconfigured.retain(|other| *other != node);
        misconfigured.extend(is_misconfigured.then_some(node));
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
        self.set_misconfigured(node, false);
        self.set_flag(node, "initial-cluster", &initial_cluster(&self.world, &self.members));
        self.start_at(node, 0);
    }

    /// Deletes the files of a replaced member, as an operator does once its successor runs.
    pub fn delete_kept_files(&self, node: NodeId) {
        let disk = self.world.disk(node);
        if !disk.files().iter().any(|path| path.contains(KEPT)) {
            return;
        }
        let kept: Vec<String> = disk.synced_files().into_keys().filter(|path| path.contains(KEPT)).collect();
        disk.edit(|tree| {
            for path in kept.iter().rev() {
                let folders = std::path::Path::new(path).ancestors().filter_map(|it| it.to_str());
                // A folder stays until its last file is gone.
                folders
                    .filter(|it| it.contains(KEPT))
                    .for_each(|it| drop(tree.remove(it.trim_end_matches('/'))));
            }
            tree.sync();
        });
    }

    /// Empties the disk of a removed member, which stays down.
    pub fn retire(&self, node: NodeId) {
        lock(&self.retired).insert(node);
        self.world.kill(node);
        self.world.disk(node).wipe();
    }

    /// Whether the member was removed, and has not been added again.
    pub fn is_retired(&self, node: NodeId) -> bool {
        lock(&self.retired).contains(&node)
    }

    /// Starts a member that was added to the cluster of `members`.
    pub fn join(&self, node: NodeId, members: &[NodeId]) {
        self.set_flag(node, "initial-cluster-state", "existing");
        self.set_flag(node, "initial-cluster", &initial_cluster(&self.world, members));
        lock(&self.retired).remove(&node);
        self.start_at(node, 0);
    }

    /// The members that must converge: all except those that refused to start.
    pub fn usable(&self) -> Vec<NodeId> {
        let refused = lock(&self.refused);
        self.members.iter().copied().filter(|node| !refused.contains(node)).collect()
    }

    /// Whether a dead member refused to start because its data is beyond repair. Such a member stays down.
    fn has_refused(&self, node: NodeId) -> bool {
        let deaths = self.world.deaths();
        let last = deaths.iter().rev().find(|death| death.node == node);
        let has_refused =
            last.is_some_and(|death| is_refusal(&death.cause)) && self.world.atlas().is_beyond_repair(node);
        if has_refused {
            lock(&self.refused).insert(node);
        }
        has_refused
    }

    /// Stops a member gracefully. It goes on for some seconds at most.
    pub fn stop(&self, node: NodeId) {
        self.services.stop(node);
    }

    /// Whether the member's last process was told to stop.
    pub fn has_stopped(&self, node: NodeId) -> bool {
        self.services.has_stopped(node)
    }

    /// Whether the running member has told its service manager that it is ready.
    pub fn is_ready(&self, node: NodeId) -> bool {
        self.services.is_ready(node, self.world.incarnation(node))
    }

    /// Leaves all starts of the member to the caller. Returns whether nobody else had it.
    pub fn hold(&self, node: NodeId) -> bool {
        lock(&self.held).insert(node)
    }

    pub fn release(&self, node: NodeId) {
        lock(&self.held).remove(&node);
    }

    pub fn is_held(&self, node: NodeId) -> bool {
        lock(&self.held).contains(&node)
    }

    /// `cluster:log`, if the members log to files. `is_founded` tells whether something explains a member's line.
    pub fn check_logs(&self, is_founded: impl Fn(&LogLine<'_>) -> bool) -> Checked {
        let Some(logs) = &self.logs else { return Ok(()) };
        let mut open = self.members.iter().filter_map(|node| Some((*node, self.status(*node)?)));
        open.try_for_each(|(node, (status, header))| {
            logs.check(node, (header.member_id, &status), &is_founded)
        })
    }

    /// Starts a dead member at `at_ns` (true time), or at once if that time has passed.
    pub fn start_at(&self, node: NodeId, at_ns: u64) {
        lock(&self.restarts).insert(node, at_ns);
    }

    /// Restarts dead members when they are due. Never returns.
    pub async fn keep_alive(self, poll: Duration) {
        loop {
            for node in &self.members {
                let stays_down = lock(&self.refused).contains(node) || self.is_retired(*node);
                if self.world.is_alive(*node) || stays_down || self.is_held(*node) || self.has_refused(*node)
                {
                    continue;
                }
                let now = self.world.now_ns();
                let due = *lock(&self.restarts).entry(*node).or_insert(now + RESTART_DELAY_NS);
                if now >= due {
                    lock(&self.restarts).remove(node);
                    self.world.boot(*node);
                }
            }
            self.world.sleep(poll).await;
        }
    }

    /// The handle of a member that is running and open.
    pub fn node(&self, node: NodeId) -> Option<Node<SimRuntime>> {
        self.services.node(node, self.world.incarnation(node))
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
                size: view.size_bytes() - open.inspect_v2_bytes() - view.auth().bytes(),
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
            let urls = self.client_urls(*node);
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
        self.services.clear();
    }
}

/// Whether a member ended because it, or another member, found its data unusable, or because of its version.
pub fn is_refusal(cause: &Cause) -> bool {
    let Cause::Crashed(reason) = cause else { return false };
    reason.contains("not usable")
        || reason.contains("start a newer build")
        || reason.contains("contains the log of another member")
        || reason.starts_with(CANNOT_GO_ON)
}

fn has_restarted(world: &World, node: NodeId) -> bool {
    world.deaths().iter().any(|death| death.node == node)
}

/// The member as MemberList returns it after it has moved, without its id.
pub fn listed_member(world: &World, node: NodeId) -> pb::Member {
    let (name, peer_urls) = (node.to_string(), vec![certificates::address(world, node, PEER_PORT)]);
    let client_ur_ls = client_urls(node, true);
    pb::Member { id: 0, name, peer_ur_ls: peer_urls, client_ur_ls, is_learner: false }
}
