//! The state that all parts of one run share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::api::client::GrpcChannel;
use etched::os::OsRuntime;
use etched::runtime::{Instant, Runtime, lock, timeout};
use etched::transport::tls::SecureNet;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use sim_workloads::history_file::{Entry, HistoryWriter};

use super::links::Links;
use super::processes::Processes;
use super::security;

/// Longest wait for a connection and for small requests.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);

/// A connection to a member.
#[derive(Clone)]
pub struct Connection {
    pub channel: GrpcChannel,
    /// Present if authentication is enabled.
    pub token: Option<String>,
}

impl Connection {
    pub fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = self.token.as_ref().and_then(|token| token.parse().ok()) {
            request.metadata_mut().insert("token", token);
        }
        request
    }
}

/// One run. Cheap to clone.
#[derive(Clone)]
pub struct ChaosRun {
    pub processes: Processes,
    pub links: Links,
    net: SecureNet<OsRuntime>,
    has_users: Arc<AtomicBool>,
    history: Arc<HistoryWriter>,
    /// Whether clients and faults must stop.
    is_over: Arc<AtomicBool>,
    /// The last revision, once nothing is written any more.
    last_revision: Arc<Mutex<Option<i64>>>,
    /// The first failure that is no violation of the checks.
    failure: Arc<Mutex<Option<String>>>,
    /// The only member that may lose its data.
    lost: Arc<Mutex<Option<u32>>>,
}

impl ChaosRun {
    pub fn new(
        processes: Processes,
        links: Links,
        net: SecureNet<OsRuntime>,
        history: HistoryWriter,
    ) -> Self {
        ChaosRun {
            processes,
            links,
            net,
            has_users: Arc::default(),
            history: Arc::new(history),
            is_over: Arc::default(),
            last_revision: Arc::default(),
            failure: Arc::default(),
            lost: Arc::default(),
        }
    }

    pub fn record(&self, entry: Entry) {
        if let Err(error) = self.history.write(entry) {
            self.fail(format!("cannot write the history: {error}"));
        }
    }

    /// Ends the run with an error.
    pub fn fail(&self, error: String) {
        lock(&self.failure).get_or_insert(error);
    }

    /// The error that [`ChaosRun::fail`] has reported.
    pub fn check_failure(&self) -> Result<(), String> {
        lock(&self.failure).take().map_or(Ok(()), Err)
    }

    /// Ends clients and faults, and takes all faults back.
    pub fn heal(&self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.record(Entry::Healed);
        self.links.heal();
        self.processes.heal();
    }

    pub fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// The last revision, once nothing is written any more.
    pub fn last_revision(&self) -> Option<i64> {
        *lock(&self.last_revision)
    }

    /// Whether this member may lose its data. Only one may, so that a majority keeps it.
    pub fn may_lose(&self, member: u32) -> bool {
        self.processes.numbers().count() > 2 && *lock(&self.lost).get_or_insert(member) == member
    }

    pub async fn connect(&self, member: u32) -> Option<Connection> {
        let url = self.processes.client_url(member);
        let connect = async {
            let channel = GrpcChannel::connect::<OsRuntime>(&self.net, &url).await.ok()?;
            let has_users = self.has_users.load(Ordering::Relaxed);
            let token = if has_users { Some(security::log_in(channel.clone()).await?) } else { None };
            Some(Connection { channel, token })
        };
        timeout::<OsRuntime, _>(CALL_TIMEOUT, connect).await?
    }

    /// Enables authentication in a cluster that is ready.
    pub async fn enable_users(&self) -> Result<(), String> {
        let connection = self.connect(1).await.ok_or("n1 is gone")?;
        let enabled = security::enable_users(connection.channel).await;
        enabled.map_err(|status| format!("cannot enable authentication: {}", status.message()))?;
        self.has_users.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Kills a member, which stays down until it is released.
    pub fn kill(&self, member: u32) {
        self.processes.kill(member);
        self.record(Entry::Killed { member });
    }

    /// The member that considers itself the leader.
    pub async fn leader(&self) -> Option<u32> {
        for member in self.processes.numbers() {
            let Some(connection) = self.connect(member).await else { continue };
            let (request, mut client) =
                (connection.request(pb::StatusRequest {}), MaintenanceClient::new(connection.channel));
            let status = timeout::<OsRuntime, _>(CALL_TIMEOUT, client.status(request)).await;
            let Some(Ok(status)) = status else { continue };
            let status = status.into_inner();
            if status.header.is_some_and(|header| header.member_id == status.leader) {
                return Some(member);
            }
        }
        None
    }

    /// Restarts members that faults have ended, until `end` or until the clients are done.
    pub async fn keep_alive_until(
        &self,
        end: Instant,
        mut is_done: impl FnMut() -> bool,
    ) -> Result<(), String> {
        while OsRuntime::now() < end && !is_done() {
            self.keep_alive()?;
            OsRuntime::sleep(POLL).await;
        }
        Ok(())
    }

    fn keep_alive(&self) -> Result<(), String> {
        self.check_failure()?;
        for member in self.processes.numbers() {
            self.processes.has_ended(member)?;
        }
        self.processes.start_all()
    }

    /// Waits until every usable member serves a linearizable read.
    pub async fn ready(&self, limit: Duration) -> Result<(), String> {
        let deadline = OsRuntime::now() + limit;
        for member in self.processes.usable() {
            while self.revision(member).await.is_none() {
                self.keep_alive()?;
                if OsRuntime::now() > deadline {
                    return Err(format!("cluster:liveness: n{member} does not serve reads after {limit:?}"));
                }
                OsRuntime::sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// The revision of a linearizable read.
    async fn revision(&self, member: u32) -> Option<i64> {
        let connection = self.connect(member).await?;
        let request =
            connection.request(pb::RangeRequest { key: b"ready".to_vec().into(), ..Default::default() });
        let mut client = KvClient::new(connection.channel);
        let response = timeout::<OsRuntime, _>(CALL_TIMEOUT, client.range(request)).await?.ok()?;
        Some(response.into_inner().header?.revision)
    }

    /// Nothing is written any more: compares the members' data, and tells the watchers the last revision.
    pub async fn settle(&self) -> Result<(), String> {
        let members = self.processes.usable();
        for member in &members {
            let revision = self.revision(*member).await.ok_or(format!("n{member} does not serve reads"))?;
            let connection = self.connect(*member).await.ok_or(format!("n{member} is gone"))?;
            let request = connection.request(pb::HashKvRequest { revision });
            let response = MaintenanceClient::new(connection.channel).hash_kv(request).await;
            let response = response.map_err(|status| format!("n{member} returns no hash: {status}"))?;
            self.record(Entry::HashKv { member: *member, response: response.into_inner() });
            *lock(&self.last_revision) = Some(revision);
        }
        Ok(())
    }
}
