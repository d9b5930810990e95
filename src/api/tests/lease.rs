//! The Lease service over real gRPC.

use etched_proto::etcdserverpb::lease_client::LeaseClient;
use prost::Message;

use super::*;
use crate::api::grpc::framing::{PREFIX_BYTES, message_prefix};
use crate::runtime::channel::mpsc;

async fn client(member: &Member) -> LeaseClient<GrpcChannel> {
    LeaseClient::new(member.channel().await)
}

fn grant(id: i64, ttl: i64) -> pb::LeaseGrantRequest {
    pb::LeaseGrantRequest { id, ttl }
}

/// etcd:L1, etcd:L2, etcd:L3, etcd:L4, etcd:L6, etcd:L7.
#[test]
fn unary() {
    block_on(async {
        let member = Member::start("lease", 1).await;
        let (mut leases, mut kv) = (client(&member).await, member.kv().await);
        let picked = leases.lease_grant(grant(0, 50)).await.expect("a grant").into_inner();
        assert!(picked.id > 0 && picked.ttl == 50 && picked.error.is_empty());
        assert_eq!(picked.header.expect("a header").revision, 1);
        let raised = leases.lease_grant(grant(-9, 0)).await.expect("a grant").into_inner();
        assert_eq!((raised.id, raised.ttl), (-9, 2));
        assert_eq!(
            refusal(leases.lease_grant(grant(-9, 5)).await),
            refused_with(Code::FailedPrecondition, "etcdserver: lease already exists")
        );
        assert_eq!(
            refusal(leases.lease_grant(grant(3, 9_000_000_001)).await),
            refused_with(Code::OutOfRange, "etcdserver: too large lease TTL")
        );
        let listed = leases.lease_leases(pb::LeaseLeasesRequest {}).await.expect("a list").into_inner();
        assert_eq!(listed.leases.iter().map(|lease| lease.id).collect::<Vec<_>>(), [-9, picked.id]);
        kv.put(pb::PutRequest { lease: picked.id, ..put("k", "v") }).await.expect("a put");
        assert_eq!(
            refusal(kv.put(pb::PutRequest { lease: 404, ..put("k", "v") }).await),
            refused_with(Code::NotFound, "etcdserver: requested lease not found")
        );
        let time_to_live = |id, keys| pb::LeaseTimeToLiveRequest { id, keys };
        let found =
            leases.lease_time_to_live(time_to_live(picked.id, true)).await.expect("a response").into_inner();
        assert!((40..=50).contains(&found.ttl) && found.granted_ttl == 50 && found.id == picked.id);
        assert_eq!(found.keys, ["k"]);
        let none = leases.lease_time_to_live(time_to_live(404, true)).await.expect("a response").into_inner();
        assert_eq!((none.id, none.ttl, none.granted_ttl, none.keys.len()), (404, -1, 0, 0));
        let revoke = |id| pb::LeaseRevokeRequest { id };
        let revoked = leases.lease_revoke(revoke(picked.id)).await.expect("a revoke").into_inner();
        assert_eq!(revoked.header.expect("a header").revision, 3);
        assert_eq!(kv.range(get("k")).await.expect("a read").into_inner().count, 0);
        assert_eq!(
            refusal(leases.lease_revoke(revoke(picked.id)).await),
            refused_with(Code::NotFound, "etcdserver: requested lease not found")
        );
        member.stop().await;
    });
}

