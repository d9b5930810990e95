//! Locks and elections over real gRPC.

use etched_proto::v3electionpb as epb;
use etched_proto::v3electionpb::election_client::ElectionClient;
use etched_proto::v3lockpb as lpb;
use etched_proto::v3lockpb::lock_client::LockClient;

use super::*;
use crate::api::convert;
use crate::node::api::RequestContext;

async fn lease(member: &Member, ttl: i64) -> i64 {
    member.node.lease_grant(0, ttl, RequestContext::default()).await.expect("a lease").0.id
}

async fn revoke(member: &Member, lease: i64) {
    member.node.lease_revoke(lease, RequestContext::default()).await.expect("revoked");
}

fn lock(name: &str, lease: i64) -> lpb::LockRequest {
    lpb::LockRequest { name: name.to_owned().into(), lease }
}

fn campaign(lease: i64, value: &str) -> epb::CampaignRequest {
    epb::CampaignRequest { name: "e".into(), lease, value: value.to_owned().into() }
}

fn unknown(text: &str) -> (Code, String) {
    refused_with(Code::Unknown, text)
}

/// Polls `future` for a while. True if it is still pending then.
async fn is_waiting<F: Future + Unpin>(future: &mut F) -> bool {
    timeout::<TestRuntime, _>(Duration::from_millis(150), future).await.is_none()
}

/// Keys below `name`, oldest first.
async fn queue(member: &Member, name: &str) -> Vec<String> {
    let range = pb::RangeRequest {
        range_end: format!("{name}0").into(),
        sort_order: 1,
        sort_target: 2,
        ..get(&format!("{name}/"))
    };
    let response = member.kv().await.range(range).await.expect("a read").into_inner();
    response.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect()
}

/// etcd:E1, etcd:E5.
#[test]
fn locks_are_granted_in_order() {
    block_on(async {
        let member = Member::start("locks", 1).await;
        let channel = member.channel().await;
        let client = || LockClient::new(channel.clone());
        let (a, b, c) = (lease(&member, 60).await, lease(&member, 60).await, lease(&member, 60).await);
        let first = client().lock(lock("l", a)).await.expect("the lock").into_inner();
        assert_eq!(first.key, format!("l/{a:x}"));
        // A second request with the same lease gets the same lock with the same token.
        let again = client().lock(lock("l", a)).await.expect("the lock").into_inner();
        let token = |response: &lpb::LockResponse| response.header.as_ref().expect("a header").revision;
        assert_eq!((&again.key, token(&again)), (&first.key, token(&first)));
        // `l2` is another lock, although its name begins with `l`.
        client().lock(lock("l2", b)).await.expect("another lock");

        let (mut kb, mut kc) = (client(), client());
        let mut second = Box::pin(kb.lock(lock("l", b)));
        assert!(is_waiting(&mut second).await);
        let mut third = Box::pin(kc.lock(lock("l", c)));
        assert!(is_waiting(&mut third).await);
        assert_eq!(queue(&member, "l").await, [a, b, c].map(|id| format!("l/{id:x}")));

        // A write that needs the lock, as in docs/reference/coordination.md.
        let guarded = |key: &bytes::Bytes, token: i64| pb::TxnRequest {
            compare: vec![pb::Compare {
                key: key.clone(),
                target: 1,
                target_union: Some(pb::compare::TargetUnion::CreateRevision(token)),
                ..Default::default()
            }],
            success: vec![pb::RequestOp {
                request: Some(pb::request_op::Request::RequestPut(put("state", "x"))),
            }],
            ..Default::default()
        };
        let mut kv = member.kv().await;
        let write = guarded(&first.key, token(&first));
        assert!(kv.txn(write.clone()).await.expect("a transaction").into_inner().succeeded);

        client().unlock(lpb::UnlockRequest { key: first.key.clone() }).await.expect("unlocked");
        let second = second.await.expect("the lock").into_inner();
        assert!(token(&second) > token(&first));
        assert!(is_waiting(&mut third).await);
        // A late write of the client that lost the lock changes nothing.
        assert!(!kv.txn(write).await.expect("a transaction").into_inner().succeeded);
        assert!(kv.txn(guarded(&second.key, token(&second))).await.expect("a txn").into_inner().succeeded);
        // A lock ends with its lease.
        revoke(&member, b).await;
        assert!(token(&third.await.expect("the lock").into_inner()) > token(&second));
        member.stop().await;
    });
}

