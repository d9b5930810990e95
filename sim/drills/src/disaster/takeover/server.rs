//! The model of etcd as a process: its ports, and the files that it leaves as the child of a member.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex};

use etched::runtime::{FileSystem, Listener, Machine, Net, Runtime, select};
use futures_util::future::join_all;
use sim_member::etcd_program::Launch;
use sim_member::host::SimHost;
use sim_world::rng::RandomStream;
use sim_world::{Files, NodeId, SimRuntime, World, lock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::etcd::{Entry, Replica, store_after};
use super::files::{self, CLUSTER_ID, LAST_LOG_FILE};
use super::hash::{HASH_PATH, hash_page};
use super::store::Store;

/// What etcd answers to anything but HTTP.
pub const ECHO: &str = "etcd has received: ";
const METRICS: &str = "etcd_mvcc_db_total_size_in_use_in_bytes 3e+06\netcd_debugging_mvcc_keys_total 9\n\
    etcd_debugging_mvcc_current_revision 90\netcd_debugging_mvcc_compact_revision 0\ngo_memstats_heap_inuse_bytes 1\n";

/// The model after its last step, as the processes on all machines see it.
pub struct Shared {
    /// The pages that differ between the members, by machine and path.
    pub pages: BTreeMap<(NodeId, String), String>,
    /// The store before the log.
    pub first: Store,
    pub history: u64,
    /// The committed entries, which every running member gets sooner or later.
    pub acknowledged: Vec<Entry>,
    pub replicas: BTreeMap<NodeId, Replica>,
    pub random: RandomStream,
    /// The process of Etched whose child runs on each machine, or ran until that process ended. Its files are outdated.
    pub children: BTreeMap<NodeId, Option<u32>>,
    /// The same for children that their parents have ended, until the next child starts.
    pub ended: BTreeMap<NodeId, Option<u32>>,
    /// Machines on which a child has started since the last step.
    pub started: BTreeSet<NodeId>,
}

impl Shared {
    /// The files that etcd leaves on `node`, and an empty entry that it has written there as a leader but not synced.
    pub fn leave(&mut self, node: NodeId) -> (Files, Option<Vec<u8>>) {
        let replica = &self.replicas[&node];
        let (mut files, mut next) =
            files::directory(node, replica, &self.first, self.history, &mut self.random);
        if replica.matched.is_some() && self.random.coin() {
            return (files, Some(next));
        }
        next.truncate(self.random.below(next.len() as u64 / 2) as usize);
        files.entry(LAST_LOG_FILE.to_owned()).or_default().extend(&next);
        (files, None)
    }
}

/// Replaces etcd's files on `node`, and keeps those of its parent.
pub fn write_files(world: &World, node: NodeId, files: Files) {
    world.disk(node).edit(|tree| {
        for folder in ["member/snap", "member/wal"] {
            for name in tree.list(folder).expect("etcd has run here") {
                tree.remove(&format!("{folder}/{name}")).expect("it is a file");
            }
        }
        files
            .into_iter()
            .for_each(|(path, bytes)| tree.create_file(&path, bytes).expect("its folder exists"));
        tree.sync();
    });
}

pub fn append_unsynced(host: &SimHost, record: &[u8]) {
    let opened = host.append(&Path::new(&host.node.mount_point()).join(LAST_LOG_FILE), 0);
    // The machine may lose power.
    let _ = opened.and_then(|(mut file, _)| file.write_all(record));
}

/// Runs as the child of a member. As the real etcd does, it exits at once if it is barred or its database is locked.
pub async fn run_child(Launch { host, variables, signal }: Launch, shared: Arc<Mutex<Shared>>) {
    let (world, node) = (&host.world, host.node);
    let is_barred =
        world.disk(node).edit(|tree| [".touch", "member/.touch"].iter().any(|it| tree.find(it).is_ok()));
    let database = Path::new(&node.mount_point()).join("member/snap/db");
    let Some(locked) = host.lock(&database).ok().flatten().filter(|_| !is_barred) else { return };
    let urls =
        variables.iter().filter(|(name, _)| name.starts_with("ETCD_LISTEN_")).flat_map(|it| it.1.split(','));
    let addresses: Vec<String> = urls.map(|url| url.trim_start_matches("http://").to_owned()).collect();
    {
        let mut shared = lock(&shared);
        shared.children.insert(node, world.incarnation(node));
        shared.ended.remove(&node);
        shared.started.insert(node);
    }
    select(serve(&host, addresses, &shared), signal).await;
    drop(locked);
    let (files, unsynced) = {
        let mut shared = lock(&shared);
        shared.children.remove(&node);
        shared.ended.insert(node, world.incarnation(node));
        shared.leave(node)
    };
    write_files(world, node, files);
    unsynced.iter().for_each(|record| append_unsynced(&host, record));
}

pub async fn serve(host: &SimHost, addresses: Vec<String>, shared: &Arc<Mutex<Shared>>) {
    join_all(addresses.iter().map(|address| serve_port(host, address, shared))).await;
}

fn is_complete(request: &[u8]) -> bool {
    let has_body = request.starts_with(format!("GET {HASH_PATH} ").as_bytes());
    request.ends_with(if has_body { b"}\n" } else { b"\n" })
}

async fn serve_port(host: &SimHost, address: &str, shared: &Arc<Mutex<Shared>>) {
    let mut listener = host.net().listen(address).await.expect("the port is free");
    while let Ok(mut stream) = listener.accept().await {
        let (node, shared) = (host.node, shared.clone());
        SimRuntime::spawn_detached("etcd", async move {
            let mut request = Vec::with_capacity(1024);
            while !is_complete(&request) && stream.read_buf(&mut request).await.is_ok_and(|read| read > 0) {}
            let response = respond(&lock(&shared), node, &String::from_utf8_lossy(&request));
            // The other side may be gone.
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
        });
    }
}

/// etcd's pages, and an echo in place of its API.
fn respond(shared: &Shared, node: NodeId, request: &str) -> String {
    let page = |body: &str| format!("HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: {CLUSTER_ID:x}\r\n\r\n{body}");
    let Some(path) = request.strip_prefix("GET ").and_then(|rest| rest.split(' ').next()) else {
        return format!("{ECHO}{request}");
    };
    match (shared.pages.get(&(node, path.to_owned())), path) {
        (Some(own), _) => page(own),
        (_, "/version") => page(r#"{"etcdserver":"3.6.0"}"#),
        (_, "/health") => page(r#"{"health":"true"}"#),
        (_, "/metrics") => page(METRICS),
        (_, HASH_PATH) => {
            let body = request.split_once("\r\n\r\n").unwrap_or_default().1;
            page(&hash_page(&store_after(&shared.first, &shared.acknowledged), body))
        }
        _ => "HTTP/1.0 404 Not Found\r\n\r\n".to_owned(),
    }
}
