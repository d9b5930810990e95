//! A client that reads the health checks and metrics of all members, as a supervisor and Prometheus do.

use std::collections::BTreeMap;
use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etchedpb::{ActivityRequest, UsageResponse};
use etched_proto::health::HealthCheckResponse;
use etched_proto::health::health_check_response::ServingStatus;
use http::{Request, Version};
use prost::Message;
use sim_check::monitoring::{Condition, Moment, Page, Truth, health, insight, metrics};
use sim_check::{Checked, Violation, violation};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime, World};
use tonic::body::Body;

use super::transport::plain::{self, HttpClient, Reply};
use super::transport::{WINDOW_BYTES, framed};
use crate::cluster::{CLIENT_PORT, Cluster, METRICS_PORT, certificates};
use crate::counters::Counter;
use crate::run_context::RunContext;

const TIMEOUT: Duration = Duration::from_millis(400);

/// One question to a member.
#[derive(Clone, Debug)]
pub enum Probe {
    /// A health check, with its path and query.
    Http(String),
    Grpc {
        requires_leader: bool,
    },
    Status,
    Metrics,
    Usage,
    Activity {
        window_ms: u32,
    },
    /// A request to the gateway, with a certificate that names a user (etcd:A16).
    NamedGateway,
}

/// Probes members and judges their answers.
pub struct Monitor {
    run: RunContext,
    cluster: Cluster,
    node: NodeId,
    random: RandomStream,
    /// The last page of each member.
    pages: BTreeMap<NodeId, (Moment, Page)>,
    /// Whether an answer has contradicted the member's contact with the leader before and after it. The contact can
    /// lapse and return within one round trip, but hardly twice in a run.
    has_seen_lapse: bool,
}

/// If the run has certificates, gives the first member's port for metrics an `https` URL. No member may have started.
pub(super) fn secure_metrics_port(world: &World, cluster: &Cluster) {
    let member = cluster.members[0];
    cluster.set_flag(member, "listen-metrics-urls", &certificates::address(world, member, METRICS_PORT));
}

/// Probes random members until the run is over.
pub async fn run(context: RunContext, node: NodeId, cluster: Cluster, rotates_certificates: bool) {
    let mut monitor = Monitor::new(&context, &cluster, node);
    let is_named = cluster.flag(context.members[0], "client-cert-auth").is_some() && !rotates_certificates;
    if is_named {
        certificates::name_client(&context.world, &context.world.name(node), "monitor");
    }
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + monitor.random.below(400))).await;
        let Some(member) = monitor.random.pick(&context.members).copied() else { return };
        let probe = match monitor.random.below(12) {
            0 | 1 => Probe::Metrics,
            2 => Probe::Status,
            3 | 4 => Probe::Grpc { requires_leader: monitor.random.below(4) != 0 },
            5 if is_named => Probe::NamedGateway,
            10 => Probe::Usage,
            11 => Probe::Activity { window_ms: monitor.random.log_uniform(1, 600) as u32 },
            _ => monitor.draw_health_check(),
        };
        if let Some(Err(violation)) = timeout::<SimRuntime, _>(TIMEOUT, monitor.probe(member, &probe)).await {
            context.judge(Err(violation));
        }
    }
}

impl Monitor {
    /// A monitor on machine `node`.
    pub fn new(run: &RunContext, cluster: &Cluster, node: NodeId) -> Self {
        let random = RandomStream::new(run.world.seed(), "monitor", node.0, 0, 0);
        let (run, cluster) = (run.clone(), cluster.clone());
        Monitor { run, cluster, node, random, pages: BTreeMap::new(), has_seen_lapse: false }
    }

