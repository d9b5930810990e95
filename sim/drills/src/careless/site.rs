//! The machines, and what goes on while time passes: the supervisors restart members, and the client writes.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::ops::Range;
use std::time::Duration;

use sim_check::Checked;
use sim_member::host::SimHost;
use sim_member::process::ServiceManager;
use sim_workloads::cluster::Bounds;
use sim_workloads::counters::Counter;
use sim_workloads::timeline::Timeline;
use sim_world::rng::RandomStream;
use sim_world::{Files, NodeId, World};

use super::backup::Backup;
use super::client::Client;
use super::deployment::{BACKUP_FOLDER, Deployment};
use super::history::{History, MayLack};
use super::journal::Journal;
use super::machine::{Machine, Service, Volume};
use super::settings::{Form, Settings, Slip};
use crate::disaster::console::Console;

const WRITE_INTERVAL: Duration = Duration::from_millis(300);

/// Everything that the operator works with. Machines are named by their position.
pub struct Site {
    pub(super) world: World,
    /// The operator's own machine.
    pub(super) node: NodeId,
    pub(super) console: Console,
    pub(super) client: Client,
    pub(super) services: ServiceManager,
    pub(super) journal: Journal,
    /// Decides the details of the current mistake.
    pub(super) random: RandomStream,
    pub(super) deployment: Deployment,
    /// Those of the initial members, and a spare one.
    pub(super) machines: Vec<Machine>,
    /// The volumes that no machine has mounted.
    pub(super) shelf: Vec<(Volume, Files)>,
    pub(super) backup: Option<Backup>,
    /// The last file that `etcdctl snapshot save` has written.
    pub(super) snapshot: Option<Vec<u8>>,
    /// The machines that the last `etcdctl member add` has printed.
    pub(super) printed: Option<Vec<NodeId>>,
    pub(super) history: History,
    /// The member IDs of each branch, at its last write.
    pub(super) voters: BTreeMap<u64, BTreeSet<u64>>,
    /// The acknowledged writes that must be on a mounted volume.
    pub(super) mounted_writes: BTreeSet<u64>,
    sent_writes: u64,
}

impl Site {
    /// Adds the machines for a cluster of `size` members. None runs yet.
    pub fn new(world: &World, size: usize, timeline: &Timeline) -> Site {
        let nodes: Vec<NodeId> = (1..=size + 1).map(|number| world.add_node(&format!("n{number}"))).collect();
        let [node, console, file_server] = ["operator", "console", "backup"].map(|name| world.add_node(name));
        for clock in nodes.iter().chain([&node, &console]).map(|node| world.clock(*node)) {
            clock.jump_wall(-(clock.now_ns() as i64));
        }
        world.disk(file_server).set_files(&[(format!("{BACKUP_FOLDER}/"), Vec::new())].into());
        let mut random = world.stream("careless.deployment", 0);
        let deployment = Deployment::draw(&mut random, file_server);
        deployment.write_files(world, &nodes, node);
        let host = |node| SimHost { world: world.clone(), node, open_files: Bounds::default().open_files };
        let form = [Form::Flags, Form::Variables, Form::File][random.below(3) as usize];
        let machine = |(at, node): (usize, &NodeId)| {
            let meant = deployment.flags(*node, &nodes[..size.max(at + 1)]);
            Machine::new(host(*node), Settings { form, meant, slips: BTreeMap::new() })
        };
        if deployment.backup_url.is_some() {
            world.call_at(0, move |world| _ = world.start(file_server, pending()));
        }
        Site {
            world: world.clone(),
            node,
            console: Console::new(host(console)),
            client: Client::new(world, node),
            services: ServiceManager::default(),
            journal: Journal::new(world, timeline, nodes.clone()),
            random,
            machines: nodes.iter().enumerate().map(machine).collect(),
            shelf: Vec::new(),
            backup: deployment
                .backup_url
                .as_ref()
                .map(|url| Backup::new(file_server, url, deployment.has_backup_key)),
            deployment,
            snapshot: None,
            printed: None,
            history: History::default(),
            voters: BTreeMap::new(),
            mounted_writes: BTreeSet::new(),
            sent_writes: 0,
        }
    }

