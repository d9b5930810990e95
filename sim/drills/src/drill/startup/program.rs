//! A machine on which the examiner runs the `etched` program.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use etched::api::client::{GrpcChannel, KeysClient};
use etched::cli::UtilHost;
use etched::runtime::Machine;
use etched::runtime::channel::mpsc;
use etched_proto::etcdserverpb as pb;
use futures_util::stream;
use http::Version;
use pb::cluster_client::ClusterClient;
use serde_json::Value;
use sim_check::Checked;
use sim_member::client;
use sim_member::embedded::read_config;
use sim_member::host::{SimHost, set_variable};
use sim_member::outputs::{OutputState, STDERR};
use sim_member::program::{open_log, run_member};
use sim_workloads::clients::transport::WINDOW_BYTES;
use sim_workloads::clients::transport::plain::HttpClient;
use sim_workloads::cluster::flags::Flags;
use sim_workloads::cluster::{CLIENT_PORT, PEER_PORT};
use sim_world::lock;

use super::super::examiner::{Examined, Examiner, now_ms, pause};

const SOCKET: &str = "@systemd";
pub const READY: &str = "READY=1\n";
pub const STOPPING: &str = "STOPPING=1\n";
/// Longer than the member waits for names to resolve.
const PATIENCE_MS: u64 = 32_000;

/// Dropping it kills the process.
pub struct Program {
    pub host: SimHost,
    pub flags: Flags,
    pub variables: Vec<(String, String)>,
    signals: Option<mpsc::Sender<&'static str>>,
    /// How the last process has ended.
    end: Arc<Mutex<Option<Result<(), String>>>>,
}

impl Program {
    /// A new machine with the flags of a cluster by itself.
    pub fn new(it: &Examiner, name: &str) -> Program {
        let host = it.cluster.host(it.run.world.add_node(&format!("program {name}")));
        let url = |port| format!("http://{}", host.node.address(port));
        let flags = [
            ("name", name.to_owned()),
            ("data-dir", format!("{}/data", host.node.mount_point())),
            ("listen-client-urls", url(CLIENT_PORT)),
            ("listen-peer-urls", url(PEER_PORT)),
            ("advertise-client-urls", url(CLIENT_PORT)),
            ("initial-advertise-peer-urls", url(PEER_PORT)),
            ("heartbeat-interval", "40".to_owned()),
            ("election-timeout", "200".to_owned()),
        ];
        set_variable(&host.world, "NOTIFY_SOCKET", SOCKET);
        Program {
            flags: flags.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            host,
            variables: Vec::new(),
            signals: None,
            end: Arc::default(),
        }
    }

    pub fn set(&mut self, flag: &str, value: &str) -> &mut Program {
        self.flags.insert(flag.to_owned(), value.to_owned());
        self
    }

    pub fn arguments(&self) -> Vec<String> {
        self.flags.iter().map(|(name, value)| format!("--{name}={value}")).collect()
    }

    pub fn peer_url(&self) -> String {
        format!("http://{}", self.host.node.address(PEER_PORT))
    }

    pub fn client_address(&self) -> String {
        self.host.node.address(CLIENT_PORT)
    }

    /// Its entry in `--initial-cluster`.
    pub fn entry(&self) -> String {
        format!("{}={}", self.flags["name"], self.peer_url())
    }

    /// Starts a process in the place of the last one.
    pub fn start(&mut self) -> &mut Program {
        let (host, arguments, variables) = (self.host.clone(), self.arguments(), self.variables.clone());
        let ((signals, mut received), end) = (mpsc::channel(2), Arc::default());
        self.kill();
        (self.signals, self.end) = (Some(signals), Arc::clone(&end));
        [STDERR, SOCKET].into_iter().for_each(|name| host.clear_printed(name));
        self.host.world.start(host.node, async move {
            let read = || {
                let mut config = read_config(host.clone(), arguments.clone(), variables.clone())?;
                host.adjust(&mut config.options);
                Ok(config)
            };
            let run = async {
                let config = read().map_err(|error: etched::embed::Error| error.to_string())?;
                host.world.set_log(host.node, open_log(&host, &config.options)?);
                run_member(&host, config, Box::pin(stream::poll_fn(|cx| received.poll_recv(cx))), &read).await
            };
            let result = run.await;
            *lock(&end) = Some(result);
            // The binary, too, waits for its outputs.
            while host.has_outputs(OutputState::Stalled) {
                pause(20).await;
            }
            pause(20).await;
        });
        self
    }

    pub fn kill(&self) {
        self.host.world.kill(self.host.node);
    }

    /// Sends SIGTERM.
    pub fn signal(&self) {
        // The process may have ended.
        let _ = self.signals.as_ref().map(|signals| signals.try_send("terminated"));
    }

    /// The states that the service manager has received from the last process.
    pub fn states(&self) -> String {
        self.host.printed(SOCKET)
    }

    /// The JSON lines on the standard error of the last process.
    pub fn log(&self) -> Vec<Value> {
        self.host.printed(STDERR).lines().map(|line| serde_json::from_str(line).unwrap_or_default()).collect()
    }

    /// The first of them whose message has `words`, or null.
    pub fn logged(&self, words: &str) -> Value {
        let has_words = |line: &Value| line["msg"].as_str().is_some_and(|message| message.contains(words));
        self.log().into_iter().find(has_words).unwrap_or_default()
    }

    /// The paths of all files on the machine.
    pub fn files(&self) -> Vec<String> {
        self.host.world.disk(self.host.node).files()
    }

