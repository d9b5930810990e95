//! Metrics, `/livez` and `/readyz`, on the client port and on a port of their own.

use std::collections::BTreeSet;

use super::*;
use crate::api::serve_monitoring;

/// Metrics that the alerts and dashboards of etcd's mixin use.
const USED_BY_MIXIN: [&str; 22] = [
    "etcd_disk_backend_commit_duration_seconds",
    "etcd_disk_wal_fsync_duration_seconds",
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "etcd_network_client_grpc_received_bytes_total",
    "etcd_network_client_grpc_sent_bytes_total",
    "etcd_network_peer_received_bytes_total",
    "etcd_network_peer_round_trip_time_seconds",
    "etcd_network_peer_sent_bytes_total",
    "etcd_network_peer_sent_failures_total",
    "etcd_server_has_leader",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_applied_total",
    "etcd_server_proposals_committed_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_quota_backend_bytes",
    "grpc_server_handled_total",
    "grpc_server_handling_seconds",
    "grpc_server_started_total",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
];

/// The page of `/metrics`.
async fn metrics(address: &str) -> String {
    let response = http1(address, "GET /metrics").await;
    let (head, page) = response.split_once("\r\n\r\n").expect("a response");
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "{head}");
    assert!(head.contains("content-type: text/plain; version=0.0.4; charset=utf-8"), "{head}");
    page.to_owned()
}

/// The value of the metric that is written as `metric`, with its labels.
fn value(page: &str, metric: &str) -> f64 {
    let line = page.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("{metric} is missing")).parse().expect("a number")
}

#[test]
fn requests_are_counted() {
    block_on(async {
        let member = Member::start("metrics", 1).await;
        let mut kv = member.kv().await;
        for key in ["a", "b", "c"] {
            kv.put(put(key, "1")).await.expect("a put");
        }
        kv.range(get("a")).await.expect("a range");
        kv.range(get("")).await.expect_err("no key");
        let page = metrics(&member.address).await;
        let unary = |method: &str| {
            format!("{{grpc_method=\"{method}\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"}}")
        };
        assert_eq!(value(&page, &format!("grpc_server_started_total{}", unary("Put"))), 3.0);
        for (code, count) in [("OK", 1.0), ("InvalidArgument", 1.0), ("Canceled", 0.0)] {
            let metric = format!("grpc_server_handled_total{{grpc_code=\"{code}\",{}", &unary("Range")[1..]);
            assert_eq!(value(&page, &metric), count, "{code}");
        }
        for (metric, count) in [
            ("etcd_mvcc_put_total", 3.0),
            ("etcd_mvcc_range_total", 1.0),
            ("etcd_debugging_mvcc_current_revision", 4.0),
            ("etcd_debugging_mvcc_keys_total", 3.0),
            ("etcd_server_has_leader", 1.0),
            ("etcd_server_is_leader", 1.0),
            ("etcd_server_leader_changes_seen_total", 1.0),
            ("etcd_server_proposals_pending", 0.0),
            ("etcd_server_client_requests_total{client_api_version=\"unknown\",type=\"unary\"}", 5.0),
        ] {
            assert_eq!(value(&page, metric), count, "{metric}");
        }
        let is_positive = |metric| value(&page, metric) > 0.0;
        assert!(is_positive("etcd_network_client_grpc_received_bytes_total"));
        assert!(is_positive("etcd_disk_wal_fsync_duration_seconds_count"));
        assert!(is_positive("process_resident_memory_bytes"));
        assert!(!page.contains("grpc_server_handling_seconds"), "only with extensive metrics");
        member.stop().await;
    });
}

#[test]
fn metrics_of_etcds_mixin_exist() {
    block_on(async {
        let extensive = |config: &mut NodeConfig| config.extensive_metrics = true;
        let alone = Member::with("mixin", 1, extensive, ServerOptions::default()).await;
        let members = Member::cluster("mixin").await;
        members[0].kv().await.put(put("a", "1")).await.expect("a put");
        let pages = [metrics(&alone.address).await, metrics(&members[0].address).await].concat();
        let names = pages.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
        let names: BTreeSet<&str> = names.collect();
        let missing: Vec<&str> = USED_BY_MIXIN.into_iter().filter(|name| !names.contains(name)).collect();
        assert!(missing.is_empty(), "{missing:?}");
        alone.stop().await;
        for member in members {
            member.stop().await;
        }
    });
}

