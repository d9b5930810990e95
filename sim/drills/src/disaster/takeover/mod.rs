//! "Take over from etcd" (docs/internals/takeover.md). No etcd runs here: a model of its Raft commits requests and changes its
//! members, and leaves a generated directory wherever it stops.

mod etcd;
mod files;
mod hash;
mod machines;
mod mistakes;
mod rollout;
mod server;
mod setbacks;
mod store;

use std::time::Duration;

use etched::backup::snapshot::{Content, Data};
use etched::state::View;
use sim_check::{Checked, Violation, violation};
use sim_workloads::counters::Counter;
use sim_world::{Files, NodeId};

use super::console::in_folder;
use super::new_directory::NEW;
use super::operator::{MISTAKE, Operator};
use etcd::{Entry, members_after, store_after};
use files::{CLUSTER_ID, member_id};
use machines::Machines;
use store::Store;

/// Etched has etcd's state.
const STATE: &str = "kv:takeover";
/// The documented steps work.
const TAKEOVER: &str = "cluster:takeover";
const FLAG: &str = "take-over-etcd";
/// The folder with the tables of a rehearsal.
const STAGED: &str = "member/staged/";
const ABORT_FLAG: &str = "abort-takeover";

fn compare(expected: &Store, view: &View, whose: &str) -> Checked {
    let difference = expected.difference(&Store::of(view));
    difference.map_or(Ok(()), |difference| Err(Violation::new(STATE, format!("{whose} has {difference}"))))
}

impl Operator {
    pub async fn take_over_etcd(&mut self) -> Checked {
        let (all, size) = (self.cluster.members.clone(), self.pick(&[1, 3, 3, 3, 3, 3, 4, 5]));
        let mut machines = Machines::new(&self.world, &self.cluster, &all[..size.min(all.len())], 0);
        let log = match self.random.below(8) {
            _ if size == 1 => self.start_single(&mut machines).await?,
            0 => self.start_restored(&mut machines).await?,
            _ => self.roll_out(&mut machines).await?,
        };
        let (expected, members) = (self.expected_store(&machines, &log)?, members_after(&log));
        let ids: Vec<(u64, bool)> =
            members.iter().map(|(node, is_learner)| (member_id(*node), *is_learner)).collect();
        let running: Vec<NodeId> =
            members.into_keys().filter(|node| machines.written.contains(node)).collect();
        for node in &running {
            let open = self.cluster.node(*node).expect("it serves");
            compare(&expected, &open.inspect(), &node.to_string())?;
            sim_workloads::cluster::check_voters(&self.cluster)?;
            let listed: Vec<(u64, bool)> =
                open.inspect().members().iter().map(|it| (it.id, it.is_learner)).collect();
            if (open.cluster_id(), open.member_id(), &listed) != (CLUSTER_ID, member_id(*node), &ids) {
                violation!(
                    STATE,
                    "{node} is {:x} of {:x}, among {listed:x?} instead of {ids:x?}",
                    open.member_id(),
                    open.cluster_id()
                );
            }
            let kept = self.world.disk(*node).durable_files();
            if !kept.contains_key(&format!("member/etcd/{}", files::LAST_LOG_FILE))
                || !kept.contains_key("member/.touch/README")
                || kept.keys().any(|path| path.starts_with("member/snap"))
            {
                violation!(TAKEOVER, "{node} has lost etcd's files or its fence: {:?}", kept.keys());
            }
            if kept.keys().any(|path| path.starts_with(STAGED)) {
                violation!(TAKEOVER, "{node} has left the tables of its rehearsal behind: {:?}", kept.keys());
            }
        }
        self.run.count(Counter::RestoredStates, 1);
        self.export(&running, &expected).await
    }

    /// etcd's store after `log`. If that has only a restored snapshot, clients may have seen later revisions.
    fn expected_store(&self, machines: &Machines, log: &[Entry]) -> Result<Store, Violation> {
        let store = store_after(&machines.first, log);
        if log.iter().any(|entry| entry.term > 1) {
            return Ok(store);
        }
        let open = machines.written.iter().filter_map(|node| self.cluster.node(*node));
        let revision = open.map(|node| node.inspect().revision()).max().unwrap_or(0);
        if revision < 1_000_000_000 {
            violation!("kv:new-revisions", "a restored snapshot was taken over at revision {revision}");
        }
        Ok(store.raised_to(revision))
    }

    /// Whether `node` serves as a member of the new cluster.
    fn has_switched(&self, node: NodeId) -> bool {
        self.cluster.is_ready(node)
            && self.cluster.node(node).is_some_and(|open| {
                open.inspect().members().iter().any(|it| it.id == member_id(node) && it.directory != 0)
            })
    }

