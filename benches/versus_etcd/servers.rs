//! Clusters of etched or etcd processes: start, stop, clients, and CPU and memory usage.

use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use etched::internals::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;

use crate::launch::{Process, cpu, free_address, initial_cluster, member_flags};

/// etcd reads its whole database when it starts, which takes many minutes if that exceeds the memory.
const START_TIMEOUT: Duration = Duration::from_secs(1800);

/// A server program with etcd's API and flags.
#[derive(Clone, Debug)]
pub struct Product {
    /// The name in result tables.
    pub name: &'static str,
    /// The binary.
    pub path: PathBuf,
    /// The version that the program prints.
    pub version: String,
}

impl Product {
    /// The programs at these paths, or else as built by cargo and on PATH. Only the program `only`, if given.
    pub fn find(etched: Option<&str>, etcd: Option<&str>, only: Option<&str>) -> Vec<Product> {
        let etched = Product::at("etched", Path::new(etched.unwrap_or(env!("CARGO_BIN_EXE_etched"))));
        let etcd = Product::at("etcd", Path::new(etcd.unwrap_or("etcd")));
        let both = etched.into_iter().chain(etcd);
        both.filter(|one| only.is_none_or(|only| only == one.name)).collect()
    }

    fn at(name: &'static str, path: &Path) -> Option<Product> {
        let output = Command::new(path).arg("--version").output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let line = if name == "etched" { "Etched Version: " } else { "etcd Version: " };
        let version = text.lines().find_map(|found| found.strip_prefix(line)).unwrap_or("unknown").to_owned();
        Some(Product { name, path: path.to_owned(), version })
    }
}

/// The process of a member.
struct Member {
    arguments: Vec<String>,
    log: PathBuf,
    client: String,
    secure: String,
    peer: String,
    child: Option<Process>,
}

/// A cluster with a temporary directory, which is removed on drop.
pub struct Cluster {
    product: Product,
    members: Vec<Member>,
    tools: Vec<Process>,
    dir: PathBuf,
}

/// Resources that the members' processes have used.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Total CPU time.
    pub cpu: Duration,
    /// The part of it on Etched's main threads.
    pub main_cpu: Duration,
    /// Largest current resident size of a member in MiB.
    pub resident_mib: u64,
    /// Total current resident size in KiB.
    pub resident_kib: u64,
    /// Largest peak resident size of a member in MiB.
    pub peak_mib: u64,
}

impl Cluster {
    /// Starts `size` members and waits until each is ready.
    pub async fn start(product: &Product, size: usize, dir: &Path) -> Cluster {
        let dir = dir.join(format!("versus-{}-{}", product.name, std::process::id()));
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir_all(&dir).expect("a directory");
        let members = new_members(&dir, 0..size);
        let mut cluster = Cluster { product: product.clone(), members, tools: Vec::new(), dir };
        (0..size).for_each(|n| cluster.launch(n));
        cluster.ready().await;
        cluster
    }

    /// Starts member `n`. Does not wait until it is ready.
    pub fn launch(&mut self, n: usize) {
        let initial = initial_cluster(self.members.iter().map(|member| member.peer.clone()));
        let (member, mut command) = (&mut self.members[n], Command::new(&self.product.path));
        member.child = Some(Process::start_logged(command.args(&member.arguments).arg(initial), &member.log));
    }

    /// Gives member `n` another flag from its next start on.
    pub fn add_flag(&mut self, n: usize, flag: String) {
        self.members[n].arguments.push(flag);
    }

    /// Waits until each member serves a linearizable read.
    pub async fn ready(&self) {
        for n in 0..self.members.len() {
            self.ready_one(n).await;
        }
    }

    /// Waits until member `n` serves a linearizable read.
    pub async fn ready_one(&self, n: usize) {
        let wait = async {
            loop {
                let request = pb::RangeRequest { key: b"ready".to_vec().into(), ..Default::default() };
                if let Some(mut kv) = self.kv(n).await
                    && kv.range(request).await.is_ok()
                {
                    return;
                }
                OsRuntime::sleep(Duration::from_millis(2)).await;
            }
        };
        let log = &self.members[n].log;
        timeout::<OsRuntime, _>(START_TIMEOUT, wait).await.unwrap_or_else(|| {
            panic!("{} m{n} is not ready; see its log {}", self.product.name, log.display())
        });
    }

    /// The client address of member `n`.
    pub fn address(&self, n: usize) -> &str {
        &self.members[n].client
    }

    /// The client address of member `n` with TLS.
    pub fn secure_address(&self, n: usize) -> &str {
        &self.members[n].secure
    }