#[test]
fn checks_have_names() {
    block_on(async {
        let member = Member::start("checks", 1).await;
        member.kv().await.put(put("a", "1")).await.expect("a put");
        let cases = [
            ("/livez", "ok\n"),
            ("/livez?verbose", "[+]serializable_read ok\n[+]raft_progress ok\nok\n"),
            ("/livez/serializable_read?verbose", "[+]serializable_read ok\nok\n"),
            (
                "/readyz?verbose",
                "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\n[+]log_sync ok\nok\n",
            ),
            (
                "/readyz?exclude=linearizable_read&exclude=x&verbose&exclude=non_learner",
                "[+]data_corruption ok\n[+]serializable_read ok\n[+]log_sync ok\nok\n",
            ),
        ];
        for (path, body) in cases {
            let response = http1(&member.address, &format!("GET {path}")).await;
            assert!(
                response.starts_with("HTTP/1.1 200 ") && response.ends_with(&format!("\r\n\r\n{body}")),
                "{response}"
            );
        }
        assert!(http1(&member.address, "GET /readyz/x").await.starts_with("HTTP/1.1 404 "));
        assert!(http1(&member.address, "POST /livez").await.starts_with("HTTP/1.1 405 "));
        let page = metrics(&member.address).await;
        assert_eq!(value(&page, "etcd_server_healthcheck{name=\"serializable_read\",type=\"livez\"}"), 1.0);
        let metric =
            "etcd_server_healthchecks_total{name=\"data_corruption\",status=\"success\",type=\"readyz\"}";
        assert_eq!(value(&page, metric), 2.0);
        member.stop().await;
    });
}

#[test]
fn a_monitoring_port_needs_no_quorum() {
    block_on(async {
        let member = Member::start("monitoring", 3).await;
        let listener = TestNet.listen("127.0.0.1:0").await.expect("a port");
        let address = listener.local_address();
        let (opened, opening) = crate::runtime::channel::watch::channel(None);
        let no_pages = crate::runtime::channel::watch::channel(None).1;
        let server = TestRuntime::spawn(
            "monitoring",
            serve_monitoring(opening, no_pages, listener, ServerOptions::default()),
        );
        assert!(http1(&address, "GET /livez").await.starts_with("HTTP/1.1 200 "), "before the node is open");
        assert!(http1(&address, "GET /readyz").await.starts_with("HTTP/1.1 503 "));
        assert!(opened.send(Some(member.node.clone())).is_ok());
        assert!(http1(&address, "GET /livez").await.starts_with("HTTP/1.1 200 "));
        assert_eq!(value(&metrics(&address).await, "etcd_server_has_leader"), 0.0);
        let response = http1(&address, "GET /readyz/linearizable_read").await;
        assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
        assert!(
            response.contains("[-]linearizable_read failed: etcdserver: request timed out\n"),
            "{response}"
        );
        member.kv().await.range(get("a")).await.expect_err("no quorum");
        let page = metrics(&address).await;
        for (metric, count) in [
            ("etcd_server_slow_read_indexes_total", 2.0),
            ("etcd_server_read_indexes_failed_total", 0.0),
            ("etcd_server_request_duration_seconds_count{success=\"false\",type=\"Range\"}", 1.0),
            ("etcd_mvcc_range_total", 0.0),
        ] {
            assert_eq!(value(&page, metric), count, "{metric}");
        }
        assert!(http1(&address, "GET /version").await.starts_with("HTTP/1.1 404 "));
        member.stop().await;
        server.await.expect("the server ends with its node");
    });
}

/// etcd:H9.
#[test]
fn profiles_need_the_option() {
    block_on(async {
        for (has_profiles, status) in [(false, 404), (true, 400)] {
            let options = ServerOptions { has_profiles, ..ServerOptions::default() };
            let member = Member::with("profiles", 1, |_| {}, options).await;
            let response = http1(&member.address, "GET /debug/pprof/profile?seconds=0").await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
            member.stop().await;
        }
    });
}

#[test]
fn requests_without_a_path_find_nothing() {
    block_on(async {
        let member = Member::with("no-path", 1, |_| {}, ServerOptions::default()).await;
        for request in ["CONNECT a:1", "GET x", "GET *"] {
            let response = http1(&member.address, request).await;
            assert!(response.starts_with("HTTP/1.1 404 "), "{request}: {response}");
        }
        member.stop().await;
    });
}

#[test]
fn deleted_keys_are_not_counted() {
    block_on(async {
        let member = Member::start("live-keys", 1).await;
        let mut kv = member.kv().await;
        for key in ["a", "b", "b"] {
            kv.put(put(key, "v")).await.expect("a put");
        }
        kv.delete_range(pb::DeleteRangeRequest { key: "a".into(), ..Default::default() })
            .await
            .expect("done");
        assert_eq!(value(&metrics(&member.address).await, "etcd_debugging_mvcc_keys_total"), 1.0);
        drop(kv);
        member.stop().await;
    });
}
