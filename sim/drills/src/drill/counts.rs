//! Metrics that count requests grow by exactly what the client has done.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::request_op::Request as Op;
use pb::watch_request::RequestUnion;
use sim_check::Checked;
use sim_check::monitoring::Page;
use sim_workloads::clients::monitor::Probe;
use sim_workloads::clients::transport::plain::{self, whole};
use sim_workloads::clients::transport::{framed, json, routes};
use sim_world::DiskFaults;
use sim_world::rng::Latency;
use tonic::Code;

use super::examiner::*;

/// Calls each method and each route of the gateway a few times. The deadline has passed, so nothing changes.
pub async fn methods(it: &mut Examiner) -> Checked {
    let (before, http, expired) = (it.scrape().await?, it.connect().await?, [("grpc-timeout", "0n")]);
    let mut growth = Vec::new();
    for path in etched_proto::METHODS {
        let method = json::method(path).expect("a method of the API");
        let reply = it.wait(path, http.fetch(plain::grpc(path, &expired, message(&())))).await?;
        it.expect_status(path, &reply, Code::DeadlineExceeded, "")?;
        let repeats = if it.has_gateway() { it.random.between(1, 3) as usize } else { 0 };
        let routes = vec![routes::of(path); repeats].concat();
        for route in &routes {
            let request = plain::request("POST", &format!("/v3/{route}"), &expired, whole("{}"));
            let status =
                json::read_error(&it.wait(route, http.fetch(request)).await?, method.is_server_streaming());
            it.expect(route, status.map(|status| status.code()), Ok(Code::DeadlineExceeded))?;
        }
        let kind = match (method.is_client_streaming(), method.is_server_streaming()) {
            (true, _) => "bidi_stream",
            (_, true) => "server_stream",
            _ => "unary",
        };
        let (name, service, calls) = (method.name(), method.parent_service().full_name(), 1 + routes.len());
        let labels = format!("grpc_method=\"{name}\",grpc_service=\"{service}\",grpc_type=\"{kind}\"}}");
        let timed = if it.flag("metrics").is_some() { calls } else { 0 };
        growth.extend([
            (format!("grpc_server_started_total{{{labels}"), calls),
            (format!("grpc_server_handled_total{{grpc_code=\"DeadlineExceeded\",{labels}"), calls),
            (format!("grpc_server_handled_total{{grpc_code=\"Canceled\",{labels}"), 0),
            (format!("grpc_server_handling_seconds_count{{{labels}"), timed),
        ]);
    }
    let growth: Vec<(&str, usize)> = growth.iter().map(|(series, by)| (series.as_str(), *by)).collect();
    it.expect_growth(&before, &growth).await.map(drop)
}

pub async fn store(it: &mut Examiner) -> Checked {
    let before = it.scrape().await?;
    let (write, read) = (|key| Op::RequestPut(put(key, 10)), || Op::RequestRange(range("c1")));
    let nested = Op::RequestTxn(txn(vec![write("c4"), Op::RequestDeleteRange(delete("c2"))], vec![]));
    let compare = vec![sim_check::created_at(b"c1", 0)];
    let leased = || Request::Put(pb::PutRequest { lease: 20, ..put("c1", 10) });
    let requests = [
        grant(20, 64),
        leased(),
        Request::Txn(txn(vec![write("c2")], vec![write("c5"), write("c6")])),
        Request::Txn(pb::TxnRequest { compare, ..txn(vec![], vec![write("c3"), read(), nested]) }),
        Request::Txn(txn(vec![read(), read()], vec![])),
        Request::Range(range("c1")),
        Request::DeleteRange(delete("c3")),
        revoke(20),
    ];
    for request in requests {
        it.call("a request", request, "").await?;
    }
    it.call("a put with an ended lease", leased(), "etcdserver: requested lease not found").await?;
    it.unary::<()>("/etcdserverpb.Maintenance/HashKV", message(&())).await?;
    let growth = [
        ("etcd_mvcc_put_total", 4),
        ("etcd_mvcc_delete_total", 3),
        // A compare is a range too.
        ("etcd_mvcc_range_total", 5),
        ("etcd_mvcc_txn_total", 2),
        ("etcd_mvcc_hash_rev_duration_seconds_count", 1),
        ("etcd_debugging_mvcc_total_put_size_in_bytes", 48),
        ("etcd_debugging_mvcc_keys_total", 1),
        ("etcd_debugging_lease_revoked_total", 1),
        ("etcd_debugging_lease_ttl_total_bucket{le=\"32\"}", 0),
        ("etcd_debugging_lease_ttl_total_bucket{le=\"64\"}", 1),
        ("etcd_debugging_lease_ttl_total_sum", 64),
        ("etcd_server_proposals_failed_total", 0),
        ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"Range\"}", 1),
        ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"ReadonlyTxn\"}", 1),
        ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"DeleteRange\"}", 1),
        ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"LeaseGrant\"}", 1),
        ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"LeaseRevoke\"}", 1),
        ("grpc_server_handled_total{grpc_code=\"OK\"", 9),
        ("grpc_server_handled_total{grpc_code=\"NotFound\",grpc_method=\"Put\"", 1),
        ("grpc_server_handled_total{grpc_code=\"Canceled\"", 0),
        ("grpc_server_msg_received_total", 10),
    ];
    it.expect_growth(&before, &growth).await.map(drop)
}

