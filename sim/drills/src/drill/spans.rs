//! `--enable-distributed-tracing` (docs/operate/monitor.md).

use etched_proto::etcdserverpb as pb;
use futures_util::future::try_join_all;
use sim_check::{Checked, Violation};
use sim_member::spans;
use sim_workloads::clients::transport::plain::{self, whole};
use tonic::Code;

use super::examiner::*;

/// The metadata of a call that its client has sampled.
pub const SAMPLED: (&str, &str) = ("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
const PARENT: &str = "00f067aa0ba902b7";

fn is_tracing(it: &Examiner) -> bool {
    it.flag("enable-distributed-tracing").is_some()
}

fn collector(it: &Examiner) -> String {
    it.flag("distributed-tracing-address").unwrap_or_else(|| "localhost:4317".to_owned())
}

/// By OpenTelemetry's conventions for gRPC, a span fails only if the server is at fault.
pub async fn contents(it: &mut Examiner) -> Checked {
    let future = pb::RangeRequest { revision: i64::MAX, ..range("key") };
    let cases = [
        (RANGE, message(&range("key")), Code::Ok, false),
        (STATUS, message(&()), Code::Ok, false),
        (RANGE, message(&()), Code::InvalidArgument, false),
        (RANGE, message(&future), Code::OutOfRange, false),
        (RANGE, whole(vec![2; 5]), Code::Internal, true),
        (RANGE, whole(vec![1, 0, 0, 0, 0]), Code::Unimplemented, true),
        ("/v3lockpb.Lock/Unlock", message(&()), Code::Unknown, true),
        (WATCH, endless(""), Code::DeadlineExceeded, true),
    ];
    let service_name = it.flag("distributed-tracing-service-name").unwrap_or_else(|| "etcd".to_owned());
    let instance_id = it.flag("distributed-tracing-instance-id");
    for (number, (path, body, code, has_failed)) in (1..).zip(cases) {
        let trace_id = format!("{number:032x}");
        let parent = format!("00-{trace_id}-{PARENT}-01");
        let reply = it.grpc(path, &[("traceparent", &parent), ("grpc-timeout", "50m")], body).await?;
        it.expect_status(path, &reply, code, "")?;
        let span = spans::of_trace(&collector(it), &trace_id);
        it.expect(&format!("a call of {path} has a span"), span.is_some(), is_tracing(it))?;
        let Some(span) = span else { continue };
        let (service, method) = path[1..].split_once('/').unwrap_or_default();
        let (status, has_failed) = ((code as i32).to_string(), has_failed.to_string());
        let expected = [
            ("name", &path[1..]),
            ("kind", "Server"),
            ("parent", PARENT),
            ("failed", &has_failed),
            ("rpc.system", "grpc"),
            ("rpc.service", service),
            ("rpc.method", method),
            ("rpc.grpc.status_code", &status),
            ("service.name", &service_name),
        ];
        for (field, value) in expected {
            let found = span.get(field).map(String::as_str);
            it.expect(&format!("`{field}` in the span of {path} with {code:?}"), found, Some(value))?;
        }
        it.expect("the instance ID in a span", span.get("service.instance.id"), instance_id.as_ref())?;
    }
    Ok(())
}

/// The rate applies unless the client has decided.
pub async fn sampling(it: &mut Examiner) -> Checked {
    let rate = if is_tracing(it) { it.number("distributed-tracing-sampling-rate", 0) } else { 0 };
    let (http, unsampled) = (it.connect().await?, SAMPLED.1.replace("-01", "-00"));
    // More than six standard deviations.
    let (mean, slack) = (200 * rate / 1_000_000, if rate.is_multiple_of(1_000_000) { 0 } else { 45 });
    let cases = [(vec![], 200, mean - slack..=mean + slack), (vec![(SAMPLED.0, &*unsampled)], 10, 0..=0)];
    for (metadata, calls, expected) in cases {
        let before = spans::count(&collector(it));
        let call = |_| http.fetch(plain::grpc(RANGE, &metadata, message(&())));
        it.wait("responses", try_join_all((0..calls).map(call))).await?;
        let what = format!("the spans of {calls} calls with {metadata:?}");
        it.expect_in(&what, spans::count(&collector(it)) - before, expected)?;
    }
    Ok(())
}

/// Expects the span of the call with [`SAMPLED`] that was open when the member stopped.
pub fn expect_last_span(it: &Examiner) -> Checked {
    let has_span = spans::of_trace(&collector(it), &SAMPLED.1[3..35]).is_some();
    it.expect("the last call of a member has a span", has_span, is_tracing(it))
        .map_err(|failed| Violation::new("cluster:spans", failed.message))
}
