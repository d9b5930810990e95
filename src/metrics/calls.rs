//! gRPC calls by method, with the names and labels of etcd.

use std::time::Duration;

use super::{Counter, Histogram, Page};

const UNARY: &str = "unary";
const SERVER_STREAM: &str = "server_stream";
const BIDI_STREAM: &str = "bidi_stream";

/// All methods and their types, frequent ones first because [`Calls::find`] walks the list.
#[rustfmt::skip]
const METHODS: &[(&str, &str)] = &[
    ("/etcdserverpb.KV/Put", UNARY),
    ("/etcdserverpb.KV/Range", UNARY),
    ("/etcdserverpb.KV/Txn", UNARY),
    ("/etcdserverpb.KV/DeleteRange", UNARY),
    ("/etcdserverpb.KV/Compact", UNARY),
    ("/etcdserverpb.KV/RangeStream", SERVER_STREAM),
    ("/etcdserverpb.Lease/LeaseGrant", UNARY),
    ("/etcdserverpb.Lease/LeaseKeepAlive", BIDI_STREAM),
    ("/etcdserverpb.Lease/LeaseRevoke", UNARY),
    ("/etcdserverpb.Lease/LeaseTimeToLive", UNARY),
    ("/etcdserverpb.Lease/LeaseLeases", UNARY),
    ("/etcdserverpb.Watch/Watch", BIDI_STREAM),
    ("/v3lockpb.Lock/Lock", UNARY),
    ("/v3lockpb.Lock/Unlock", UNARY),
    ("/v3electionpb.Election/Campaign", UNARY),
    ("/v3electionpb.Election/Leader", UNARY),
    ("/v3electionpb.Election/Observe", SERVER_STREAM),
    ("/v3electionpb.Election/Proclaim", UNARY),
    ("/v3electionpb.Election/Resign", UNARY),
    ("/grpc.health.v1.Health/Check", UNARY),
    ("/grpc.health.v1.Health/List", UNARY),
    ("/grpc.health.v1.Health/Watch", SERVER_STREAM),
    ("/etcdserverpb.Cluster/MemberAdd", UNARY),
    ("/etcdserverpb.Cluster/MemberList", UNARY),
    ("/etcdserverpb.Cluster/MemberPromote", UNARY),
    ("/etcdserverpb.Cluster/MemberRemove", UNARY),
    ("/etcdserverpb.Cluster/MemberUpdate", UNARY),
    ("/etcdserverpb.Maintenance/Alarm", UNARY),
    ("/etcdserverpb.Maintenance/Defragment", UNARY),
    ("/etcdserverpb.Maintenance/Downgrade", UNARY),
    ("/etcdserverpb.Maintenance/Hash", UNARY),
    ("/etcdserverpb.Maintenance/HashKV", UNARY),
    ("/etcdserverpb.Maintenance/MoveLeader", UNARY),
    ("/etcdserverpb.Maintenance/Snapshot", SERVER_STREAM),
    ("/etcdserverpb.Maintenance/Status", UNARY),
    ("/etcdserverpb.Auth/Authenticate", UNARY),
    ("/etcdserverpb.Auth/AuthDisable", UNARY),
    ("/etcdserverpb.Auth/AuthEnable", UNARY),
    ("/etcdserverpb.Auth/AuthStatus", UNARY),
    ("/etcdserverpb.Auth/RoleAdd", UNARY),
    ("/etcdserverpb.Auth/RoleDelete", UNARY),
    ("/etcdserverpb.Auth/RoleGet", UNARY),
    ("/etcdserverpb.Auth/RoleGrantPermission", UNARY),
    ("/etcdserverpb.Auth/RoleList", UNARY),
    ("/etcdserverpb.Auth/RoleRevokePermission", UNARY),
    ("/etcdserverpb.Auth/UserAdd", UNARY),
    ("/etcdserverpb.Auth/UserChangePassword", UNARY),
    ("/etcdserverpb.Auth/UserDelete", UNARY),
    ("/etcdserverpb.Auth/UserGet", UNARY),
    ("/etcdserverpb.Auth/UserGrantRole", UNARY),
    ("/etcdserverpb.Auth/UserList", UNARY),
    ("/etcdserverpb.Auth/UserRevokeRole", UNARY),
    ("/etchedpb.Insight/Activity", UNARY),
    ("/etchedpb.Insight/History", UNARY),
    ("/etchedpb.Insight/Usage", UNARY),
    ("/etchedpb.Tenants/List", UNARY),
    ("/etchedpb.Tenants/SetLimits", UNARY),
    ("/etchedpb.Tenants/SetQuota", UNARY),
];