/// A member that stops removes the clients that wait there from the queues.
#[test]
fn a_stop_ends_waiting_requests() {
    block_on(async {
        let mut members = Member::cluster("stop-queue").await;
        let (a, b, c) =
            (lease(&members[0], 60).await, lease(&members[0], 60).await, lease(&members[0], 60).await);
        let channel = members[0].channel().await;
        LockClient::new(channel.clone()).lock(lock("l", a)).await.expect("the lock");
        let (mut lb, mut l0) = (LockClient::new(channel.clone()), LockClient::new(channel.clone()));
        let mut election = ElectionClient::new(channel.clone());
        election.campaign(campaign(a, "1")).await.expect("leads");
        let mut second = Box::pin(lb.lock(lock("l", b)));
        let mut third = Box::pin(l0.lock(lock("l", 0)));
        let mut campaigning = Box::pin(election.campaign(campaign(c, "2")));
        assert!(is_waiting(&mut second).await && is_waiting(&mut third).await);
        assert!(is_waiting(&mut campaigning).await);
        assert_eq!((queue(&members[1], "l").await.len(), queue(&members[1], "e").await.len()), (3, 2));
        let stopped = members.remove(0);
        let (second, third, campaigning, ()) =
            futures_util::join!(second, third, campaigning, stopped.stop());
        let end = refused_with(Code::Unavailable, "etcdserver: server stopped");
        assert_eq!([refusal(second), refusal(third)], [end.clone(), end.clone()]);
        assert_eq!(refusal(campaigning), end);
        assert_eq!(queue(&members[0], "l").await, [format!("l/{a:x}")]);
        assert_eq!(queue(&members[0], "e").await, [format!("e/{a:x}")]);
        for member in members {
            member.stop().await;
        }
    });
}

#[test]
fn a_stop_of_the_only_member_empties_its_queues() {
    block_on(async {
        let member = Member::start("stop-alone", 1).await;
        let (a, b) = (lease(&member, 60).await, lease(&member, 60).await);
        let client = async || LockClient::new(member.channel().await);
        client().await.lock(lock("l", a)).await.expect("the lock");
        let mut waiting = Vec::new();
        for lease in [b, 0, 0, 0] {
            let mut client = client().await;
            waiting.push(Box::pin(async move { refusal(client.lock(lock("l", lease)).await) }));
        }
        assert!(is_waiting(&mut futures_util::future::select_all(&mut waiting)).await);
        assert_eq!(queue(&member, "l").await.len(), 5);
        let node = member.node.clone();
        let (ends, ()) = futures_util::join!(futures_util::future::join_all(waiting), member.stop());
        assert_eq!(ends, vec![refused_with(Code::Unavailable, "etcdserver: server stopped"); 4]);
        let range = convert::range(pb::RangeRequest { range_end: "m".into(), ..get("l") }).expect("valid");
        assert_eq!(
            (node.inspect().range(&range).expect("readable").count, node.inspect().leases().iter().count()),
            (1, 2)
        );
    });
}

/// etcd:E6, etcd:E7.
#[test]
fn errors_and_own_leases() {
    block_on(async {
        let member = Member::start("sessions", 1).await;
        let channel = member.channel().await;
        let mut locks = LockClient::new(channel.clone());
        let text = "etcdserver: requested lease not found";
        assert_eq!(refusal(locks.lock(lock("l", 12345)).await), unknown(text));
        let held = locks.lock(lock("l", 0)).await.expect("the lock").into_inner();
        let leases =
            member.node.granted_leases(RequestContext::default(), |ids, _| ids).await.expect("a list");
        assert_eq!(leases.len(), 1);
        assert_eq!(held.key, format!("l/{:x}", leases[0]));
        let left = member
            .node
            .lease_time_to_live(leases[0], false, RequestContext::default(), |found, _| found)
            .await
            .expect("a lease");
        assert_eq!(left.expect("it lives").granted_ttl, 60);
        let nothing = locks.unlock(lpb::UnlockRequest::default()).await;
        assert_eq!(refusal(nothing), unknown("etcdserver: key is not provided"));
        member.stop().await;
    });
}