    /// Restarts members until all of `nodes` serve.
    async fn await_service(
        &self,
        machines: &mut Machines,
        nodes: impl Fn(&Machines) -> Vec<NodeId>,
    ) -> Checked {
        let serves = |node: &NodeId| self.has_switched(*node);
        for _ in 0..60 {
            for node in machines.written.clone() {
                if !self.world.is_alive(node) {
                    machines.start_etched(node).await;
                }
            }
            machines.run_etcd(10, u64::MAX);
            self.world.sleep(Duration::from_millis(500)).await;
            machines.check_one_system()?;
            if nodes(machines).iter().all(serves) {
                return Ok(());
            }
        }
        let death = |node| self.world.deaths().into_iter().rfind(|it| it.node == node).map(|it| it.cause);
        let waiting =
            nodes(machines).into_iter().filter(|node| !serves(node)).map(|node| (node, death(node)));
        violation!(TAKEOVER, "without faults, these do not serve: {:?}", waiting.collect::<Vec<_>>());
    }

    /// Starts `node` a few times, each with a power cut at a random step.
    async fn interrupt_start(&mut self, machines: &mut Machines, node: NodeId) {
        for _ in 0..self.random.below(4) {
            machines.start_etched(node).await;
            self.world.disk(node).cut_after(self.random.between(1, 400));
            self.world.sleep(Duration::from_millis(400)).await;
            self.world.power_cut(node);
        }
    }

    /// One member needs no flag, and `migrate` replays the same log.
    async fn start_single(&mut self, machines: &mut Machines) -> Result<Vec<Entry>, Violation> {
        let node = self.cluster.members[0];
        machines.start_etcd(node).await;
        machines.run_etcd(self.random.between(10, 200), u64::MAX);
        machines.stop(node).await;
        let (log, directory) =
            (machines.etcd.replicas[&node].log.clone(), self.world.disk(node).synced_files());
        let command = format!("migrate {} --data-dir={}", self.console.path("etcd"), self.console.path(NEW));
        let migrated = self.succeed(&command, &in_folder("etcd", &directory)).await?.folder(NEW);
        let view = self.console.load(&migrated).await.map_err(|error| Violation::new(STATE, error))?;
        compare(
            &Store { has_alarm: false, ..store_after(&machines.first, &log) },
            &view,
            "the migrated member",
        )?;
        self.interrupt_start(machines, node).await;
        self.await_service(machines, |_| vec![node]).await.map(|()| log)
    }

    /// Fresh restores need no flag. One member has another snapshot.
    async fn start_restored(&mut self, machines: &mut Machines) -> Result<Vec<Entry>, Violation> {
        let founders: Vec<NodeId> = machines.etcd.replicas.keys().copied().collect();
        let stranger = self.pick(&founders);
        for node in [stranger].into_iter().chain(founders.iter().copied().filter(|node| *node != stranger)) {
            let length = machines.first.history.len();
            while machines.written.len() < 2 && machines.first.history.len() == length {
                let request = machines.first.draw(&mut self.random);
                machines.first.apply(&request);
                machines.first.has_alarm = false;
            }
            machines.stop(node).await;
        }
        let directory = self.world.disk(stranger).synced_files();
        machines.written.remove(&stranger);
        self.world.boot(stranger);
        for node in machines.written.clone() {
            self.interrupt_start(machines, node).await;
        }
        let served =
            self.await_service(machines, |machines| machines.written.iter().copied().collect()).await;
        self.eventually(|| !self.world.is_alive(stranger)).await;
        if self.world.is_alive(stranger) || self.world.disk(stranger).synced_files() != directory {
            violation!(MISTAKE, "{stranger} goes on, although it was restored from another snapshot");
        }
        self.run.count(Counter::MistakesRefused, 1);
        served.map(|()| machines.etcd.acknowledged.clone())
    }

    /// The way back begins with a file that has all data.
    async fn export(&mut self, nodes: &[NodeId], expected: &Store) -> Checked {
        nodes.iter().for_each(|node| self.world.power_cut(*node));
        let directory = |node: &NodeId| in_folder(node, &self.world.disk(*node).durable_files());
        let (files, output): (Files, _) =
            (nodes.iter().flat_map(directory).collect(), self.console.path("export.db"));
        let paths: Vec<String> = nodes.iter().map(|node| self.console.path(node)).collect();
        let command = format!("export {} --output={output}", paths.join(" "));
        let exported = self.succeed(&command, &files).await?;
        exported.expect("every acknowledged write")?;
        let data = Data::of(&exported.files["export.db"][..]);
        let content =
            data.check_hash().and_then(|()| Content::read(&data)).map_err(|error| error.to_string());
        let state =
            content.and_then(|content| content.into_state(Vec::new()).map_err(|error| error.to_string()));
        let state =
            state.map_err(|error| Violation::new(STATE, format!("the export cannot be read: {error}")))?;
        compare(&Store { has_alarm: false, ..expected.clone() }, &state.view(), "the export")?;
        self.refuse("an output that exists", &command, &exported.files).await
    }
}