    /// A health check with random parameters.
    pub fn draw_health_check(&mut self) -> Probe {
        let path = match self.random.below(8) {
            0 => ["/livez", "/livez/serializable_read"][self.random.below(2) as usize].to_owned(),
            1 | 2 => format!("/readyz/{}", health::READY_CHECKS[self.random.below(5) as usize]),
            3 | 4 => "/readyz".to_owned(),
            _ => "/health".to_owned(),
        };
        let excluded = health::READY_CHECKS.iter().chain(&["NOSPACE", "CORRUPT"]);
        let mut query: Vec<String> = excluded.map(|name| format!("exclude={name}")).collect();
        query.extend(["verbose".to_owned(), format!("serializable={}", self.random.below(4) != 0)]);
        query.retain(|_| self.random.below(3) == 0);
        Probe::Http(if query.is_empty() { path } else { format!("{path}?{}", query.join("&")) })
    }

    /// Sends a probe on a new connection, without a timeout. `None` if the connection fails.
    pub async fn probe(&mut self, member: NodeId, probe: &Probe) -> Result<Option<Reply>, Violation> {
        let is_call = !matches!(probe, Probe::Http(_) | Probe::Metrics);
        let version = if is_call || self.random.below(4) == 0 { Version::HTTP_2 } else { Version::HTTP_11 };
        let is_serving = self.run.moment(member).process.is_serving;
        let address = if is_call || self.random.coin() {
            certificates::address(&self.run.world, member, CLIENT_PORT)
        } else {
            self.cluster.flag(member, "listen-metrics-urls").unwrap_or_default()
        };
        let net = certificates::client_net(&self.run.world, self.node);
        let Ok(http) = HttpClient::connect(&net, &address, version, WINDOW_BYTES).await else {
            return Ok(None);
        };
        let before = look(&self.run, &self.cluster, member);
        let Ok(reply) = http.fetch(probe.request()).await else { return Ok(None) };
        let truth = before
            .zip(look(&self.run, &self.cluster, member))
            .and_then(|(before, after)| Truth::between(before, after));
        // The metrics port learns of the open member a moment after the simulator.
        let is_starting = !is_serving && reply.text() == "the member is starting\n";
        if let Some(truth) = truth.filter(|_| !is_starting) {
            if let Err(violation) = self.judge(&truth, probe, &reply) {
                let may_lapse =
                    !std::mem::replace(&mut self.has_seen_lapse, true) && !truth.received.is_steady;
                if !may_lapse || self.judge(&Truth { has_leader: None, ..truth }, probe, &reply).is_err() {
                    return Err(violation);
                }
            }
            let is_page = matches!(probe, Probe::Metrics);
            self.run
                .count(if is_page { Counter::MetricsPagesJudged } else { Counter::HealthChecksJudged }, 1);
            self.run.count(Counter::ProblemsReported, u64::from(reply.status != 200));
        } else {
            sim_check::unjudged::note(
                "cluster:health",
                "left out a response during which the member changed",
            );
        }
        Ok(Some(reply))
    }

    fn judge(&mut self, truth: &Truth, probe: &Probe, reply: &Reply) -> Checked {
        let (message, status) = (reply.body.get(5..), reply.grpc_status());
        match probe {
            Probe::Http(target) => health::check_http(truth, target, reply.status, reply.text()),
            Probe::Grpc { requires_leader } => {
                let response = message.and_then(|message| HealthCheckResponse::decode(message).ok());
                let is_serving = response.map(|response| response.status() == ServingStatus::Serving);
                health::check_grpc(truth, *requires_leader, is_serving.ok_or(status.message()))
            }
            Probe::Status => match message.and_then(|message| pb::StatusResponse::decode(message).ok()) {
                Some(response) => health::check_status(truth, &response),
                // The monitor has no user.
                None if truth.condition.has_auth => Ok(()),
                None => {
                    violation!("cluster:health", "n{} refused Status: {}", truth.sent.node, status.message())
                }
            },
            Probe::Usage => {
                let Some(open) = self.cluster.node(NodeId(truth.sent.node)) else { return Ok(()) };
                let usage = message.and_then(|message| UsageResponse::decode(message).ok());
                insight::check_access(truth, usage.as_ref().map(|_| ()).ok_or(status.message()))?;
                usage.map_or(Ok(()), |usage| insight::check_usage(&open.inspect(), &usage))
            }
            Probe::Activity { .. } => {
                insight::check_access(truth, message.map(|_| ()).ok_or(status.message()))
            }
            Probe::NamedGateway => {
                let (node, has_auth) = (truth.sent.node, truth.condition.has_auth);
                if has_auth != (reply.status == 400 && reply.text().starts_with("CommonName")) {
                    violation!(
                        "cluster:gateway",
                        "n{node} answered a named client with {reply:?}; auth: {has_auth}"
                    );
                }
                Ok(())
            }
            Probe::Metrics => {
                let (member, page) = (NodeId(truth.sent.node), read_page(reply)?);
                let earlier = self.pages.get(&member).filter(|(then, _)| then.is_same_process(&truth.sent));
                if let Some(series) = earlier.and_then(|(_, earlier)| page.decreased(earlier)) {
                    violation!("cluster:metrics", "{series} of {member} has decreased");
                }
                metrics::check(truth, &page)?;
                self.pages.insert(member, (truth.sent, page));
                Ok(())
            }
        }
    }
}