/// Names of gRPC's status codes, by number.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// The code of a call that its client gave up.
const CANCELED: usize = 1;
const UNKNOWN: usize = 2;

/// Upper bounds of the histogram of handling times, Prometheus' defaults.
const HANDLING_SECONDS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// A method that the API has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Method(u8);

impl Method {
    /// The method with this path, if there is one.
    pub fn find(path: &str) -> Option<Method> {
        let number = METHODS.iter().position(|(known, _)| *known == path)?;
        u8::try_from(number).ok().map(Method)
    }

    pub(crate) fn path(self) -> &'static str {
        METHODS[usize::from(self.0)].0
    }

    /// Whether a call has more than one request or response.
    pub fn is_stream(self) -> bool {
        METHODS[usize::from(self.0)].1 != UNARY
    }
}

/// The calls of all clients of a member.
#[derive(Debug)]
pub struct Calls {
    /// By [`Method`].
    by_method: Box<[MethodCalls]>,
    /// Bytes of messages, without their prefixes.
    received_bytes: Counter,
    sent_bytes: Counter,
}

#[derive(Debug, Default)]
struct MethodCalls {
    started: Counter,
    /// By status code.
    ended: [Counter; CODES.len()],
    /// Messages of streams. A unary call has one of each.
    received: Counter,
    sent: Counter,
    /// Only with extensive metrics.
    seconds: Option<Histogram>,
}

impl Calls {
    /// `has_times` turns the histograms of the time that calls take on.
    pub fn new(has_times: bool) -> Self {
        let calls = |_| {
            let seconds = has_times.then(|| Histogram::new(&HANDLING_SECONDS));
            MethodCalls { seconds, ..MethodCalls::default() }
        };
        Calls {
            by_method: METHODS.iter().map(calls).collect(),
            received_bytes: Counter::default(),
            sent_bytes: Counter::default(),
        }
    }

    /// Whether the time of calls is measured.
    pub fn has_times(&self) -> bool {
        self.by_method[0].seconds.is_some()
    }

    fn of(&self, method: Method) -> &MethodCalls {
        &self.by_method[usize::from(method.0)]
    }

    /// Counts the start of a call.
    pub fn started(&self, method: Method) {
        self.of(method).started.increment();
    }

    /// Counts the end of a call with a status code, `None` if the client gave it up.
    pub fn ended(&self, method: Method, code: Option<usize>, took: Option<Duration>) {
        let calls = self.of(method);
        let code = code.map_or(CANCELED, |code| if code < CODES.len() { code } else { UNKNOWN });
        calls.ended[code].increment();
        if let (Some(seconds), Some(took)) = (&calls.seconds, took) {
            seconds.observe_time(took);
        }
    }

    /// Counts the request of a unary call with `bytes`.
    pub fn received_request(&self, bytes: usize) {
        self.received_bytes.add_size(bytes);
    }

    /// Counts a message of a client's stream.
    pub fn received_message(&self, method: Method, bytes: usize) {
        self.received_bytes.add_size(bytes);
        self.of(method).received.increment();
    }

    /// Counts messages to the client.
    pub fn sent(&self, method: Method, messages: usize, bytes: usize) {
        self.sent_bytes.add_size(bytes);
        if method.is_stream() {
            self.of(method).sent.add_size(messages);
        }
    }