    /// The number of replaced members whose logs are kept on the machine.
    pub fn kept_logs(&self) -> usize {
        let files = self.files();
        let folders =
            files.iter().filter_map(|path| Some(path.split_once("replaced-by-")?.1.split_once("/wal/")?.0));
        folders.collect::<BTreeSet<_>>().len()
    }

    pub fn end(&self) -> Option<Result<(), String>> {
        lock(&self.end).clone()
    }

    /// Waits until `holds`, the process ends or the time is up.
    pub async fn until(&self, holds: impl Fn() -> bool) {
        let deadline_ms = now_ms() + PATIENCE_MS;
        while !holds() && self.end().is_none() && now_ms() < deadline_ms {
            pause(10).await;
        }
    }

    pub async fn expect_ready(&self, it: &Examiner) -> Checked {
        self.until(|| !self.states().is_empty()).await;
        let what = format!("the states and the end of {}", self.flags["name"]);
        it.expect(&what, (self.states().as_str(), self.end()), (READY, None))
    }

    /// The process must end with exit code 0.
    pub async fn expect_success(&self, it: &Examiner) -> Checked {
        self.until(|| false).await;
        it.expect(&format!("the end of {}", self.flags["name"]), self.end(), Some(Ok(())))
    }

    pub async fn stop(&self, it: &Examiner) -> Checked {
        self.signal();
        self.expect_success(it).await
    }

    /// The process must end with an error that has `words`.
    pub async fn expect_error(&self, it: &Examiner, words: &str) -> Checked {
        self.until(|| false).await;
        expect_words(it, &format!("the end of {}", self.flags["name"]), &format!("{:?}", self.end()), words)
    }

    /// A start must fail with `words` before the member is ready, and leave the machine's files as they were.
    pub async fn expect_refusal(&mut self, it: &Examiner, words: &str) -> Checked {
        self.kill();
        let disk = self.host.world.disk(self.host.node);
        disk.edit(|tree| tree.sync());
        let before = disk.synced_files();
        self.start();
        self.until(|| self.states().contains(READY)).await;
        expect_words(
            it,
            &format!("the end with {:?}", self.arguments()),
            &format!("{:?}", self.end()),
            words,
        )?;
        disk.edit(|tree| tree.sync());
        let after = disk.synced_files();
        let changed = before.keys().chain(after.keys()).find(|path| before.get(*path) != after.get(*path));
        it.expect(&format!("the file that has changed before the refusal {words:?}"), changed, None)
    }

    pub async fn channel(&self, it: &Examiner) -> Examined<GrpcChannel> {
        let (net, address) = (client::plain(it.cluster.host(it.node).net()), self.client_address());
        it.wait("a connection", client::connect(&net, &address)).await
    }

    pub async fn http(&self, it: &Examiner, version: Version) -> Examined<HttpClient> {
        let (net, address) = (client::plain(it.cluster.host(it.node).net()), self.client_address());
        it.wait("a connection", HttpClient::connect(&net, &address, version, WINDOW_BYTES)).await
    }

    pub async fn keys(&self, it: &Examiner) -> Examined<KeysClient> {
        let (net, address) = (client::plain(it.cluster.host(it.node).net()), self.client_address());
        it.wait("a connection", client::connect_keys(&net, &address)).await
    }

    pub async fn members(&self, it: &Examiner) -> Examined<pb::MemberListResponse> {
        let mut client = ClusterClient::new(self.channel(it).await?);
        let listed = client.member_list(pb::MemberListRequest { linearizable: true });
        Ok(it.wait("the member list", listed).await?.into_inner())
    }

    /// The IDs of the member and of its cluster.
    pub async fn ids(&self, it: &Examiner) -> Examined<(u64, u64)> {
        let header = self.members(it).await?.header.unwrap_or_default();
        Ok((header.member_id, header.cluster_id))
    }

    /// Runs `etcdctl member add`. Returns the new ID.
    pub async fn add(&self, it: &Examiner, new: &Program, is_learner: bool) -> Examined<u64> {
        let mut client = ClusterClient::new(self.channel(it).await?);
        let added = client.member_add(pb::MemberAddRequest { peer_ur_ls: vec![new.peer_url()], is_learner });
        Ok(it.wait("a new member", added).await?.into_inner().member.unwrap_or_default().id)
    }

    pub async fn remove(&self, it: &Examiner, id: u64) -> Checked {
        let mut client = ClusterClient::new(self.channel(it).await?);
        it.wait("a removal", client.member_remove(pb::MemberRemoveRequest { id })).await.map(drop)
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Starts a cluster of `N` members, which accepts any change of its members.
pub async fn found<const N: usize>(it: &Examiner, names: [&str; N]) -> Examined<[Program; N]> {
    found_with(it, names, &[]).await
}

pub async fn found_with<const N: usize>(
    it: &Examiner,
    names: [&str; N],
    flags: &[(&str, &str)],
) -> Examined<[Program; N]> {
    let mut programs = names.map(|name| Program::new(it, name));
    let members = programs.each_ref().map(Program::entry).join(",");
    for program in &mut programs {
        flags.iter().for_each(|(flag, value)| _ = program.set(flag, value));
        program.set("initial-cluster", &members).set("strict-reconfig-check", "false").start();
    }
    for program in &programs {
        program.expect_ready(it).await?;
    }
    Ok(programs)
}

pub fn expect_words(it: &Examiner, what: &str, text: &str, words: &str) -> Checked {
    it.expect(what, if text.contains(words) { words } else { text }, words)
}
