//! The requests that Kubernetes' API servers send, with one server for each member.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::time::Duration;

use bytes::Bytes;
use etched::internals::GrpcChannel;
use etched::os::OsRuntime;
use etched::runtime::{Runtime, Task, timeout};
use etched_proto::etcdserverpb as pb;
use futures_util::{StreamExt, stream};
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use tonic::Status;

use super::calls::{self, List, connect, get};
use super::objects::{Resource, Values};
use super::offer::Requests;
use crate::generator::{NODES, pod};
use crate::servers::Cluster;

/// Kubernetes compacts every five minutes, and keeps events for an hour. Here a short run must see both.
pub const COMPACTION_INTERVAL: Duration = Duration::from_secs(10);
const EVENT_TTL_SECONDS: i64 = 20;
/// Objects in one transaction of the initial load.
const LOAD_OBJECTS: u64 = 50;

/// The connections, and what the servers remember.
pub struct ApiServers {
    /// By member, then by resource.
    channels: Vec<[GrpcChannel; Resource::ALL.len()]>,
    values: Values,
    /// The modification revisions of the pods and of the nodes' leases.
    versions: [Vec<AtomicI64>; 2],
    newest_revision: AtomicI64,
    /// The lease of new events.
    lease: AtomicI64,
    list: List,
    /// Acknowledged puts since the watches began, and the put events that all watches have received.
    puts: AtomicU64,
    events: AtomicU64,
}

impl ApiServers {
    /// Connects over TLS, and creates `pods` pods and the leases of the nodes.
    pub async fn start(cluster: &Cluster, pods: u64, values: Values) -> Arc<ApiServers> {
        let servers = ApiServers {
            channels: connect(cluster).await,
            values,
            versions: [pods, NODES].map(|count| (0..count).map(|_| AtomicI64::new(0)).collect()),
            newest_revision: AtomicI64::new(0),
            lease: AtomicI64::new(0),
            list: List::default(),
            puts: AtomicU64::new(0),
            events: AtomicU64::new(0),
        };
        let leader = cluster.leader().await as u64;
        for (resource, count) in [(Resource::Pod, pods), (Resource::NodeLease, NODES)] {
            let parts = (0..count).step_by(LOAD_OBJECTS as usize).map(|at| at..count.min(at + LOAD_OBJECTS));
            stream::iter(parts).for_each_concurrent(8, |part| servers.create(leader, resource, part)).await;
        }
        servers.grant_lease().await.expect("a lease");
        Arc::new(servers)
    }

    /// Connects again after a restart. The background tasks must have ended.
    pub async fn reconnect(&mut self, cluster: &Cluster) {
        (self.channels, self.puts, self.events) = (connect(cluster).await, 0.into(), 0.into());
        self.grant_lease().await.expect("a lease");
    }

    async fn create(&self, member: u64, resource: Resource, numbers: std::ops::Range<u64>) {
        let success = numbers.clone().map(|number| self.put(resource, number, 0).1).collect();
        let response = self.kv(member, resource).txn(pb::TxnRequest { success, ..Default::default() }).await;
        let revision = response.expect("objects are created").into_inner().header.expect("a header").revision;
        numbers.for_each(|number| self.versions[resource as usize][number as usize].store(revision, Relaxed));
        self.newest_revision.fetch_max(revision, Relaxed);
    }

    /// Starts watches and compactions. They end with the returned tasks.
    pub fn run_background(self: &Arc<Self>) -> Vec<Task<()>> {
        let mut tasks = vec![OsRuntime::spawn("compactor", self.clone().compact())];
        let from = self.newest_revision.load(Relaxed) + 1;
        for member in 0..self.channels.len() {
            let watch = |resource| OsRuntime::spawn("watch", self.clone().watch(member, resource, from));
            tasks.extend(Resource::ALL.map(watch));
        }
        tasks
    }

    fn kv(&self, turn: u64, resource: Resource) -> KvClient<GrpcChannel> {
        let channel = self.channels[turn as usize % self.channels.len()][resource as usize].clone();
        KvClient::new(channel).max_decoding_message_size(usize::MAX)
    }

