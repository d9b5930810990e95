//! The machines of a takeover. Each runs the model of etcd, Etched, or nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::{FileSystem, Listener, Net, Runtime};
use futures_util::future::join;
use serde_json::Value;
use sim_workloads::cluster::{CLIENT_PORT, Cluster, PEER_PORT};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime, World, lock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::etcd::{Entry, Etcd, store_after};
use super::files::{self, CLUSTER_ID, LAST_LOG_FILE, member_json};
use super::hash::{HASH_PATH, hash_page};
use super::store::Store;

/// What etcd answers to anything but HTTP.
pub const ECHO: &str = "etcd has received: ";
const METRICS: &str = "etcd_mvcc_db_total_size_in_use_in_bytes 3e+06\netcd_debugging_mvcc_keys_total 9\n\
    etcd_debugging_mvcc_current_revision 90\netcd_debugging_mvcc_compact_revision 0\ngo_memstats_heap_inuse_bytes 1\n";

/// The pages that differ between the members, by machine and path.
type Pages = Arc<Mutex<BTreeMap<(NodeId, String), String>>>;
/// The store before the log, and the committed entries, which every running member gets sooner or later.
type Committed = Arc<Mutex<(Store, Vec<Entry>)>>;

pub struct Machines {
    pub world: World,
    pub cluster: Cluster,
    pub random: RandomStream,
    pub etcd: Etcd,
    /// The store before the log.
    pub first: Store,
    /// Is part of the id of each request, as the start time of a member is in etcd.
    pub history: u64,
    pages: Pages,
    committed: Committed,
    /// Machines that have a directory.
    pub written: BTreeSet<NodeId>,
}

impl Machines {
    pub fn new(world: &World, cluster: &Cluster, founders: &[NodeId]) -> Machines {
        let (world, cluster, random) = (world.clone(), cluster.clone(), world.stream("takeover", 0));
        let (etcd, first, pages, written) =
            (Etcd::new(founders), Store::new(), Arc::default(), BTreeSet::new());
        let committed = Arc::new(Mutex::new((Store::new(), Vec::new())));
        Machines { world, cluster, random, etcd, first, history: 0, pages, committed, written }
    }

    pub fn runs_etcd(&self, node: NodeId) -> bool {
        self.etcd.replicas.get(&node).is_some_and(|replica| replica.is_running)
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
        let (mut pages, key) = (lock(&self.pages), (node, path.to_owned()));
        match body {
            Some(body) => pages.insert(key, body.to_owned()),
            None => pages.remove(&key),
        };
    }

    /// Steps of etcd. One in `changes_in` proposals changes the members.
    pub fn run_etcd(&mut self, steps: u64, changes_in: u64) {
        for _ in 0..steps {
            self.etcd.step(&mut self.random, &self.cluster.members, changes_in);
        }
        *lock(&self.committed) = (self.first.clone(), self.etcd.acknowledged.clone());
        for (node, replica) in &self.etcd.replicas {
            let members =
                replica.members().into_iter().map(|(node, is_learner)| member_json(node, is_learner));
            self.set_page(*node, "/members", Some(&Value::from_iter(members).to_string()));
        }
    }

    /// Replaces whatever runs there, unless etcd is barred.
    pub async fn start_etcd(&mut self, node: NodeId) {
        self.stop(node).await;
        if self.is_barred(node) {
            return;
        }
        self.etcd.replicas.entry(node).or_default().is_running = true;
        self.run_etcd(0, 1);
        let (net, pages, committed) = (self.world.net_of(node), self.pages.clone(), self.committed.clone());
        let serve = move |port| serve(net.clone(), node, port, pages.clone(), committed.clone());
        self.world.start(node, async move {
            join(serve(PEER_PORT), serve(CLIENT_PORT)).await;
        });
    }

    pub async fn start_etched(&mut self, node: NodeId) {
        self.stop(node).await;
        self.world.boot(node);
    }

    /// Kills what runs there. The model's state is written to the disk then.
    pub async fn stop(&mut self, node: NodeId) {
        self.world.kill(node);
        if !self.runs_etcd(node) && self.written.contains(&node) {
            return;
        }
        let replica = self.etcd.replicas.get_mut(&node).expect("a member");
        let was_leader = replica.matched.take().is_some();
        replica.is_running = false;
        let (mut files, mut next) =
            files::directory(node, replica, &self.first, self.history, &mut self.random);
        let is_unsynced = was_leader && self.random.coin();
        if !is_unsynced {
            next.truncate(self.random.below(next.len() as u64 / 2) as usize);
            files.entry(LAST_LOG_FILE.to_owned()).or_default().extend(&next);
        }
        self.world.disk(node).set_files(&files);
        self.written.insert(node);
        if is_unsynced {
            self.append_unsynced(node, next).await;
        }
    }

    /// An empty entry, which a leader has written but not synced.
    async fn append_unsynced(&self, node: NodeId, record: Vec<u8>) {
        let host = self.cluster.host(node);
        self.world.start(node, async move {
            let opened = host.append(&Path::new(&node.mount_point()).join(LAST_LOG_FILE), 0);
            // The machine may lose power.
            let _ = opened.and_then(|(mut file, _)| file.write_all(&record));
        });
        while self.world.is_alive(node) {
            self.world.sleep(Duration::from_millis(1)).await;
        }
    }
}

fn is_complete(request: &[u8]) -> bool {
    let has_body = request.starts_with(format!("GET {HASH_PATH} ").as_bytes());
    request.ends_with(if has_body { b"}\n" } else { b"\n" })
}

/// etcd's pages, and an echo in place of its API.
async fn serve(net: impl Net, node: NodeId, port: u16, pages: Pages, committed: Committed) {
    let mut listener = net.listen(&node.address(port)).await.expect("the port is free");
    while let Ok(mut stream) = listener.accept().await {
        let (pages, committed) = (pages.clone(), committed.clone());
        SimRuntime::spawn_detached("etcd", async move {
            let mut request = Vec::with_capacity(1024);
            while !is_complete(&request) && stream.read_buf(&mut request).await.is_ok_and(|read| read > 0) {}
            let request = String::from_utf8_lossy(&request);
            let page =
                |body: &str| format!("HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: {CLUSTER_ID:x}\r\n\r\n{body}");
            let path = request.strip_prefix("GET ").and_then(|rest| rest.split(' ').next());
            let own = path.and_then(|path| lock(&pages).get(&(node, path.to_owned())).cloned());
            let response = match path {
                _ if own.is_some() => page(&own.unwrap_or_default()),
                Some("/version") => page(r#"{"etcdserver":"3.6.0"}"#),
                Some("/health") => page(r#"{"health":"true"}"#),
                Some("/metrics") => page(METRICS),
                Some(HASH_PATH) => {
                    let committed = lock(&committed);
                    let body = request.split_once("\r\n\r\n").unwrap_or_default().1;
                    page(&hash_page(&store_after(&committed.0, &committed.1), body))
                }
                Some(_) => "HTTP/1.0 404 Not Found\r\n\r\n".to_owned(),
                None => format!("{ECHO}{request}"),
            };
            // The other side may be gone.
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
        });
    }
}