/// The member now, if it is open.
pub(crate) fn look(run: &RunContext, cluster: &Cluster, member: NodeId) -> Option<(Moment, Condition)> {
    let open = cluster.node(member)?;
    let (view, config) = (open.inspect(), open.config());
    let members = view.members();
    let condition = run.world.look(member, || Condition {
        alarms: view.alarms().iter().map(|alarm| (alarm.kind.0, alarm.member)).collect(),
        members: members.iter().map(|member| member.id).collect(),
        is_learner: members.iter().any(|member| member.id == open.member_id() && member.is_learner),
        is_excluded: open.has_diverged(),
        is_stopping: open.is_stopping(),
        is_stalled: open.inspect_stall(),
        has_contact: open.has_leader(),
        revision: view.revision(),
        compact_revision: view.compact_revision(),
        auth_revision: view.auth().revision(),
        has_auth: view.auth().is_enabled(),
        size_bytes: view.size_bytes(),
        quota_bytes: config.quota_bytes,
        certificates: ["cert-file", "peer-cert-file"]
            .into_iter()
            .filter_map(|flag| Some((flag, expiry(&cluster.flag(member, flag)?)?)))
            .collect(),
    });
    Some((run.moment(member), condition))
}

impl Probe {
    fn request(&self) -> Request<Body> {
        let empty = plain::whole(framed(&()));
        match self {
            Probe::Http(target) => plain::get(target),
            Probe::NamedGateway => plain::request("POST", "/v3/maintenance/status", &[], Body::empty()),
            Probe::Metrics => plain::get("/metrics"),
            Probe::Usage => plain::grpc("/etchedpb.Insight/Usage", &[], empty),
            &Probe::Activity { window_ms } => {
                let request = plain::whole(framed(&ActivityRequest { window_ms, grouping: None }));
                plain::grpc("/etchedpb.Insight/Activity", &[], request)
            }
            Probe::Status => plain::grpc("/etcdserverpb.Maintenance/Status", &[], empty),
            Probe::Grpc { requires_leader } => plain::grpc(
                "/grpc.health.v1.Health/Check",
                &[("hasleader", &requires_leader.to_string())],
                empty,
            ),
        }
    }
}

/// The page in a response to `/metrics`.
pub fn read_page(reply: &Reply) -> Result<Page, Violation> {
    let (status, kind) = (reply.status, reply.header("content-type"));
    if status != 200 || !kind.starts_with("text/plain; version=0.0.4") {
        violation!("cluster:metrics", "/metrics has the status {status} and the content type {kind:?}");
    }
    Page::parse(reply.text())
        .map_err(|wrong| Violation::new("cluster:metrics", format!("/metrics has {wrong}")))
}

/// The Unix time at which the certificate in a file expires.
fn expiry(path: &str) -> Option<i64> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(&SimRuntime::read_file(path).ok()?).ok()?;
    Some(pem.parse_x509().ok()?.validity().not_after.timestamp())
}