    /// Number of members.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// A KV client of member `n`, if the member accepts connections.
    pub async fn kv(&self, n: usize) -> Option<KvClient<GrpcChannel>> {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, self.address(n)).await.ok()?;
        Some(KvClient::new(channel).max_decoding_message_size(usize::MAX))
    }

    /// A maintenance client of member `n`, if the member accepts connections.
    pub async fn maintenance(&self, n: usize) -> Option<MaintenanceClient<GrpcChannel>> {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, self.address(n)).await.ok()?;
        Some(MaintenanceClient::new(channel))
    }

    /// A lease client of member `n`, if the member accepts connections.
    pub async fn lease(&self, n: usize) -> Option<LeaseClient<GrpcChannel>> {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, self.address(n)).await.ok()?;
        Some(LeaseClient::new(channel).max_decoding_message_size(usize::MAX))
    }

    /// Number of the leader. Waits until there is one.
    pub async fn leader(&self) -> usize {
        loop {
            for n in 0..self.members.len() {
                let Some(mut client) = self.maintenance(n).await else { continue };
                let Ok(status) = client.status(pb::StatusRequest {}).await else { continue };
                let status = status.into_inner();
                if status.header.is_some_and(|header| header.member_id == status.leader) {
                    return n;
                }
            }
            OsRuntime::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Kills member `n` with SIGKILL.
    pub fn kill(&mut self, n: usize) {
        self.members[n].child = None;
    }

    /// Adds a member with an empty data directory, and returns its number. Does not start it.
    pub async fn add_member(&mut self, is_learner: bool) -> usize {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, self.address(self.leader().await)).await;
        let n = self.members.len();
        self.members.extend(new_members(&self.dir, n..n + 1));
        self.members[n].arguments.push("--initial-cluster-state=existing".to_owned());
        let add = pb::MemberAddRequest { peer_ur_ls: vec![self.members[n].peer.clone()], is_learner };
        ClusterClient::new(channel.expect("a connection")).member_add(add).await.expect("it is added");
        n
    }

    /// Removes the last member, `n`, and its data.
    pub async fn remove_member(&mut self, n: usize) {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, self.address(0)).await;
        let mut client = ClusterClient::new(channel.expect("a connection"));
        let listed =
            client.member_list(pb::MemberListRequest::default()).await.expect("a list").into_inner().members;
        let id = listed
            .iter()
            .find(|member| member.peer_ur_ls.contains(&self.members[n].peer))
            .expect("listed")
            .id;
        client.member_remove(pb::MemberRemoveRequest { id }).await.expect("it is removed");
        self.members.remove(n);
        std::fs::remove_dir_all(self.data_dir(n)).expect("its data is removed");
    }

    /// Kills all members with SIGKILL at nearly the same time.
    pub fn kill_all(&mut self) {
        let mut children: Vec<Process> =
            self.members.iter_mut().filter_map(|member| member.child.take()).collect();
        children.iter_mut().for_each(|child| drop(child.0.kill()));
    }

    /// Sends `signal` to member `n`. Does not wait for its effect.
    pub fn signal(&self, n: usize, signal: &str) {
        self.members[n].child.as_ref().expect("it runs").signal(signal);
    }

    /// Waits until member `n` exits.
    pub async fn ended(&mut self, n: usize) {
        let child = &mut self.members[n].child;
        while child.as_mut().is_some_and(|child| child.exit_status().is_none()) {
            OsRuntime::sleep(Duration::from_millis(1)).await;
        }
        *child = None;
    }

    /// The process id of the running member `n`.
    pub fn process_id(&self, n: usize) -> u32 {
        self.members[n].child.as_ref().expect("it runs").0.id()
    }

    /// The data directory of member `n`.
    pub fn data_dir(&self, n: usize) -> PathBuf {
        self.dir.join(format!("m{n}"))
    }

    /// The temporary directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Takes a process that acts on the members, and kills it when the cluster is dropped.
    pub fn adopt(&mut self, tool: Child) {
        self.tools.push(Process(tool));
    }

    /// Resources that all members have used since their start.
    pub fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        for child in self.members.iter().filter_map(|member| member.child.as_ref()) {
            let process = format!("/proc/{}", child.0.id());
            usage.cpu += child.cpu();
            usage.main_cpu += main_thread_cpu(&process).unwrap_or_default();
            let resident = child.status("VmRSS").unwrap_or(0);
            usage.resident_kib += resident;
            usage.resident_mib = usage.resident_mib.max(resident >> 10);
            usage.peak_mib = usage.peak_mib.max(child.status("VmHWM").unwrap_or(0) >> 10);
        }
        usage
    }
}

/// Members with the given `numbers`, on free ports.
fn new_members(dir: &Path, numbers: std::ops::Range<usize>) -> Vec<Member> {
    let member = |n| {
        let client = free_address();
        let [secure, peer] = ["https", "http"].map(|scheme| format!("{scheme}://{}", free_address()));
        let mut arguments = member_flags(n, &dir.join(format!("m{n}")), &format!("http://{client}"), &peer);
        arguments.extend([
            format!("--listen-client-urls=http://{client},{secure}"),
            "--auto-tls=true".to_owned(),
            format!("--quota-backend-bytes={}", 64_u64 << 30),
        ]);
        Member { arguments, log: dir.join(format!("m{n}.log")), client, secure, peer, child: None }
    };
    numbers.map(member).collect()
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.tools.clear();
        self.kill_all();
        if std::env::var_os("VERSUS_KEEP").is_none() {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

/// CPU time of the first thread named `member`. The threads that it starts inherit the name.
fn main_thread_cpu(process: &str) -> Option<Duration> {
    let mut threads =
        std::fs::read_dir(format!("{process}/task")).ok()?.flatten().map(|thread| thread.path());
    let main = threads.find(|path| std::fs::read(path.join("comm")).is_ok_and(|name| name == b"member\n"))?;
    Some(cpu(main.join("stat").to_str()?))
}