    /// The machines on which members may run.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.machines.iter().map(Machine::node).collect()
    }

    pub(super) fn all(&self) -> Range<usize> {
        0..self.machines.len()
    }

    /// The machines on which the operator wants members.
    pub(super) fn wanted(&self) -> Vec<usize> {
        self.all().filter(|at| self.machines[*at].is_wanted).collect()
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.world.now_ns() / 1_000_000
    }

    /// One of `items`, which must not be empty.
    pub(super) fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        self.random.pick(items).expect("there is a choice").clone()
    }

    /// Whether the member runs, and has told its supervisor that it serves.
    pub(super) fn is_ready(&self, at: usize) -> bool {
        let node = self.machines[at].node();
        self.world.is_alive(node) && self.services.is_ready(node, self.world.incarnation(node))
    }

    /// Whether the machine's member has acknowledged a write since then.
    pub(super) fn has_served(&self, at: usize, since_ms: u64) -> bool {
        self.machines[at].volume.service.is_some_and(|service| service.acknowledged_ms > since_ms)
    }

    pub(super) async fn pass(&mut self, duration_ms: u64) -> Checked {
        self.pass_until(duration_ms, |_| false).await
    }

    /// Lets time pass until `is_done`, but not longer than `limit_ms`.
    pub(super) async fn pass_until(&mut self, limit_ms: u64, is_done: impl Fn(&Site) -> bool) -> Checked {
        let end_ms = self.now_ms() + limit_ms;
        while self.now_ms() < end_ms && !is_done(self) {
            self.supervise();
            self.write().await?;
            let left = Duration::from_millis(end_ms.saturating_sub(self.now_ms()));
            self.world.sleep(WRITE_INTERVAL.min(left)).await;
        }
        Ok(())
    }

    /// Starts the members that are due.
    pub(super) fn supervise(&mut self) {
        let now_ms = self.now_ms();
        self.machines.iter_mut().filter(|it| it.volume.is_blank).for_each(|it| it.blank_ms = now_ms);
        self.distrust_replaceable();
        for at in self.all() {
            if self.machines[at].is_due(now_ms, &self.journal) {
                self.note_force(at);
                self.machines[at].start(&self.services);
            }
            if self.machines[at].runs()
                && self.may_decide_backup(at)
                && let Some(backup) = &mut self.backup
            {
                backup.is_judged = false;
            }
        }
    }

    /// Whether a member has wrong backup settings that its cluster may take for the right ones: the cluster is new, or
    /// its only member has another destination or key.
    fn may_decide_backup(&self, at: usize) -> bool {
        let Machine { settings, volume, .. } = &self.machines[at];
        let voters = volume.service.and_then(|service| self.voters.get(&service.place.branch));
        let (is_alone, is_new) =
            (voters.is_some_and(|all| all.len() == 1), self.may_lack(at) != MayLack::Nothing);
        ["backup-url", "backup-key-file"].iter().any(|name| match settings.slips.get(*name) {
            Some(Slip::Dropped) => is_new,
            Some(Slip::WrongValue(value)) => (is_new || is_alone) && !value.starts_with('/'),
            _ => false,
        })
    }

    fn may_lack(&self, at: usize) -> MayLack {
        let Machine { settings, volume, .. } = &self.machines[at];
        // A blank member may have joined a recovered cluster that has not served yet.
        let may_have_joined = volume.is_blank && self.machines.iter().any(|other| other.volume.is_recovered);
        let initial_cluster = settings.given("initial-cluster").unwrap_or_default();
        let is_listed = |other: &&Machine| initial_cluster.contains(&format!("{}=", other.node()));
        let was_blank = |other: &Machine| other.blank_ms >= volume.created_ms;
        if volume.is_recovered || may_have_joined {
            MayLack::Anything
        } else if volume.is_blank && self.machines.iter().filter(is_listed).all(was_blank) {
            MayLack::Everything
        } else {
            MayLack::Nothing
        }
    }

    /// Sends a write to the next member that is ready.
    async fn write(&mut self) -> Checked {
        let ready: Vec<usize> = self.all().filter(|at| self.is_ready(*at)).collect();
        let Some(turn) = (self.sent_writes as usize).checked_rem(ready.len()) else { return Ok(()) };
        self.sent_writes += 1;
        let (at, number) = (ready[turn], self.sent_writes);
        self.journal.count(Counter::Operations);
        let Some(store) = self.client.write(&self.machines[at], number).await else {
            self.journal.count(Counter::UnknownOutcomes);
            return Ok(());
        };
        let (node, may_lack, acknowledged_ms) = (self.machines[at].node(), self.may_lack(at), self.now_ms());
        let place = self.history.acknowledge(number, store, &node.to_string(), may_lack, acknowledged_ms)?;
        self.mounted_writes.insert(number);
        let listed = self.client.members(&self.machines[at]).await;
        let member_id = listed.as_ref().and_then(|list| list.header).map_or(0, |header| header.member_id);
        let service =
            Service { node, member_id, write: number, place, acknowledged_ms, is_trusted: listed.is_some() };
        if let Some(list) = listed {
            self.voters.insert(place.branch, list.members.iter().map(|member| member.id).collect());
        }
        let volume = &mut self.machines[at].volume;
        if volume.service.is_none_or(|last| (last.member_id, last.place) != (member_id, place)) {
            self.journal
                .see(format!("  {node} serves write {number} as {member_id:x}, on branch {}", place.branch));
        }
        (volume.service, volume.is_blank, volume.is_recovered) = (Some(service), false, false);
        Ok(())
    }
}
