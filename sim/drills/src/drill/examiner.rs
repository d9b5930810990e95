//! The tools that all exercises share.
//!
//! Requests that change the store go through the session, so that the model follows. All others are raw HTTP.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::time::Duration;

use bytes::Bytes;
use etched::runtime::{Runtime, Task, timeout};
use etched::state::View;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::stream::{self, StreamExt};
use http::Version;
use pb::request_op::Request as Op;
use prost::Message;
use sim_check::monitoring::Page;
use sim_check::{Checked, Outcome, Violation};
use sim_workloads::clients::monitor::{Monitor, Probe, read_page};
use sim_workloads::clients::session::{CallOptions, Session};
use sim_workloads::clients::transport::plain::{self, HttpClient, Reply};
use sim_workloads::clients::transport::{WINDOW_BYTES, framed};
use sim_workloads::cluster::{CLIENT_PORT, Cluster, ClusterShape, certificates};
use sim_workloads::counters::Counter;
use sim_workloads::run_context::RunContext;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};
use tonic::Code;
use tonic::body::Body;

pub const RANGE: &str = "/etcdserverpb.KV/Range";
pub const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
pub const TXN: &str = "/etcdserverpb.KV/Txn";
pub const STATUS: &str = "/etcdserverpb.Maintenance/Status";
pub const ALARM: &str = "/etcdserverpb.Maintenance/Alarm";
pub const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub const HEALTH_WATCH: &str = "/grpc.health.v1.Health/Watch";
/// The streams that stay open.
pub const STREAMS: [&str; 4] = [WATCH, KEEP_ALIVE, "/v3electionpb.Election/Observe", HEALTH_WATCH];
pub const TOO_MANY: &str = "etcdserver: too many requests";
pub const TIMED_OUT: &str = "etcdserver: request timed out";
/// The most that the network adds to a measured time.
pub const SLACK_MS: u64 = 20;
/// Longest wait for anything.
const PATIENCE: Duration = Duration::from_secs(10);

pub type Examined<T> = Result<T, Violation>;
pub type Headers<'a> = &'a [(&'a str, &'a str)];
/// A request in the background. It ends with its response and its duration in ms.
pub type Running = Task<io::Result<(Reply, u64)>>;

/// The only client of a cluster.
pub struct Examiner {
    pub run: RunContext,
    pub cluster: Cluster,
    pub shape: ClusterShape,
    /// The client's machine.
    pub node: NodeId,
    pub session: Session,
    pub monitor: Monitor,
    pub random: RandomStream,
    /// That of the current exercise.
    invariant: &'static str,
}

impl Examiner {
    pub fn new(run: &RunContext, cluster: &Cluster, shape: ClusterShape, node: NodeId, number: u64) -> Self {
        let (session, monitor) = (Session::new(run, node, number), Monitor::new(run, cluster, node));
        let (random, invariant) = (run.world.stream("drill", 0), "cluster:liveness");
        Examiner {
            run: run.clone(),
            cluster: cluster.clone(),
            shape,
            node,
            session,
            monitor,
            random,
            invariant,
        }
    }

    /// Closes all connections, chooses a member and a protocol, and waits until all members serve.
    pub async fn begin(&mut self, invariant: &'static str) -> Checked {
        self.invariant = invariant;
        self.session.use_member(self.random.below(self.run.members.len() as u64) as usize);
        let version = self.draw_version();
        let version = (self.has_gateway() && self.random.coin()).then_some(version);
        *self.run.gateway_clients() = version.map(|version| (self.node, version)).into_iter().collect();
        self.settle().await
    }

    /// Waits until all members serve, and have had the same leader and state for a moment.
    pub async fn settle(&self) -> Checked {
        let state = |node: &NodeId| {
            let (open, process) = (self.cluster.node(*node)?, self.run.moment(*node).process);
            let serves = process.is_serving && self.run.world.look(*node, || open.has_leader());
            serves.then_some((process.term, process.applied))
        };
        let settled = async {
            loop {
                let first = state(&self.member());
                pause(50).await;
                if first.is_some() && self.run.members.iter().all(|node| state(node) == first) {
                    return io::Result::Ok(());
                }
            }
        };
        self.wait("a common leader", settled).await
    }

    /// The member that is examined.
    pub fn member(&self) -> NodeId {
        self.session.member()
    }

    pub fn use_member(&mut self, node: NodeId) {
        self.session.use_member(self.run.members.iter().position(|member| *member == node).unwrap_or(0));
    }

    /// Examines a follower from now on. Returns the leader.
    pub fn use_follower(&mut self) -> Examined<NodeId> {
        let leader = self.cluster.leader().ok_or_else(|| self.failure("there is no leader".to_owned()))?;
        if self.member() == leader {
            self.session.next_member();
        }
        Ok(leader)
    }

