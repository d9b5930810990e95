//! The Maintenance and Cluster services.

use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;

use super::*;
use crate::backup::snapshot::{Content, Data};

#[test]
fn status_and_hash() {
    block_on(async {
        let member = Member::start("maintenance", 1).await;
        member.kv().await.put(put("a", "1")).await.expect("a put");
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        let status = maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
        assert_eq!((status.version.as_str(), status.leader), ("3.7.5", member.node.member_id()));
        assert!(status.errors.is_empty() && status.raft_applied_index > 0 && status.db_size > 0);
        let hash = |revision| pb::HashKvRequest { revision };
        let response = maintenance.hash_kv(hash(0)).await.expect("a hash").into_inner();
        assert_eq!((response.hash_revision, response.compact_revision), (2, -1));
        let before = maintenance.hash(pb::HashRequest {}).await.expect("a hash").into_inner().hash;
        member.kv().await.put(put("a", "2")).await.expect("a put");
        let after = maintenance.hash(pb::HashRequest {}).await.expect("a hash").into_inner().hash;
        assert_ne!(before, after);
        let future = "etcdserver: mvcc: required revision is a future revision";
        assert_eq!(refusal(maintenance.hash_kv(hash(99)).await), refused_with(Code::OutOfRange, future));
        member.stop().await;
    });
}

/// etcd:MA13.
#[test]
fn downgrade() {
    block_on(async {
        let member = Member::start("downgrade", 1).await;
        member.kv().await.put(put("a", "1")).await.expect("a put");
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        let request = |action, version: &str| pb::DowngradeRequest { action, version: version.to_owned() };
        maintenance.downgrade(request(0, "3.6")).await.expect("a valid target");
        for (action, version, code, text) in [
            (0, "", Code::InvalidArgument, "wrong downgrade target version format"),
            (1, "3.7.0", Code::InvalidArgument, "invalid downgrade target version"),
            (3, "3.6", Code::Unknown, "unknown method"),
        ] {
            let refused = refusal(maintenance.downgrade(request(action, version)).await);
            assert_eq!(refused, refused_with(code, &format!("etcdserver: {text}")));
        }
        let enabled = maintenance.downgrade(request(1, "3.6")).await.expect("enabled").into_inner();
        assert!(enabled.version == "3.7" && enabled.header.is_some());
        let again = "etcdserver: cluster has a downgrade job in progress";
        let refused = refusal(maintenance.downgrade(request(0, "3.6")).await);
        assert_eq!(refused, refused_with(Code::FailedPrecondition, again));
        let status = maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
        let info = pb::DowngradeInfo { enabled: true, target_version: "3.6.0".to_owned() };
        assert_eq!(status.downgrade_info, Some(info));
        let version = http1(&member.address, "GET /version").await;
        assert!(version.contains("\"etcdcluster\":\"3.6.0\""), "{version}");
        maintenance.downgrade(request(2, "")).await.expect("cancelled");
        let status = maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
        assert_eq!(status.downgrade_info, Some(pb::DowngradeInfo::default()));
        drop(maintenance);
        member.stop().await;
    });
}

#[test]
fn member_list() {
    block_on(async {
        let member = Member::start("members", 1).await;
        let mut cluster = ClusterClient::new(member.channel().await);
        let request = pb::MemberListRequest { linearizable: true };
        let response = cluster.member_list(request).await.expect("a list").into_inner();
        assert_eq!((response.members.len(), response.members[0].id), (1, member.node.member_id()));
        assert_eq!(response.header.expect("a header").revision, 0);
        member.stop().await;
    });
}

/// The messages of a snapshot, joined as `etcdctl snapshot save` joins them.
async fn save(maintenance: &mut MaintenanceClient<GrpcChannel>) -> Vec<u8> {
    let mut stream = maintenance.snapshot(pb::SnapshotRequest {}).await.expect("a stream").into_inner();
    let (mut file, mut remaining) = (Vec::new(), None);
    while let Some(message) = stream.message().await.expect("a message") {
        assert!(message.header.is_none() && message.version == "3.7.0");
        // The last message has the hash, which does not count.
        let left = message.remaining_bytes + message.blob.len() as u64;
        assert!(remaining.is_none_or(|remaining| remaining == left || (remaining, left) == (0, 32)));
        remaining = Some(message.remaining_bytes);
        file.extend_from_slice(&message.blob);
    }
    assert_eq!(remaining, Some(0));
    file
}

/// etcd:MA10 and etcd:MA11.
#[test]
fn a_snapshot_has_the_state_of_one_revision() {
    block_on(async {
        let member = Member::start("snapshot", 1).await;
        let mut kv = member.kv().await;
        let value = "v".repeat(100_000);
        for key in ["a", "b", "c"] {
            kv.put(put(key, &value)).await.expect("a put");
        }
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        let file = save(&mut maintenance).await;
        kv.put(put("a", "later")).await.expect("a put");
        let data = Data::of(&file[..]);
        data.check_hash().expect("the hash of the data");
        let content = Content::read(&data).expect("a valid file");
        let keys: Vec<&[u8]> = content.records.iter().map(|record| record.key()).collect();
        assert_eq!((content.revision, keys), (4, vec![&b"a"[..], b"b", b"c"]));
        assert!(content.records.iter().all(|record| record.value() == value.as_bytes()));
        // Nothing of the response is left in memory.
        assert_eq!(member.node.gauges().get("node.read_budget_bytes"), Some(0));
        member.stop().await;
    });
}

/// etcd:MA7.
#[test]
fn defragment_gives_disk_space_back() {
    fn bytes(folder: &std::path::Path) -> u64 {
        let size = |entry: std::fs::DirEntry| match entry.metadata() {
            Ok(found) if found.is_dir() => bytes(&entry.path()),
            found => found.map_or(0, |found| found.len()),
        };
        std::fs::read_dir(folder).expect("a folder").flatten().map(size).sum()
    }
    block_on(async {
        let small_segments = |config: &mut NodeConfig| config.segment_bytes = 1 << 20;
        let member = Member::with("defragment", 1, small_segments, ServerOptions::default()).await;
        let (mut kv, mut maintenance) = (member.kv().await, MaintenanceClient::new(member.channel().await));
        let value = bytes::Bytes::from(etched_testkit::noise(0, 500_000));
        for _ in 0..40 {
            kv.put(pb::PutRequest { value: value.clone(), ..put("a", "") }).await.expect("a put");
        }
        maintenance.defragment(pb::DefragmentRequest {}).await.expect("a checkpoint");
        let before = bytes(&member.data_dir);
        kv.compact(pb::CompactionRequest { revision: 41, physical: true }).await.expect("a compaction");
        maintenance.defragment(pb::DefragmentRequest {}).await.expect("a defragmentation");
        let after = bytes(&member.data_dir);
        assert!(before > 20_000_000 && after < 8_000_000, "{before} bytes, then {after}");
        drop((kv, maintenance));
        let member = member.restart().await;
        assert_eq!(member.kv().await.range(get("a")).await.expect("a range").get_ref().kvs[0].version, 40);
        member.stop().await;
    });
}