pub async fn streams(it: &mut Examiner) -> Checked {
    it.call("a put", Request::Put(put("watched", 20_000.min(it.shape.max_request_bytes / 2))), "").await?;
    let (before, http) = (it.scrape().await?, it.connect().await?);
    let create = pb::WatchCreateRequest { key: "watched".into(), start_revision: 1, ..Default::default() };
    let create = framed(&pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let watch = start(&http, plain::grpc(WATCH, &[("grpc-timeout", "500m")], endless(create.repeat(3))));
    let abandoned = start(&http, plain::grpc(WATCH, &[], whole("")));
    pause(250).await;
    let (streams, watchers) = ("etcd_debugging_mvcc_watch_stream_total", "etcd_debugging_mvcc_watcher_total");
    it.expect_growth(&before, &[(streams, 2), (watchers, 3), ("etcd_debugging_mvcc_slow_watcher_total", 0)])
        .await?;
    drop(abandoned);
    let (watched, _) = it.finish("the end of a watch", watch).await?;
    let read = it.grpc(RANGE, &[], message(&range("watched"))).await?;
    let growth = [
        ("etcd_debugging_mvcc_events_total", 3),
        ("grpc_server_msg_received_total{grpc_method=\"Watch\"", 3),
        ("grpc_server_msg_sent_total{grpc_method=\"Watch\"", 6),
        ("etcd_network_client_grpc_received_bytes_total", 3 * (create.len() - 5) + 9),
        (
            "etcd_network_client_grpc_sent_bytes_total",
            (watched.body.len() + read.body.len()).saturating_sub(7 * 5),
        ),
        ("etcd_server_client_requests_total{client_api_version=\"unknown\",type=\"stream\"}", 2),
        ("grpc_server_handled_total{grpc_code=\"Canceled\",grpc_method=\"Watch\"", 1),
        (streams, 0),
        (watchers, 0),
    ];
    it.expect_growth(&before, &growth).await.map(drop)
}

/// Health checks, versions of clients, and the process.
pub async fn probes(it: &mut Examiner) -> Checked {
    let before = it.scrape().await?;
    for target in
        ["/health", "/livez", "/readyz?exclude=non_learner", "/livez?verbose&exclude=serializable_read"]
    {
        it.probe(Probe::Http(target.to_owned())).await?;
    }
    let mut versions = vec!["x".repeat(33), "y".repeat(32), "a\"\\".to_owned(), "a\"\\".to_owned()];
    versions.extend((0..16).map(|minor| format!("3.{minor}")));
    for version in versions {
        it.grpc(STATUS, &[("client-api-version", &version)], message(&())).await?;
    }
    let growth = [
        ("etcd_server_health_success", 1),
        ("etcd_server_health_failures", 0),
        ("etcd_server_healthchecks_total", 7),
        (r#"etcd_server_healthchecks_total{name="serializable_read",status="success",type="livez"}"#, 1),
        (r#"etcd_server_client_requests_total{client_api_version="a\"\\",type="unary"}"#, 2),
        (r#"etcd_server_client_requests_total{client_api_version="y"#, 1),
        (r#"etcd_server_client_requests_total{client_api_version="3."#, 14),
        (r#"etcd_server_client_requests_total{client_api_version="other""#, 3),
    ];
    it.expect_growth(&before, &growth).await?;
    let values = [
        (r#"etcd_server_healthcheck{name="linearizable_read",type="readyz"}"#, 1),
        (r#"etcd_cluster_version{cluster_version="3.7"}"#, 1),
        ("etched_budget_limit_bytes", (3 * 256 + 128 + 1024) * 1024 * 1024),
        // The numbers of `SimRuntime::process_usage`.
        ("process_cpu_seconds_total", 1),
        ("process_start_time_seconds", 2),
        ("process_resident_memory_bytes", 3),
        ("process_virtual_memory_bytes", 4),
        ("process_open_fds", 5),
        ("process_max_fds", 6),
    ];
    it.expect_growth(&Page::default(), &values).await.map(drop)
}

/// A slow sync shows in the times of the log, of the commit and of the request.
pub async fn times(it: &mut Examiner) -> Checked {
    let (before, sync_ms) = (it.scrape().await?, it.random.between(40, 200));
    let sync = Latency::uniform_us(sync_ms * 1000, sync_ms * 1000);
    it.run.world.disk(it.member()).set_faults(DiskFaults { sync, ..DiskFaults::default() });
    let began_ms = now_ms();
    it.call("a put", Request::Put(put("timed", 5000)), "").await?;
    let took_ms = now_ms() - began_ms;
    it.run.world.disk(it.member()).end_faults();
    let after = it.scrape().await?;
    let growth = |prefix| after.sum(prefix) - before.sum(prefix);
    let mut sums = vec![
        "etched_request_stage_seconds_sum",
        "etched_request_stage_seconds_sum{stage=\"commit",
        "etcd_server_request_duration_seconds_sum{success=\"true\",type=\"Put\"}",
        "etcd_disk_wal_fsync_duration_seconds_sum",
    ];
    sums.extend(it.flag("metrics").map(|_| "grpc_server_handling_seconds_sum"));
    for sum in sums {
        it.expect_in(
            &format!("the ms in {sum}"),
            (growth(sum) * 1000.0) as u64,
            sync_ms - 1..=took_ms + SLACK_MS,
        )?;
    }
    it.expect_in(
        "the bytes written to the log",
        growth("etcd_disk_wal_write_bytes_total"),
        5000.0..20_000.0,
    )?;
    // The next exercise does not wait for a sync that has begun.
    pause(sync_ms).await;
    Ok(())
}