    /// Returns the key too.
    fn put(&self, resource: Resource, number: u64, turn: u64) -> (Bytes, pb::RequestOp) {
        let (key, value) = resource.object(number, turn, self.values);
        let lease = if resource == Resource::Event { self.lease.load(Relaxed) } else { 0 };
        let put = pb::PutRequest { key: key.clone(), value, lease, ..Default::default() };
        (key, pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) })
    }

    /// Writes an object if it has not changed, and reads it otherwise. Events are always new.
    async fn swap(&self, turn: u64, resource: Resource, number: u64) -> Result<(), Status> {
        let version = self.versions.get(resource as usize).map(|versions| &versions[number as usize]);
        let known = version.map_or(0, |version| version.load(Relaxed));
        let (key, put) = self.put(resource, number, turn + 1);
        let request = calls::swap(key, known, put, version.is_some());
        let mut response = self.kv(turn, resource).txn(request).await?.into_inner();
        let revision = match response.responses.pop().and_then(|op| op.response) {
            Some(pb::response_op::Response::ResponseRange(found)) => found.kvs[0].mod_revision,
            _ => response.header.expect("a header").revision,
        };
        version.inspect(|version| _ = version.fetch_max(revision, Relaxed));
        self.newest_revision.fetch_max(revision, Relaxed);
        self.puts.fetch_add(u64::from(response.succeeded), Relaxed);
        Ok(())
    }

    async fn grant_lease(&self) -> Result<(), Status> {
        let mut leases = LeaseClient::new(self.channels[0][Resource::Event as usize].clone());
        let granted = leases.lease_grant(pb::LeaseGrantRequest { ttl: EVENT_TTL_SECONDS, id: 0 }).await?;
        self.lease.store(granted.into_inner().id, Relaxed);
        Ok(())
    }

    /// Takes a new lease for events each second, and compacts to the revision of the interval before.
    async fn compact(self: Arc<Self>) {
        loop {
            let revision = self.newest_revision.load(Relaxed);
            for _ in 0..COMPACTION_INTERVAL.as_secs() {
                OsRuntime::sleep(Duration::from_secs(1)).await;
                // An overloaded member refuses requests, and fails the measurement anyway.
                let _ = self.grant_lease().await;
            }
            let _ =
                self.kv(0, Resource::Pod).compact(pb::CompactionRequest { revision, physical: false }).await;
        }
    }

    async fn watch(self: Arc<Self>, member: usize, resource: Resource, start_revision: i64) {
        let channel = self.channels[member][resource as usize].clone();
        let mut responses = calls::watch(channel, resource, start_revision).await;
        while let Ok(Some(response)) = responses.message().await {
            let puts =
                response.events.iter().filter(|event| event.kv.as_ref().is_some_and(|kv| kv.version > 0));
            self.events.fetch_add(puts.count() as u64, Relaxed);
        }
    }
}

impl Requests for ApiServers {
    /// Of 1,000 requests, 400 are heartbeats, 300 update a pod, 100 create an event, 199 read a
    /// pod and one reads a page of pods.
    async fn request(&self, number: u64) -> Result<(), Status> {
        // A prime step visits all objects before it returns to one.
        let pod = number * 1_000_003 % self.versions[Resource::Pod as usize].len() as u64;
        match number % 10 {
            _ if number % 1000 == 999 => self.list.read_page(self.kv(number, Resource::Pod)).await,
            kind @ 0..4 => self.swap(number, Resource::NodeLease, (number / 10 * 4 + kind) % NODES).await,
            4..7 => self.swap(number, Resource::Pod, pod).await,
            7 => self.swap(number, Resource::Event, number / 10).await,
            _ => self.kv(number, Resource::Pod).range(get(pod::key(pod).into())).await.map(drop),
        }
    }

    async fn await_events(&self) {
        let expected = self.puts.load(Relaxed) * self.channels.len() as u64;
        let received = async {
            while self.events.load(Relaxed) < expected {
                OsRuntime::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout::<OsRuntime, _>(Duration::from_secs(60), received).await.expect("no event is missed");
    }
}
