//! The machines of a takeover. Each runs the model of etcd, Etched with or without that model as its child, or nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use sim_member::etcd_program;
use sim_workloads::cluster::{CLIENT_PORT, Cluster, PEER_PORT};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, World, lock};

use super::etcd::Etcd;
use super::files::member_json;
use super::server::{self, Shared};
use super::store::Store;

pub struct Machines {
    pub world: World,
    pub cluster: Cluster,
    pub random: RandomStream,
    pub etcd: Etcd,
    /// The store before the log.
    pub first: Store,
    shared: Arc<Mutex<Shared>>,
    /// Machines that run etcd without Etched.
    bare: BTreeSet<NodeId>,
    /// Machines that have a directory.
    pub written: BTreeSet<NodeId>,
}

impl Machines {
    /// `history` is part of the id of each request, as the start time of a member is in etcd.
    pub fn new(world: &World, cluster: &Cluster, founders: &[NodeId], history: u64) -> Machines {
        let shared = Shared {
            pages: BTreeMap::new(),
            first: Store::new(),
            history,
            acknowledged: Vec::new(),
            replicas: BTreeMap::new(),
            random: world.stream("etcd's files", history),
            children: BTreeMap::new(),
            ended: BTreeMap::new(),
            started: BTreeSet::new(),
        };
        let machines = Machines {
            world: world.clone(),
            cluster: cluster.clone(),
            random: world.stream("takeover", history),
            etcd: Etcd::new(founders),
            first: Store::new(),
            shared: Arc::new(Mutex::new(shared)),
            bare: BTreeSet::new(),
            written: BTreeSet::new(),
        };
        machines.install_etcd();
        machines
    }

    /// Lets members run etcd as their child.
    pub fn install_etcd(&self) {
        let shared = self.shared.clone();
        etcd_program::install(Some(Rc::new(move |launch| {
            Box::pin(server::run_child(launch, shared.clone()))
        })));
    }

    /// Whether `node` runs etcd without Etched.
    pub fn runs_etcd(&self, node: NodeId) -> bool {
        self.bare.contains(&node)
    }

    fn is_current(&self, node: NodeId, process: Option<&Option<u32>>) -> bool {
        self.world.is_alive(node) && process == Some(&self.world.incarnation(node))
    }

    /// Whether Etched runs etcd on `node`.
    pub fn hosts_etcd(&self, node: NodeId) -> bool {
        self.is_current(node, lock(&self.shared).children.get(&node))
    }

    /// Whether Etched runs on `node`, and has ended its etcd.
    pub fn has_ended_etcd(&self, node: NodeId) -> bool {
        self.is_current(node, lock(&self.shared).ended.get(&node))
    }

    /// Whether etcd would exit at its start.
    pub fn is_barred(&self, node: NodeId) -> bool {
        let has = |path| self.world.disk(node).edit(|tree| tree.find(path).is_ok());
        self.written.contains(&node) && (has(".touch") || has("member/.touch") || !has("member/snap/db"))
    }

    /// The file with the member's endorsement or decision.
    pub fn record(&self, node: NodeId) -> Value {
        let file = self.world.disk(node).edit(|tree| tree.read("member/takeover"));
        serde_json::from_slice(&file.unwrap_or_default()).unwrap_or_default()
    }

    /// `None` for the usual page.
    pub fn set_page(&self, node: NodeId, path: &str, body: Option<&str>) {
        let (pages, key) = (&mut lock(&self.shared).pages, (node, path.to_owned()));
        match body {
            Some(body) => pages.insert(key, body.to_owned()),
            None => pages.remove(&key),
        };
    }

    /// Steps of etcd. One in `changes_in` proposals changes the members.
    pub fn run_etcd(&mut self, steps: u64, changes_in: u64) {
        let started = std::mem::take(&mut lock(&self.shared).started);
        for node in self.etcd.replicas.keys().copied().collect::<Vec<_>>() {
            let is_running = self.runs_etcd(node) || self.hosts_etcd(node);
            let replica = self.etcd.replicas.entry(node).or_default();
            replica.is_running = is_running;
            replica.matched.take_if(|_| !is_running || started.contains(&node));
        }
        for _ in 0..steps {
            self.etcd.step(&mut self.random, &self.cluster.members, changes_in);
        }
        self.publish();
        for (node, replica) in &self.etcd.replicas {
            let members =
                replica.members().into_iter().map(|(node, is_learner)| member_json(node, is_learner));
            self.set_page(*node, "/members", Some(&Value::from_iter(members).to_string()));
        }
    }

    fn publish(&self) {
        let mut shared = lock(&self.shared);
        (shared.first, shared.acknowledged) = (self.first.clone(), self.etcd.acknowledged.clone());
        shared.replicas.clone_from(&self.etcd.replicas);
    }

    /// Replaces whatever runs there, unless etcd is barred.
    pub async fn start_etcd(&mut self, node: NodeId) {
        self.stop(node).await;
        if self.is_barred(node) {
            return;
        }
        self.bare.insert(node);
        self.run_etcd(0, 1);
        let (host, shared) = (self.cluster.host(node), self.shared.clone());
        let addresses = [PEER_PORT, CLIENT_PORT].map(|port| node.address(port)).into();
        self.world.start(node, async move { server::serve(&host, addresses, &shared).await });
    }

    pub async fn start_etched(&mut self, node: NodeId) {
        self.stop(node).await;
        self.world.boot(node);
    }

    /// Kills what runs there. The model's state is written to the disk then.
    pub async fn stop(&mut self, node: NodeId) {
        self.world.kill(node);
        let was_child = lock(&self.shared).children.remove(&node).is_some();
        let is_whole = self.bare.remove(&node) | self.written.insert(node);
        if !was_child && !is_whole {
            return;
        }
        self.publish();
        let (files, unsynced) = lock(&self.shared).leave(node);
        self.run_etcd(0, 1);
        match is_whole {
            true => self.world.disk(node).set_files(&files),
            false => server::write_files(&self.world, node, files),
        }
        let Some(record) = unsynced else { return };
        let host = self.cluster.host(node);
        self.world.start(node, async move { server::append_unsynced(&host, &record) });
        while self.world.is_alive(node) {
            self.world.sleep(Duration::from_millis(1)).await;
        }
    }
}
