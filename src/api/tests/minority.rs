//! A follower that is cut off together with its leader reports that there is no leader (etcd:M1).

use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::v3electionpb::LeaderRequest;
use etched_proto::v3electionpb::election_client::ElectionClient;
use futures_util::stream::{StreamExt, iter, pending};
use tonic::metadata::MetadataValue;

use super::*;

fn requiring_leader<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}

/// The error that ends a stream.
async fn end<T>(stream: Result<tonic::Response<tonic::Streaming<T>>, Status>) -> Result<(), Status> {
    let mut stream = stream?.into_inner();
    while stream.message().await?.is_some() {}
    Ok(())
}

#[test]
fn two_of_five_have_no_leader_until_a_third_member_arrives() {
    block_on(async {
        let initial = initial_members(5);
        let configs = initial.iter().map(|member| config(&member.name, initial.clone())).collect();
        let mut members = Member::open_all("minority", configs, &ServerOptions::default()).await;
        members.sort_by_cached_key(|member| member.node.leads());
        let [first, second, lost, follower, leader] = [(); 5].map(|()| members.remove(0));
        first.stop().await;
        second.stop().await;
        let (channel, mut kv) = (follower.channel().await, follower.kv().await);
        let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
        let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
        let creates = requiring_leader(iter([pb::WatchRequest { request_union }]).chain(pending()));
        let watch = WatchClient::new(channel.clone()).watch(creates).await;
        let renewals = requiring_leader(iter([pb::LeaseKeepAliveRequest::default()]).chain(pending()));
        let keep_alive = LeaseClient::new(channel.clone()).lease_keep_alive(renewals).await;
        let election = requiring_leader(LeaderRequest { name: "e".into() });
        let observe = ElectionClient::new(channel).observe(election).await;
        kv.put(put("k", "1")).await.expect("a put");

        let (data_dir, lost_config) = (lost.data_dir, lost.node.config().clone());
        assert_eq!(lost.running.stop().await, Ok(Exit::Stopped));
        drop(lost.node);
        let no_leader = refused_with(Code::Unavailable, "etcdserver: no leader");
        assert_eq!(refusal(end(watch).await), no_leader);
        assert_eq!(refusal(end(keep_alive).await), no_leader);
        assert_eq!(refusal(end(observe).await), no_leader);
        assert_eq!(refusal(kv.range(requiring_leader(get("k"))).await), no_leader);
        let mut maintenance = pb::maintenance_client::MaintenanceClient::new(follower.channel().await);
        let snapshot = maintenance.snapshot(pb::SnapshotRequest {}).await;
        assert_eq!(snapshot.err().map(|error| error.code()), Some(Code::FailedPrecondition));
        for member in [&follower, &leader] {
            assert_eq!(member.node.inspect_status().0.leader, 0);
            assert!(http1(&member.address, "GET /health").await.contains("RAFT NO LEADER"));
            assert!(http1(&member.address, "GET /metrics").await.contains("\netcd_server_has_leader 0\n"));
        }

        let third = Member::open(data_dir, lost_config, ServerOptions::default()).await;
        follower.node.ready().await;
        kv.put(requiring_leader(put("k", "2"))).await.expect("a put with a quorum");
        for member in [leader, follower, third] {
            member.stop().await;
        }
    });
}