    /// The state of the examined member.
    pub fn view(&self) -> Examined<View> {
        let open = self.cluster.node(self.member());
        open.map(|open| open.inspect()).ok_or_else(|| self.failure("the member is down".to_owned()))
    }

    pub fn id_of(&self, node: NodeId) -> u64 {
        self.run.moment(node).process.id
    }

    /// Tells the checks that a fault of a machine begins or ends.
    pub fn set_healthy(&self, node: NodeId, is_healthy: bool) {
        self.run.checks().on_node_health(self.run.world.now_ns(), node.0, is_healthy);
    }

    pub fn flag(&self, name: &str) -> Option<String> {
        self.cluster.flag(self.member(), name)
    }

    /// A flag that is a number, or a time in ms.
    pub fn number(&self, name: &str, default: u64) -> u64 {
        self.flag(name).and_then(|value| value.trim_end_matches("ms").parse().ok()).unwrap_or(default)
    }

    pub fn has_gateway(&self) -> bool {
        self.flag("enable-grpc-gateway").is_none_or(|value| value == "true")
    }

    pub fn draw_version(&mut self) -> Version {
        if self.random.coin() { Version::HTTP_11 } else { Version::HTTP_2 }
    }

    pub fn failure(&self, message: String) -> Violation {
        Violation::new(self.invariant, format!("{}: {message}", self.member()))
    }

    pub fn expect<T: PartialEq + Debug>(&self, what: &str, found: T, expected: T) -> Checked {
        self.judge(what, found == expected, &found, &expected)
    }

    pub fn expect_in<T: PartialOrd + Debug>(
        &self,
        what: &str,
        found: T,
        range: impl RangeBounds<T> + Debug,
    ) -> Checked {
        self.judge(what, range.contains(&found), &found, &range)
    }

    /// Expects a measured time of `expected_ms`.
    pub fn expect_time(&self, what: &str, found_ms: u64, expected_ms: u64) -> Checked {
        self.expect_in(what, found_ms, expected_ms.saturating_sub(SLACK_MS)..=expected_ms + SLACK_MS)
    }

    /// Expects a gRPC status whose message contains `text`.
    pub fn expect_status(&self, what: &str, reply: &Reply, code: Code, text: &str) -> Checked {
        let status = reply.grpc_status();
        let found = (status.code(), status.message());
        self.judge(what, found.0 == code && found.1.contains(text), &found, &(code, text))
    }

    fn judge(&self, what: &str, is_right: bool, found: &dyn Debug, expected: &dyn Debug) -> Checked {
        self.run.count(Counter::DrillAnswers, 1);
        if is_right { Ok(()) } else { Err(self.failure(format!("{what}: {found:?}, expected {expected:?}"))) }
    }

