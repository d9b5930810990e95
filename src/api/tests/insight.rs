//! The load that Insight.Activity reports, over every transport.

use base64::prelude::*;
use etched_proto::etchedpb::insight_client::InsightClient;
use etched_proto::etchedpb::{ActivityRequest, ActivityResponse, Load, LoadRow};
use futures_util::future::{join, join_all};

use super::every_route::clients::{Route, Transport};
use super::*;

async fn activity(member: &Member, window_ms: u32) -> Result<ActivityResponse, Status> {
    let request = ActivityRequest { window_ms, grouping: None };
    Ok(InsightClient::new(member.channel().await).activity(request).await?.into_inner())
}

async fn during(member: &Member, load: impl Future) -> ActivityResponse {
    let load = async {
        TestRuntime::sleep(Duration::from_millis(100)).await;
        load.await
    };
    join(activity(member, 60_000), load).await.0.expect("a report")
}

fn load(rows: &[LoadRow], name: &str) -> Load {
    rows.iter().find(|row| row.name == name).and_then(|row| row.load).unwrap_or_default()
}

fn route(transport: Transport, method: &'static str, target: &str, body: String) -> Route {
    // The client's frames have a length of two bytes.
    let body = if body.is_empty() { body } else { format!("{body:200}") };
    Route { name: String::new(), transport, method, target: target.to_owned(), body: body.into() }
}

#[test]
fn every_transport_is_counted_by_prefix() {
    block_on(async {
        let member = v2::start("insight-transports", &["--enable-v2"]).await;
        let key = |key: &str| format!(r#"{{"key":"{}"}}"#, BASE64_STANDARD.encode(key));
        let create = format!(r#"{{"create_request":{}}}"#, key("/grpc/a"));
        let watches = [
            route(Transport::WebSocket, "GET", "/v3/watch", create).send(&member.address).await,
            route(Transport::Http1, "GET", "/v2/keys/idle?wait=true&recursive=true", String::new())
                .send(&member.address)
                .await,
        ];
        let report = during(&member, async {
            let mut kv = member.kv().await;
            for key in ["/grpc/a", "/grpc/b", "/grpc/c"] {
                kv.put(put(key, &"v".repeat(1000))).await.expect("a put");
            }
            kv.range(pb::RangeRequest { range_end: "/grpc0".into(), min_mod_revision: 99, ..get("/grpc/") })
                .await
                .expect("a scan");
            kv.put(pb::PutRequest { lease: 7, ..put("/grpc/d", "") }).await.expect_err("no such lease");
            for (transport, name) in [(Transport::Http1, "/json/a"), (Transport::WebSocket, "/socket/a")] {
                route(transport, "POST", "/v3/kv/put", key(name)).send(&member.address).await.read().await;
            }
            for request in
                ["PUT /v2/keys/old/a value=1", "GET /v2/keys/old?recursive=true", "GET /v2/keys/old/none"]
            {
                v2::call(&member, request).await;
            }
        })
        .await;
        let counts = ["/grpc/", "/json/", "/socket/", "/old/", "/idle/"]
            .map(|prefix| load(&report.prefixes, prefix))
            .map(|it| [it.requests, it.errors, it.scanned_keys, it.watchers]);
        assert_eq!(counts, [[5, 1, 3, 1], [1, 0, 0, 0], [1, 0, 0, 0], [3, 0, 2, 0], [0, 0, 0, 1]]);
        let grpc = load(&report.prefixes, "/grpc/");
        assert_eq!(
            [grpc.received_bytes / 1000, grpc.sent_bytes / 1000],
            [3, 1],
            "three values in, one event out"
        );
        drop(watches);
        assert_eq!(activity(&member, 1000).await.expect("a report").total, Some(Load::default()));
        member.stop().await;
    });
}

#[test]
fn windows_are_limited_and_end_with_their_clients() {
    block_on(async {
        let member = Member::start("insight-windows", 1).await;
        let results = join_all(
            (0..5).map(|_| timeout::<TestRuntime, _>(Duration::from_secs(1), activity(&member, 9000))),
        )
        .await;
        let refusals: Vec<_> = results.into_iter().flatten().map(refusal).collect();
        assert_eq!(refusals, [refused_with(Code::Unknown, "etcdserver: too many requests")]);
        assert_eq!(refusal(activity(&member, 60_001).await).0, Code::InvalidArgument);
        TestRuntime::sleep(Duration::from_millis(100)).await;
        assert_eq!(member.node.gauges().get("node.activity_windows"), Some(0));
        member.stop().await;
    });
}

#[test]
fn a_transaction_counts_under_each_prefix_that_it_has_used() {
    block_on(async {
        let member = Member::start("insight-txn", 1).await;
        let op =
            |key| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put(key, "123456"))) };
        let txn = pb::TxnRequest {
            compare: Vec::new(),
            success: ["/a/1", "/b/1", "/a/2"].map(op).into(),
            failure: vec![op("/c/1")],
        };
        let report = during(&member, member.kv().await.txn(txn)).await;
        let loads = ["/a/", "/b/", "/c/"].map(|prefix| load(&report.prefixes, prefix));
        let counts = loads.into_iter().chain(report.total).map(|it| (it.requests, it.received_bytes));
        assert_eq!(Vec::from_iter(counts), [(1, 20), (1, 10), (0, 0), (1, 30)]);
        member.stop().await;
    });
}
