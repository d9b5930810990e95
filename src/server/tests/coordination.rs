//! Locks and elections over real gRPC.

use etched_proto::v3electionpb as epb;
use etched_proto::v3electionpb::election_client::ElectionClient;
use etched_proto::v3lockpb as lpb;
use etched_proto::v3lockpb::lock_client::LockClient;
use tonic::Request;

use super::*;
use crate::node::api::RequestContext;
use crate::server::convert;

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

#[test]
fn a_client_that_loses_its_key_fails_without_waiting_for_the_holder() {
    block_on(async {
        let member = Member::start("lost-key", 1).await;
        let channel = member.channel().await;
        let (mut locks, mut elections) = (LockClient::new(channel.clone()), ElectionClient::new(channel));
        let holder = lease(&member, 600).await;
        locks.lock(lock("l", holder)).await.expect("the lock");
        elections.campaign(campaign(holder, "1")).await.expect("leads");
        for is_revoked in [true, false] {
            let id = lease(&member, 600).await;
            let lose_keys = async {
                while queue(&member, "l").await.len() + queue(&member, "e").await.len() < 4 {
                    TestRuntime::sleep(Duration::from_millis(10)).await;
                }
                if is_revoked {
                    return revoke(&member, id).await;
                }
                for name in ["l", "e"] {
                    let delete =
                        pb::DeleteRangeRequest { key: format!("{name}/{id:x}").into(), ..Default::default() };
                    member.kv().await.delete_range(delete).await.expect("deleted");
                }
            };
            let (locked, elected, ()) = futures_util::join!(
                locks.lock(lock("l", id)),
                elections.campaign(campaign(id, "2")),
                lose_keys
            );
            assert_eq!(refusal(locked), unknown("mutex: session is expired"));
            assert_eq!(refusal(elected), unknown("mutex: session is expired"));
        }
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

/// etcd:E1.
#[test]
fn keys_of_negative_leases_are_signed() {
    block_on(async {
        let member = Member::start("negative", 1).await;
        member.node.lease_grant(-77, 60, RequestContext::default()).await.expect("a lease");
        let held = LockClient::new(member.channel().await).lock(lock("l", -77)).await.expect("the lock");
        assert_eq!(held.into_inner().key, "l/-4d");
        member.stop().await;
    });
}

#[test]
fn clients_that_give_up_leave_the_queue() {
    block_on(async {
        let member = Member::start("gives-up", 1).await;
        let channel = member.channel().await;
        let client = || LockClient::new(channel.clone());
        let (a, b, c) = (lease(&member, 60).await, lease(&member, 60).await, lease(&member, 60).await);
        let first = client().lock(lock("l", a)).await.expect("the lock").into_inner();
        // The deadline of a client passes.
        let mut request = Request::new(lock("l", b));
        request.set_timeout(Duration::from_millis(200));
        let code = refusal(client().lock(request).await).0;
        assert!(matches!(code, Code::DeadlineExceeded | Code::Cancelled), "{code:?}");
        // Two clients cancel their requests, one with a lease and one without.
        for lease in [b, 0] {
            let mut kb = client();
            let mut waiting = Box::pin(kb.lock(lock("l", lease)));
            assert!(is_waiting(&mut waiting).await);
        }
        while queue(&member, "l").await.len() > 1 {
            TestRuntime::sleep(Duration::from_millis(5)).await;
        }
        // The lease that the member granted for the last client is revoked.
        while member.node.leases(RequestContext::default()).expect("a list").0.len() > 3 {
            TestRuntime::sleep(Duration::from_millis(5)).await;
        }
        // The lease of a client is revoked while it waits.
        let mut kc = client();
        let mut waiting = Box::pin(kc.lock(lock("l", c)));
        assert!(is_waiting(&mut waiting).await);
        revoke(&member, c).await;
        client().unlock(lpb::UnlockRequest { key: first.key }).await.expect("unlocked");
        assert_eq!(refusal(waiting.await), unknown("mutex: session is expired"));
        member.stop().await;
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
        let leases = member.node.leases(RequestContext::default()).expect("a list").0;
        assert_eq!(leases.len(), 1);
        assert_eq!(held.key, format!("l/{:x}", leases[0]));
        let (left, _) = member
            .node
            .lease_time_to_live(leases[0], false, RequestContext::default())
            .await
            .expect("a lease");
        assert_eq!(left.expect("it lives").granted_ttl, 60);
        let nothing = locks.unlock(lpb::UnlockRequest::default()).await;
        assert_eq!(refusal(nothing), unknown("etcdserver: key is not provided"));
        member.stop().await;
    });
}

/// etcd:E2, etcd:E3, etcd:E4.
#[test]
fn elections() {
    block_on(async {
        let member = Member::start("elections", 1).await;
        let channel = member.channel().await;
        let client = || ElectionClient::new(channel.clone());
        let name = || epb::LeaderRequest { name: "e".into() };
        assert_eq!(refusal(client().leader(name()).await), unknown("election: no leader"));
        let missing = unknown("\"leader\" field must be provided");
        assert_eq!(refusal(client().proclaim(epb::ProclaimRequest::default()).await), missing);
        assert_eq!(refusal(client().resign(epb::ResignRequest::default()).await), missing);

        let mut observed = client().observe(name()).await.expect("a stream").into_inner();
        let (a, b) = (lease(&member, 60).await, lease(&member, 60).await);
        let won = client().campaign(campaign(a, "a1")).await.expect("won").into_inner();
        let first = won.leader.expect("a leader key");
        assert_eq!((first.key.clone(), first.lease), (format!("e/{a:x}").into(), a));
        assert_eq!((first.name.as_ref(), first.rev), (&b"e"[..], won.header.expect("a header").revision));
        let mut observed_next = async || {
            let response = observed.message().await.expect("no error").expect("no end");
            let kv = response.kv.expect("a record");
            (String::from_utf8_lossy(&kv.value).into_owned(), kv.create_revision)
        };
        assert_eq!(observed_next().await, ("a1".to_owned(), first.rev));
        // A second campaign of the leader replaces its value.
        let again = client().campaign(campaign(a, "a2")).await.expect("won").into_inner();
        assert_eq!(again.leader.expect("a leader key").rev, first.rev);
        assert_eq!(observed_next().await, ("a2".to_owned(), first.rev));
        let proclaim = |leader: &epb::LeaderKey, value: &str| epb::ProclaimRequest {
            leader: Some(leader.clone()),
            value: value.to_owned().into(),
        };
        client().proclaim(proclaim(&first, "a3")).await.expect("proclaimed");
        assert_eq!(observed_next().await, ("a3".to_owned(), first.rev));
        let leader = client().leader(name()).await.expect("a leader").into_inner().kv.expect("a record");
        assert_eq!((leader.value.as_ref(), leader.lease), (&b"a3"[..], a));

        let mut kb = client();
        let mut next = Box::pin(kb.campaign(campaign(b, "b1")));
        assert!(is_waiting(&mut next).await);
        let resign = |leader: &epb::LeaderKey| epb::ResignRequest { leader: Some(leader.clone()) };
        client().resign(resign(&first)).await.expect("resigned");
        let second = next.await.expect("won").into_inner().leader.expect("a leader key");
        assert!(second.rev > first.rev);
        assert_eq!(observed_next().await, ("b1".to_owned(), second.rev));
        // The former leader can neither proclaim a value nor end the new leadership.
        assert_eq!(refusal(client().proclaim(proclaim(&first, "a4")).await), unknown("election: not leader"));
        client().resign(resign(&first)).await.expect("nothing to resign from");
        revoke(&member, b).await;
        assert_eq!(refusal(client().leader(name()).await), unknown("election: no leader"));
        member.stop().await;
    });
}