/// etcd:L5.
#[test]
fn keep_alives_are_answered_in_order() {
    block_on(async {
        let member = Member::start("keep-alive", 1).await;
        let mut leases = client(&member).await;
        for id in 1..=300 {
            leases.lease_grant(grant(id, 1000 + id)).await.expect("a grant");
        }
        let (requests, mut receiver) = mpsc::channel(2000);
        let outgoing = futures_util::stream::poll_fn(move |cx| receiver.poll_recv(cx));
        let mut responses = leases.lease_keep_alive(outgoing).await.expect("a stream").into_inner();
        let ids: Vec<i64> = (1..=1500).map(|n| n % 400).collect();
        for id in &ids {
            requests.send(pb::LeaseKeepAliveRequest { id: *id }).await.expect("the stream is open");
        }
        for id in ids {
            let response = responses.message().await.expect("no error").expect("no end");
            let ttl = if (1..=300).contains(&id) { 1000 + id } else { 0 };
            assert_eq!((response.id, response.ttl), (id, ttl));
            assert_eq!(response.header.expect("a header").revision, 1);
        }
        // One request at a time: only its own response wakes the stream.
        for id in 1..=3 {
            requests.send(pb::LeaseKeepAliveRequest { id }).await.expect("the stream is open");
            assert_eq!(responses.message().await.expect("no error").expect("no end").id, id);
        }
        drop(requests);
        assert_eq!(responses.message().await.expect("no error"), None);
        member.stop().await;
    });
}

/// etcd:L5.
#[test]
fn a_half_closed_stream_is_answered_and_ends() {
    block_on(async {
        let member = Member::start("keep-alive-closed", 1).await;
        let mut leases = client(&member).await;
        leases.lease_grant(grant(1, 60)).await.expect("a grant");
        // 5000 are more requests than a stream may have waiting.
        for count in [1, 2, 1, 2, 1, 5000, 5000] {
            let requests = futures_util::stream::iter(vec![pb::LeaseKeepAliveRequest { id: 1 }; count]);
            let mut responses = leases.lease_keep_alive(requests).await.expect("a stream").into_inner();
            for _ in 0..count {
                assert_eq!(responses.message().await.expect("no error").expect("no end").ttl, 60);
            }
            assert_eq!(responses.message().await.expect("no error"), None);
        }
        member.stop().await;
    });
}

/// etcd:L5.
#[test]
fn requests_before_an_invalid_one_are_answered() {
    block_on(async {
        let member = Member::start("keep-alive-bad", 1).await;
        let granted = client(&member).await.lease_grant(grant(7, 60)).await.expect("a grant").into_inner();
        let stream = TestNet.dial(&member.address).await.expect("a connection");
        let (mut requests, connection) = h2::client::handshake(stream).await.expect("a server");
        let _connection = TestRuntime::spawn("client", connection);
        for _ in 0..20 {
            let request = http::Request::post("http://member/etcdserverpb.Lease/LeaseKeepAlive")
                .header("content-type", "application/grpc");
            let request = request.body(()).expect("a request");
            let (response, mut body_sender) =
                requests.send_request(request, false).expect("an open connection");
            // A valid request, and in the same frame a message with an unknown compression flag.
            let valid = pb::LeaseKeepAliveRequest { id: granted.id }.encode_to_vec();
            let messages = [&message_prefix(valid.len())[..], &valid, &[9, 0, 0, 0, 0]].concat();
            body_sender.send_data(bytes::Bytes::from(messages), false).expect("sent");
            let mut body = response.await.expect("a response").into_body();
            let mut received = Vec::new();
            while let Some(data) = body.data().await {
                received.extend_from_slice(&data.expect("data"));
            }
            let trailers = body.trailers().await.expect("trailers").expect("trailers");
            assert_eq!(trailers["grpc-status"], "13", "{trailers:?}");
            let response =
                pb::LeaseKeepAliveResponse::decode(&received[PREFIX_BYTES..]).expect("one response");
            assert_eq!((response.id, response.ttl), (granted.id, 60));
        }
        member.stop().await;
    });
}

/// etcd:L5, etcd:M1.
#[test]
fn without_a_leader_the_stream_fails() {
    block_on(async {
        let member = Member::start("keep-alive-alone", 3).await;
        let mut leases = client(&member).await;
        let mut request =
            tonic::Request::new(futures_util::stream::iter([pb::LeaseKeepAliveRequest { id: 1 }]));
        request.set_timeout(Duration::from_millis(300));
        let mut responses = leases.lease_keep_alive(request).await.expect("a stream").into_inner();
        assert_eq!(refusal(responses.message().await).0, Code::DeadlineExceeded);
        member.stop().await;
    });
}
