//! The rightful client, which also sends the operator's requests.

use std::collections::BTreeMap;
use std::time::Duration;

use etched::api::client::GrpcChannel;
use etched::runtime::timeout;
use etched::transport::tls::{SecureNet, TlsSettings};
use etched_proto::etcdserverpb as pb;
use http::Version;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::maintenance_client::MaintenanceClient;
use pb::request_op::Request;
use pb::response_op::Response;
use sim_workloads::clients::transport::WINDOW_BYTES;
use sim_workloads::clients::transport::plain::{HttpClient, Reply, get};
use sim_workloads::cluster::certificates::{self, Side};
use sim_workloads::cluster::{CLIENT_PORT, METRICS_PORT};
use sim_world::{NodeId, SimRuntime, World};
use tonic::body::Body;

use super::deployment::Credential;
use super::history::Store;
use super::machine::Machine;
use super::secrets;

const KEY_PREFIX: &str = "w/";
const KEYS_END: &str = "w0";
const WRITE_TIMEOUT: Duration = Duration::from_millis(600);
const TIMEOUT: Duration = Duration::from_secs(3);

/// The network of the machine `node` with one of its certificates. It accepts any server, as `--auto-tls` needs.
pub fn net(world: &World, node: NodeId, side: Side, credential: Credential) -> SecureNet<SimRuntime> {
    let folder = credential.folder(side).filter(|folder| world.has_file(&format!("{folder}/cert.pem")));
    let certificate = folder.and_then(|folder| certificates::settings(&folder, &folder).certificate);
    let settings = TlsSettings { certificate, accepts_any_server: true, ..TlsSettings::default() };
    SecureNet::new(world.net_of(node), settings).expect("the run's own certificates")
}

/// A request for all writes.
pub fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest { key: KEY_PREFIX.into(), range_end: KEYS_END.into(), ..Default::default() }
}

/// The URL at which a member serves clients, if its settings are right.
pub fn client_url(machine: &Machine) -> String {
    let is_secure = machine.settings.given("listen-client-urls").is_some_and(|url| url.starts_with("https:"));
    format!("{}://{}", if is_secure { "https" } else { "http" }, machine.node().address(CLIENT_PORT))
}

/// Sends one HTTP request on a connection of its own. `None` without a response.
pub async fn fetch(net: &SecureNet<SimRuntime>, url: &str, request: http::Request<Body>) -> Option<Reply> {
    let call = async {
        let client = HttpClient::connect(net, url, Version::HTTP_11, WINDOW_BYTES).await.ok()?;
        client.fetch(request).await.ok()
    };
    timeout::<SimRuntime, _>(WRITE_TIMEOUT, call).await.flatten()
}

/// Each call returns `None` after an error or a timeout.
pub struct Client {
    net: SecureNet<SimRuntime>,
    /// The connections that have worked, by machine and process.
    channels: BTreeMap<(NodeId, Option<u32>), GrpcChannel>,
}

impl Client {
    pub fn new(world: &World, node: NodeId) -> Client {
        Client { net: net(world, node, Side::Client, Credential::Valid), channels: BTreeMap::new() }
    }

    async fn call<T, F: Future<Output = Option<T>>>(
        &mut self,
        machine: &Machine,
        limit: Duration,
        call: impl FnOnce(GrpcChannel) -> F,
    ) -> Option<T> {
        let process = (machine.node(), machine.host.world.incarnation(machine.node()));
        let (known, url) = (self.channels.remove(&process), client_url(machine));
        let attempt = async {
            let channel = match known {
                Some(channel) => channel,
                None => sim_member::client::connect(&self.net, &url).await.ok()?,
            };
            Some((call(channel.clone()).await?, channel))
        };
        let (result, channel) = timeout::<SimRuntime, _>(limit, attempt).await??;
        self.channels.insert(process, channel);
        Some(result)
    }

    /// Adds the key of the write `number`, and reads all keys in the same transaction.
    pub async fn write(&mut self, machine: &Machine, number: u64) -> Option<Store> {
        let (key, value) = (format!("{KEY_PREFIX}{number}").into(), secrets::of(number).into());
        let requests = [
            Request::RequestPut(pb::PutRequest { key, value, ..Default::default() }),
            Request::RequestRange(pb::RangeRequest { keys_only: true, ..all_keys() }),
        ];
        let success = requests.map(|request| pb::RequestOp { request: Some(request) }).to_vec();
        let txn = pb::TxnRequest { success, ..Default::default() };
        let call = |channel| async move { KvClient::new(channel).txn(txn).await.ok() };
        let mut response = self.call(machine, WRITE_TIMEOUT, call).await?.into_inner();
        let Response::ResponseRange(range) = response.responses.pop()?.response? else { return None };
        let write = |key: &[u8]| str::from_utf8(key).ok()?.strip_prefix(KEY_PREFIX)?.parse().ok();
        range.kvs.iter().map(|kv| Some((write(&kv.key)?, kv.mod_revision))).collect()
    }

    pub async fn members(&mut self, machine: &Machine) -> Option<pb::MemberListResponse> {
        let request = pb::MemberListRequest { linearizable: true };
        let call = |channel| async move { ClusterClient::new(channel).member_list(request).await.ok() };
        Some(self.call(machine, TIMEOUT, call).await?.into_inner())
    }

    pub async fn add(&mut self, machine: &Machine, peer_url: String) -> Option<()> {
        let request = pb::MemberAddRequest { peer_ur_ls: vec![peer_url], is_learner: false };
        let call = |channel| async move { ClusterClient::new(channel).member_add(request).await.ok() };
        self.call(machine, TIMEOUT, call).await.map(drop)
    }

    pub async fn remove(&mut self, machine: &Machine, id: u64) -> Option<()> {
        let request = pb::MemberRemoveRequest { id };
        let call = |channel| async move { ClusterClient::new(channel).member_remove(request).await.ok() };
        self.call(machine, TIMEOUT, call).await.map(drop)
    }

    /// Fails unless `machine` is the leader.
    pub async fn move_leader(&mut self, machine: &Machine, target_id: u64) -> Option<()> {
        let request = pb::MoveLeaderRequest { target_id };
        let call = |channel| async move { MaintenanceClient::new(channel).move_leader(request).await.ok() };
        self.call(machine, TIMEOUT, call).await.map(drop)
    }

    pub async fn snapshot(&mut self, machine: &Machine) -> Option<Vec<u8>> {
        let call = |channel| async move {
            let response = MaintenanceClient::new(channel).snapshot(pb::SnapshotRequest {}).await.ok()?;
            let (mut stream, mut file) = (response.into_inner(), Vec::new());
            while let Some(message) = stream.message().await.ok()? {
                file.extend_from_slice(&message.blob);
            }
            Some(file)
        };
        self.call(machine, TIMEOUT, call).await
    }

    /// The value of a metric without labels.
    pub async fn metric(&self, node: NodeId, name: &str) -> Option<f64> {
        let page = fetch(&self.net, &node.address(METRICS_PORT), get("/metrics")).await?;
        page.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
    }
}
