//! Clusters of etched or etcd processes: start, stop, clients, and CPU and memory usage.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use etched::grpc_client::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::runtime::{Listener, Net, Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;

/// A server program with etcd's API and flags.
#[derive(Clone, Debug)]
pub struct Product {
    /// The name in result tables.
    pub name: &'static str,
    path: PathBuf,
    /// The version that the program prints.
    pub version: String,
}

impl Product {
    /// Etched as built by cargo, and etcd at the path `etcd` or on PATH. Only the program `only`, if given.
    pub fn find(etcd: Option<&str>, only: Option<&str>) -> Vec<Product> {
        let etched = Product::at("etched", Path::new(env!("CARGO_BIN_EXE_etched")));
        let etcd = Product::at("etcd", Path::new(etcd.unwrap_or("etcd")));
        let both = etched.into_iter().chain(etcd);
        let wanted: Vec<Product> = both.filter(|one| only.is_none_or(|only| only == one.name)).collect();
        for product in &wanted {
            println!("{}: {}", product.name, product.version);
        }
        wanted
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
    child: Option<Child>,
}

/// A cluster with a temporary directory, which is removed on drop.
pub struct Cluster {
    product: Product,
    members: Vec<Member>,
    tools: Vec<Child>,
    dir: PathBuf,
}

/// A signal for a member.
#[derive(Clone, Copy, Debug)]
pub enum Signal {
    /// SIGTERM.
    Terminate,
    /// SIGSTOP.
    Stop,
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
        let members = new_members(&dir, 0..size).await;
        let mut cluster = Cluster { product: product.clone(), members, tools: Vec::new(), dir };
        (0..size).for_each(|n| cluster.launch(n));
        cluster.ready().await;
        cluster
    }