    /// Waits for something that must succeed.
    pub async fn wait<T, E: Debug>(
        &self,
        what: &str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Examined<T> {
        let patience = PATIENCE.max(Duration::from_millis(5 * self.number("election-timeout", 0)));
        let result = timeout::<SimRuntime, _>(patience, work).await;
        let result = result.ok_or_else(|| self.failure(format!("waited {patience:?} for {what}")))?;
        result.map_err(|error| self.failure(format!("{error:?} instead of {what}")))
    }

    pub async fn finish(&self, what: &str, running: Running) -> Examined<(Reply, u64)> {
        self.wait(what, async { running.await.map_err(plain::broken)? }).await
    }

    pub async fn connect_to(&self, port: u16, version: Version, window_bytes: u32) -> Examined<HttpClient> {
        let (net, address) =
            (certificates::client_net(&self.run.world, self.node), self.member().address(port));
        self.wait("a connection", HttpClient::connect(&net, &address, version, window_bytes)).await
    }

    /// A new HTTP/2 connection to the client port.
    pub async fn connect(&self) -> Examined<HttpClient> {
        self.connect_to(CLIENT_PORT, Version::HTTP_2, WINDOW_BYTES).await
    }

    /// Sends a request on a new connection.
    pub async fn fetch(&self, version: Version, request: http::Request<Body>) -> Examined<Reply> {
        let what = format!("the response to {}", request.uri());
        let http = self.connect_to(CLIENT_PORT, version, WINDOW_BYTES).await?;
        self.wait(&what, http.fetch(request)).await
    }

    pub async fn grpc(&self, path: &str, metadata: Headers<'_>, body: Body) -> Examined<Reply> {
        self.fetch(Version::HTTP_2, plain::grpc(path, metadata, body)).await
    }

    /// A call that must succeed.
    pub async fn unary<M: Message + Default>(&self, path: &str, body: Body) -> Examined<M> {
        let reply = self.grpc(path, &[], body).await?;
        self.expect_status(path, &reply, Code::Ok, "")?;
        M::decode(reply.body.get(5..).unwrap_or_default())
            .map_err(|error| self.failure(format!("{path}: {error}")))
    }

    /// Sends a request through the session. It must end with `error`, or succeed if that is empty.
    pub async fn call(&mut self, what: &str, request: Request, error: &str) -> Checked {
        self.call_with(what, request, CallOptions::default(), error).await
    }

    pub async fn call_with(
        &mut self,
        what: &str,
        request: Request,
        options: CallOptions,
        error: &str,
    ) -> Checked {
        let found = match self.session.call_with(request, options).await {
            Some(Outcome::Response(_)) => String::new(),
            Some(Outcome::Failure(failure)) => failure.text,
            _ => "(no response)".to_owned(),
        };
        self.expect(&format!("the error of {what}"), found.as_str(), error)
    }

    /// A probe that the monitor judges, and that must be answered at once.
    pub async fn probe(&mut self, probe: Probe) -> Examined<Reply> {
        let reply = self.monitor.probe(self.session.member(), &probe);
        let reply = timeout::<SimRuntime, _>(Duration::from_secs(1), reply).await.transpose()?;
        reply.flatten().ok_or_else(|| self.failure(format!("no answer to {probe:?}")))
    }

    pub async fn scrape(&mut self) -> Examined<Page> {
        read_page(&self.probe(Probe::Metrics).await?)
    }

    /// Expects the sum of the series with this prefix in `range`.
    pub async fn expect_metric(&mut self, prefix: &str, range: impl RangeBounds<f64> + Debug) -> Checked {
        let sum = self.scrape().await?.sum(prefix);
        self.expect_in(prefix, sum, range)
    }

    /// Expects the series with each prefix to have grown by a number since `before`. Returns the new page.
    pub async fn expect_growth(&mut self, before: &Page, growth: &[(&str, usize)]) -> Examined<Page> {
        let after = self.scrape().await?;
        for (prefix, by) in growth {
            self.expect(
                &format!("the growth of {prefix}"),
                after.sum(prefix) - before.sum(prefix),
                *by as f64,
            )?;
        }
        Ok(after)
    }
}

pub async fn pause(ms: u64) {
    SimRuntime::sleep(Duration::from_millis(ms)).await;
}

pub fn now_ms() -> u64 {
    SimRuntime::now().0 / 1_000_000
}

/// Sends a request in the background.
pub fn start(http: &HttpClient, request: http::Request<Body>) -> Running {
    let (began_ms, reply) = (now_ms(), http.fetch(request));
    SimRuntime::spawn("drill request", async move { Ok((reply.await?, now_ms() - began_ms)) })
}

/// The body of a call with one message.
pub fn message(message: &impl Message) -> Body {
    plain::whole(framed(message))
}

/// A body that begins with `bytes` and never ends.
pub fn endless(bytes: impl Into<Bytes>) -> Body {
    plain::streamed(
        stream::iter(Some(bytes.into()).filter(|bytes| !bytes.is_empty())).chain(stream::pending()),
    )
}

/// A body that arrives in pieces of `length` bytes.
pub fn in_pieces(bytes: &[u8], length: usize) -> Body {
    let pieces: Vec<Bytes> = bytes.chunks(length).map(Bytes::copy_from_slice).collect();
    plain::streamed(stream::iter(pieces).then(|piece| async {
        pause(1).await;
        piece
    }))
}

/// Opens one of [`STREAMS`].
pub fn open_stream(path: &str, metadata: Headers<'_>) -> http::Request<Body> {
    plain::grpc(path, metadata, if [WATCH, KEEP_ALIVE].contains(&path) { endless("") } else { message(&()) })
}

pub fn put(key: &str, value_bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: vec![b'v'; value_bytes].into(), ..Default::default() }
}

pub fn range(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

/// A delete of the key `missing` goes through the log and changes nothing.
pub fn delete(key: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: key.to_owned().into(), ..Default::default() }
}

pub fn txn(success: Vec<Op>, failure: Vec<Op>) -> pb::TxnRequest {
    let branch = |ops: Vec<Op>| ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect();
    pb::TxnRequest { compare: Vec::new(), success: branch(success), failure: branch(failure) }
}

pub fn grant(id: i64, ttl: i64) -> Request {
    Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl })
}

pub fn revoke(id: i64) -> Request {
    Request::LeaseRevoke(pb::LeaseRevokeRequest { id })
}
