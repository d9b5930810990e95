//! Alarms and the storage quota (etcd:MA1–MA5).

use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use pb::alarm_request::AlarmAction;

use super::*;

type Maintenance = MaintenanceClient<GrpcChannel>;

fn no_space() -> (Code, String) {
    refused_with(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded")
}

/// The alarms in the response, as member and kind.
async fn alarm(
    maintenance: &mut Maintenance,
    action: AlarmAction,
    member_id: u64,
    alarm: i32,
) -> Vec<(u64, i32)> {
    let request = pb::AlarmRequest { action: action.into(), member_id, alarm };
    let response = maintenance.alarm(request).await.expect("a response").into_inner();
    assert!(response.header.expect("a header").revision > 0);
    response.alarms.iter().map(|alarm| (alarm.member_id, alarm.alarm)).collect()
}

/// An operator's alarm stays until an operator ends it.
#[test]
fn operators_raise_and_end_alarms() {
    block_on(async {
        let member = Member::start("alarms", 1).await;
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        let mut kv = member.kv().await;
        use AlarmAction::{Activate, Deactivate, Get};
        assert_eq!(alarm(&mut maintenance, Activate, 5, 0).await, []);
        assert_eq!(alarm(&mut maintenance, Activate, 5, 1).await, [(5, 1)]);
        assert_eq!(alarm(&mut maintenance, Get, 0, 0).await, [(5, 1)]);
        assert_eq!(alarm(&mut maintenance, Get, 0, 2).await, []);
        assert_eq!(refusal(kv.put(put("a", "1")).await), no_space());
        kv.range(get("a")).await.expect("a read");
        kv.delete_range(pb::DeleteRangeRequest { key: "a".into(), ..Default::default() })
            .await
            .expect("a delete");
        let mut leases = LeaseClient::new(member.channel().await);
        assert_eq!(refusal(leases.lease_grant(pb::LeaseGrantRequest { id: 7, ttl: 60 }).await), no_space());
        let status = maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
        assert_eq!(status.errors, ["memberID:5 alarm:NOSPACE"]);
        let health = http1(&member.address, "GET /health").await;
        assert!(health.ends_with("{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n"), "{health}");
        for path in ["/health?exclude=NOSPACE", "/readyz"] {
            let response = http1(&member.address, &format!("GET {path}")).await;
            assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
        }
        let page = http1(&member.address, "GET /metrics").await;
        let metric = "\netcd_debugging_server_alarms{alarm_type=\"NOSPACE\",server_id=\"5\"} 1\n";
        assert!(page.contains(metric));
        assert_eq!(alarm(&mut maintenance, Deactivate, 0, 1).await, []);
        assert_eq!(alarm(&mut maintenance, Deactivate, 5, 1).await, [(5, 1)]);
        kv.put(put("a", "1")).await.expect("a put");

        assert_eq!(alarm(&mut maintenance, Activate, 5, 2).await, [(5, 2)]);
        let corrupt = refused_with(Code::DataLoss, "etcdserver: corrupt cluster");
        assert_eq!(refusal(kv.put(put("a", "2")).await), corrupt);
        kv.range(get("a")).await.expect("a read");
        let ready = http1(&member.address, "GET /readyz").await;
        assert!(ready.contains("[-]data_corruption failed: alarm activated: CORRUPT\n"), "{ready}");
        member.stop().await;
    });
}

/// The quota refuses writes until data was deleted and compacted. Nobody ends the alarm.
#[test]
fn writes_go_on_after_space_was_made() {
    block_on(async {
        let quota = |config: &mut NodeConfig| config.quota_bytes = 100_000;
        let member = Member::with("quota", 1, quota, ServerOptions::default()).await;
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        let mut kv = member.kv().await;
        // There can be alarms from now on.
        assert_eq!(alarm(&mut maintenance, AlarmAction::Deactivate, 5, 1).await, []);
        let value = "v".repeat(1000);
        let refused = loop {
            if let Err(error) = kv.put(put("a", &value)).await {
                break error;
            }
        };
        assert_eq!((refused.code(), refused.message().to_owned()), no_space());
        assert_eq!(
            alarm(&mut maintenance, AlarmAction::Get, 0, 0).await,
            [(member.node.member_id(), pb::AlarmType::Nospace as i32)]
        );
        let status = maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
        assert_eq!(status.db_size_quota, 100_000);
        assert!((95_000..100_000).contains(&status.db_size), "{}", status.db_size);
        assert_eq!(status.db_size_in_use, status.db_size);
        let revision = status.header.expect("a header").revision;
        kv.compact(pb::CompactionRequest { revision, physical: false }).await.expect("a compaction");
        while kv.put(put("a", &value)).await.is_err() {
            TestRuntime::sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(alarm(&mut maintenance, AlarmAction::Get, 0, 0).await, []);
        // A write that never fits is refused alone.
        let too_large = "v".repeat(200_000);
        assert_eq!(refusal(kv.put(put("b", &too_large)).await), no_space());
        kv.put(put("a", &value)).await.expect("a put");
        member.stop().await;
    });
}