    /// Starts member `n`. Does not wait until it is ready.
    pub fn launch(&mut self, n: usize) {
        let initial = self.members.iter().enumerate().map(|(n, member)| format!("m{n}={}", member.peer));
        let initial = initial.collect::<Vec<_>>().join(",");
        let member = &mut self.members[n];
        #[expect(clippy::disallowed_types, reason = "the log of the server goes to a file")]
        let log = std::fs::File::options().create(true).append(true).open(&member.log).expect("a log");
        let errors = log.try_clone().expect("a second handle");
        let child = Command::new(&self.product.path)
            .args(&member.arguments)
            .arg(format!("--initial-cluster={initial}"))
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .spawn()
            .expect("the server starts");
        member.child = Some(child);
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
        timeout::<OsRuntime, _>(Duration::from_secs(300), wait).await.unwrap_or_else(|| {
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
        if let Some(mut child) = self.members[n].child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Adds a member with an empty data directory, and returns its number. Does not start it.
    pub async fn add_member(&mut self, is_learner: bool) -> usize {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, self.address(self.leader().await)).await;
        let n = self.members.len();
        self.members.extend(new_members(&self.dir, n..n + 1).await);
        self.members[n].arguments.push("--initial-cluster-state=existing".to_owned());
        let add = pb::MemberAddRequest { peer_ur_ls: vec![self.members[n].peer.clone()], is_learner };
        ClusterClient::new(channel.expect("a connection")).member_add(add).await.expect("it is added");
        n
    }

    /// Kills all members with SIGKILL at nearly the same time.
    pub fn kill_all(&mut self) {
        let mut children: Vec<Child> =
            self.members.iter_mut().filter_map(|member| member.child.take()).collect();
        children.iter_mut().for_each(|child| drop(child.kill()));
        children.iter_mut().for_each(|child| drop(child.wait()));
    }

    /// Sends `signal` to member `n`. Does not wait for its effect.
    pub fn signal(&self, n: usize, signal: Signal) {
        let name = match signal {
            Signal::Terminate => "-TERM",
            Signal::Stop => "-STOP",
        };
        let sent = Command::new("kill").args([name, &self.process_id(n).to_string()]).status();
        assert!(sent.expect("kill runs").success(), "m{n} gets no {name}");
    }

    /// Waits until member `n` exits.
    pub async fn ended(&mut self, n: usize) {
        let child = &mut self.members[n].child;
        while child.as_mut().is_some_and(|child| child.try_wait().expect("a child").is_none()) {
            OsRuntime::sleep(Duration::from_millis(1)).await;
        }
        *child = None;
    }

    /// The process id of the running member `n`.
    pub fn process_id(&self, n: usize) -> u32 {
        self.members[n].child.as_ref().expect("it runs").id()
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
        self.tools.push(tool);
    }

    /// Resources that all members have used since their start.
    pub fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        for child in self.members.iter().filter_map(|member| member.child.as_ref()) {
            let process = format!("/proc/{}", child.id());
            usage.cpu += cpu(&format!("{process}/stat"));
            usage.main_cpu += main_thread_cpu(&process).unwrap_or_default();
            let resident = memory_kib(&process, "VmRSS:");
            usage.resident_kib += resident;
            usage.resident_mib = usage.resident_mib.max(resident >> 10);
            usage.peak_mib = usage.peak_mib.max(memory_kib(&process, "VmHWM:") >> 10);
        }
        usage
    }
}

/// Members with the given `numbers`, on free ports.
async fn new_members(dir: &Path, numbers: std::ops::Range<usize>) -> Vec<Member> {
    let mut ports = Vec::new();
    for _ in 0..numbers.len() * 3 {
        ports.push(OsNet.listen("127.0.0.1:0").await.expect("a port"));
    }
    let member = |(n, ports): (usize, &[_; 3])| {
        let [client, secure, peer] = ports.each_ref().map(Listener::local_address);
        let (secure, peer) = (format!("https://{secure}"), format!("http://{peer}"));
        let flags = [
            ("name", format!("m{n}")),
            ("data-dir", dir.join(format!("m{n}")).display().to_string()),
            ("listen-client-urls", format!("http://{client},{secure}")),
            ("auto-tls", "true".to_owned()),
            ("advertise-client-urls", format!("http://{client}")),
            ("listen-peer-urls", peer.clone()),
            ("initial-advertise-peer-urls", peer.clone()),
            ("quota-backend-bytes", (8_u64 << 30).to_string()),
        ];
        let arguments = flags.map(|(flag, value)| format!("--{flag}={value}")).to_vec();
        Member { arguments, log: dir.join(format!("m{n}.log")), client, secure, peer, child: None }
    };
    numbers.zip(ports.as_chunks().0).map(member).collect()
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for tool in &mut self.tools {
            let _ = tool.kill();
            let _ = tool.wait();
        }
        self.kill_all();
        if std::env::var_os("VERSUS_KEEP").is_none() {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

/// User and system CPU time of a process, from its `stat` file.
pub fn cpu(path: &str) -> Duration {
    /// Unit of the times in `stat` on x86-64 and ARM.
    const TICK: Duration = Duration::from_millis(10);
    let text = std::fs::read_to_string(path).unwrap_or_default();
    // The fields follow the process name, which ends at the last closing parenthesis.
    let fields: Vec<&str> = text.rsplit(')').next().unwrap_or("").split_whitespace().collect();
    let ticks = |at: usize| fields.get(at).and_then(|field| field.parse::<u32>().ok()).unwrap_or(0);
    TICK * (ticks(11) + ticks(12))
}

/// CPU time of the first thread named `member`. The threads that it starts inherit the name.
fn main_thread_cpu(process: &str) -> Option<Duration> {
    let mut threads =
        std::fs::read_dir(format!("{process}/task")).ok()?.flatten().map(|thread| thread.path());
    let main = threads.find(|path| std::fs::read(path.join("comm")).is_ok_and(|name| name == b"member\n"))?;
    Some(cpu(main.join("stat").to_str()?))
}

fn memory_kib(process: &str, field: &str) -> u64 {
    let text = std::fs::read_to_string(format!("{process}/status")).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
    line.split_whitespace().next().and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0)
}