    /// Adds all counters to the page.
    pub fn add_to(&self, page: &mut Page) {
        let bytes = "Bytes of messages from gRPC clients.";
        page.counter("etcd_network_client_grpc_received_bytes_total", bytes).value(self.received_bytes.get());
        let bytes = "Bytes of messages to gRPC clients.";
        page.counter("etcd_network_client_grpc_sent_bytes_total", bytes).value(self.sent_bytes.get());
        for ((path, kind), calls) in METHODS.iter().zip(&self.by_method) {
            let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
            calls.add_to(page, [("grpc_type", kind), ("grpc_service", service), ("grpc_method", method)]);
        }
    }
}

impl MethodCalls {
    fn add_to(&self, page: &mut Page, labels: [(&str, &str); 3]) {
        let (mut received, mut sent, mut all_ended) = (self.received.get(), self.sent.get(), 0);
        let family = page.counter("grpc_server_handled_total", "gRPC calls that have ended, by status.");
        for (code, ended) in CODES.iter().zip(&self.ended) {
            let [kind, service, method] = labels;
            family.labelled(&[kind, service, method, ("grpc_code", code)], ended.get());
            all_ended += ended.get();
        }
        // Read last, so that no call has ended without a start.
        let started = self.started.get();
        if labels[0].1 == UNARY {
            (received, sent) = (started, all_ended);
        }
        page.counter("grpc_server_started_total", "gRPC calls that have begun.").labelled(&labels, started);
        let help = "Messages from clients in gRPC calls.";
        page.counter("grpc_server_msg_received_total", help).labelled(&labels, received);
        let help = "Messages to clients in gRPC calls.";
        page.counter("grpc_server_msg_sent_total", help).labelled(&labels, sent);
        if let Some(seconds) = &self.seconds {
            let help = "Time that gRPC calls take.";
            page.histogram("grpc_server_handling_seconds", help).distribution(&labels, seconds);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(calls: &Calls) -> String {
        let mut page = Page::default();
        calls.add_to(&mut page);
        page.text()
    }

    #[test]
    fn a_call_is_counted_from_its_start_to_its_end() {
        let calls = Calls::new(true);
        let method = |path| Method::find(path).expect("a method");
        let (put, watch) = (method("/etcdserverpb.KV/Put"), method("/etcdserverpb.Watch/Watch"));
        calls.started(put);
        calls.received_request(10);
        calls.sent(put, 1, 20);
        calls.ended(put, Some(0), Some(Duration::from_millis(30)));
        calls.started(watch);
        calls.received_message(watch, 5);
        calls.sent(watch, 3, 6);
        calls.ended(watch, None, None);
        let text = text(&calls);
        let put = "{grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"}";
        let watch = "{grpc_method=\"Watch\",grpc_service=\"etcdserverpb.Watch\",grpc_type=\"bidi_stream\"}";
        for line in [
            "etcd_network_client_grpc_received_bytes_total 15".to_owned(),
            "etcd_network_client_grpc_sent_bytes_total 26".to_owned(),
            format!("grpc_server_started_total{put} 1"),
            format!("grpc_server_msg_received_total{put} 1"),
            format!("grpc_server_msg_sent_total{put} 1"),
            format!("grpc_server_handling_seconds_count{put} 1"),
            format!("grpc_server_msg_received_total{watch} 1"),
            format!("grpc_server_msg_sent_total{watch} 3"),
            format!("grpc_server_handled_total{{grpc_code=\"OK\",{} 1", &put[1..]),
            format!("grpc_server_handled_total{{grpc_code=\"Canceled\",{} 1", &watch[1..]),
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing");
        }
    }

    #[test]
    fn times_are_extensive_metrics() {
        assert!(!text(&Calls::new(false)).contains("grpc_server_handling_seconds"));
        assert_eq!(Method::find("/etcdserverpb.KV/Nothing"), None);
    }
}
