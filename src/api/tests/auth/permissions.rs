//! The permissions that the methods need, service by service (docs/operate/auth.md).

use super::*;

/// One message. The stream stays open behind it.
fn open_stream<T: Send + 'static>(message: T) -> impl futures_util::Stream<Item = T> + Send + 'static {
    use futures_util::StreamExt;
    futures_util::stream::iter([message]).chain(futures_util::stream::pending())
}

fn create_request(key: &str, end: &str, start: i64) -> pb::WatchRequest {
    let create = pb::WatchCreateRequest {
        key: key.to_string().into(),
        range_end: end.to_string().into(),
        start_revision: start,
        ..Default::default()
    };
    pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) }
}

/// The reason why a new watcher is cancelled, empty if it is not.
async fn cancel_reason(member: &Member, token: Option<&str>, key: &str, end: &str, start: i64) -> String {
    let requests = open_stream(create_request(key, end, start));
    let request = match token {
        Some(token) => with(token, requests),
        None => Request::new(requests),
    };
    let mut watch = WatchClient::new(member.channel().await);
    let mut responses = watch.watch(request).await.expect("a stream").into_inner();
    let first = responses.message().await.expect("no error").expect("a response");
    assert!(first.created && first.canceled != first.cancel_reason.is_empty());
    assert_eq!(first.watch_id, if first.canceled { -1 } else { 0 });
    first.cancel_reason
}

/// etcd:W12.
#[test]
fn watches() {
    block_on(async {
        let member = start("auth-watch", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let denied = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
        let nobody = "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
        let bad = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
        let compacted = "etcdserver: mvcc: required revision has been compacted";
        let (ann, root) = (Some(ann.as_str()), Some(root.as_str()));
        let cases = [
            (ann, "a", "c", 0, ""),
            (ann, "c", "", 0, denied),
            // GHSA-xg4h-6gfc-h4m8: all keys from `a` on are more than the key `a`.
            (ann, "a", "\0", 0, denied),
            (ann, "", "", 0, denied),
            (ann, "a", "d", 0, denied),
            (root, "", "\0", 0, ""),
            (None, "a", "", 0, nobody),
            (Some("x.1"), "a", "", 0, bad),
            // etcd:W9 comes before etcd:W12, and etcd:W12 before etcd:W3.
            (ann, "z", "", -1, compacted),
            (ann, "z", "y", 0, denied),
        ];
        for (token, key, end, start, expected) in cases {
            let reason = cancel_reason(&member, token, key, end, start).await;
            assert_eq!(reason, expected, "{token:?} {key:?} {end:?} {start}");
        }
        member.stop().await;
    });
}

/// Opens a stream with a watcher for each of `keys`.
async fn watch_keys(member: &Member, token: &str, keys: &[&str]) -> tonic::Streaming<pb::WatchResponse> {
    use futures_util::StreamExt;
    let creates: Vec<_> = keys.iter().map(|key| create_request(key, "", 0)).collect();
    let requests = futures_util::stream::iter(creates).chain(futures_util::stream::pending());
    let mut watch = WatchClient::new(member.channel().await);
    let mut responses = watch.watch(with(token, requests)).await.expect("a stream").into_inner();
    for _ in keys {
        assert!(!responses.message().await.expect("no error").expect("a response").canceled);
    }
    responses
}

/// The next response cancels `watch_id` with `error`.
async fn assert_revoked(responses: &mut tonic::Streaming<pb::WatchResponse>, watch_id: i64, error: &str) {
    let response =
        crate::runtime::timeout::<TestRuntime, _>(Duration::from_secs(1), responses.message()).await;
    let response = response.expect("a cancellation").expect("no error").expect("a response");
    assert!(response.canceled && response.cancel_reason.ends_with(error), "{response:?}");
    assert_eq!((response.watch_id, response.events.len()), (watch_id, 0));
}

/// etcd:A17.
#[test]
fn a_watch_ends_with_its_permission() {
    block_on(async {
        let member = start("auth-watch-revoke", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let perm = Some(permission(authpb::permission::Type::Read, "x", ""));
        let grant = pb::AuthRoleGrantPermissionRequest { name: "r".into(), perm };
        auth.role_grant_permission(with(&root, grant)).await.expect("granted");
        let mut responses = watch_keys(&member, &ann, &["x", "a"]).await;
        let revoke =
            pb::AuthRoleRevokePermissionRequest { role: "r".into(), key: "x".into(), ..Default::default() };
        auth.role_revoke_permission(with(&root, revoke)).await.expect("revoked");
        assert_revoked(&mut responses, 0, DENIED).await;
        for key in ["x", "a"] {
            member.kv().await.put(with(&root, put(key, "1"))).await.expect("put");
        }
        let response = responses.message().await.expect("no error").expect("an event");
        assert_eq!((response.watch_id, response.events.len()), (1, 1));
        let change = pb::AuthUserChangePasswordRequest {
            name: "ann".into(),
            password: "new".into(),
            ..Default::default()
        };
        auth.user_change_password(with(&root, change)).await.expect("changed");
        assert_revoked(&mut responses, 1, BAD_TOKEN).await;
        member.stop().await;
    });
}

#[test]
fn enabling_authentication_ends_anonymous_watches() {
    block_on(async {
        let member = start("auth-watch-enable", |_| {}).await;
        let mut responses = watch_keys(&member, "ignored", &["a"]).await;
        set_up(&member).await;
        assert_revoked(&mut responses, 0, NO_USER).await;
        member.stop().await;
    });
}

#[test]
fn streams_of_stored_data_end_with_their_permission() {
    block_on(async {
        crate::tests::BUFFER_BYTES.set(64 * 1024);
        let member = start("auth-streams", |config| config.max_request_bytes = 200_000).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let grant = pb::AuthUserGrantRoleRequest { user: "ann".into(), role: "root".into() };
        auth.user_grant_role(with(&root, grant)).await.expect("granted");
        let (mut kv, value) = (member.kv().await, "v".repeat(100_000));
        for number in 0..100 {
            kv.put(with(&root, put(&format!("x{number}"), &value))).await.expect("put");
        }
        let all = pb::RangeRequest { key: "x".into(), range_end: "y".into(), ..Default::default() };
        let range = member.kv().await.range_stream(with(&ann, all)).await.expect("a stream").into_inner();
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        let snapshot =
            maintenance.snapshot(with(&ann, pb::SnapshotRequest {})).await.expect("a stream").into_inner();
        let revoke = pb::AuthUserRevokeRoleRequest { name: "ann".into(), role: "root".into() };
        auth.user_revoke_role(with(&root, revoke)).await.expect("revoked");
        use futures_util::TryStreamExt;
        assert_eq!(range.try_collect::<Vec<_>>().await.map(drop).expect_err("revoked").message(), DENIED);
        assert_eq!(snapshot.try_collect::<Vec<_>>().await.map(drop).expect_err("revoked").message(), DENIED);
        member.stop().await;
    });
}

#[test]
fn denied_requests_stay_out_of_the_log() {
    block_on(async {
        let member = start("auth-denied-log", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (ann, mut kv) = (login(&mut auth, "ann").await, member.kv().await);
        let applied = || member.node.inspect_status().0.raft_applied_index;
        let before = applied();
        let delete = pb::DeleteRangeRequest { key: "x".into(), ..Default::default() };
        let lock = lpb::LockRequest { name: "x".into(), lease: 0 };
        let errors = [
            kv.put(with(&ann, put("x", "1"))).await.err(),
            kv.delete_range(with(&ann, delete)).await.err(),
            auth.role_add(with(&ann, pb::AuthRoleAddRequest { name: "mine".into() })).await.err(),
            LockClient::new(member.channel().await).lock(with(&ann, lock)).await.err(),
        ];
        errors.iter().for_each(|error| assert_eq!(error.as_ref().map(tonic::Status::message), Some(DENIED)));
        assert_eq!(applied(), before);
        kv.put(with(&ann, put("a", "1"))).await.expect("permitted");
        assert_eq!(applied(), before + 1);
        member.stop().await;
    });
}

/// etcd:A8, etcd:L5–L7.
#[test]
fn leases() {
    block_on(async {
        let member = start("auth-leases", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let mut leases = LeaseClient::new(member.channel().await);
        let mut kv = member.kv().await;
        let denied = refused_with(Code::PermissionDenied, DENIED);
        leases.lease_grant(with(&ann, pb::LeaseGrantRequest { id: 7, ttl: 60 })).await.expect("granted");
        let on_lease = |key| pb::PutRequest { lease: 7, ..put(key, "1") };
        let left = |keys| pb::LeaseTimeToLiveRequest { id: 7, keys };
        let all = || pb::LeaseLeasesRequest {};
        let revoke = || pb::LeaseRevokeRequest { id: 7 };
        let renew = async |client: &mut LeaseClient<GrpcChannel>| {
            let requests = with(&ann, open_stream(pb::LeaseKeepAliveRequest { id: 7 }));
            let mut responses = client.lease_keep_alive(requests).await.expect("a stream").into_inner();
            responses.message().await.map(|response| response.expect("a response").ttl)
        };

        kv.put(with(&ann, on_lease("a"))).await.expect("her key");
        assert_eq!(renew(&mut leases).await.expect("her keys only"), 60);
        let found = leases.lease_time_to_live(with(&ann, left(true))).await.expect("her keys only");
        assert_eq!(found.into_inner().keys, ["a"]);

        kv.put(with(&root, on_lease("z"))).await.expect("put");
        assert_eq!(refusal(renew(&mut leases).await), denied);
        assert_eq!(refusal(leases.lease_time_to_live(with(&ann, left(true))).await), denied);
        leases.lease_time_to_live(with(&ann, left(false))).await.expect("a response without keys");
        assert_eq!(refusal(leases.lease_leases(with(&ann, all())).await), denied);
        assert_eq!(leases.lease_leases(with(&root, all())).await.expect("all").into_inner().leases.len(), 1);
        assert_eq!(refusal(leases.lease_revoke(with(&ann, revoke())).await), denied);
        leases.lease_revoke(with(&root, revoke())).await.expect("revoked");
        member.stop().await;
    });
}

/// etcd:MA14.
#[test]
fn maintenance_and_members() {
    block_on(async {
        let member = start("auth-maintenance", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let denied = refused_with(Code::PermissionDenied, DENIED);
        let mut maintenance = MaintenanceClient::new(member.channel().await);
        maintenance.status(with(&ann, pb::StatusRequest {})).await.expect("any user");
        maintenance.alarm(with(&ann, pb::AlarmRequest::default())).await.expect("any user");
        let mut cluster = ClusterClient::new(member.channel().await);
        let members = pb::MemberListRequest { linearizable: true };
        cluster.member_list(with(&ann, members)).await.expect("any user");
        let add = pb::MemberAddRequest::default;
        assert_eq!(refusal(cluster.member_add(with(&ann, add())).await), denied);
        let refused = cluster.member_add(with(&root, add())).await.expect_err("no peer URL");
        assert_eq!(refused.code(), Code::InvalidArgument);

        let hash = || pb::HashKvRequest { revision: 0 };
        assert_eq!(refusal(maintenance.hash_kv(with(&ann, hash())).await), denied);
        maintenance.hash_kv(with(&root, hash())).await.expect("root");
        assert_eq!(refusal(maintenance.defragment(with(&ann, pb::DefragmentRequest {})).await), denied);
        let activate = pb::AlarmRequest { action: 1, member_id: 0, alarm: 1 };
        assert_eq!(refusal(maintenance.alarm(with(&ann, activate)).await), denied);
        assert_eq!(refusal(maintenance.hash(with(&ann, pb::HashRequest {})).await), denied);
        assert_eq!(refusal(maintenance.snapshot(with(&ann, pb::SnapshotRequest {})).await), denied);
        let move_leader = pb::MoveLeaderRequest { target_id: 1 };
        assert_eq!(refusal(maintenance.move_leader(with(&ann, move_leader)).await), denied);
        assert_eq!(refusal(maintenance.downgrade(with(&ann, pb::DowngradeRequest::default())).await), denied);
        member.stop().await;
    });
}

/// etcd:C6, etcd:T14.
#[test]
fn compactions_ranges_and_transactions() {
    block_on(async {
        let member = start("auth-kv", |_| {}).await;
        let mut auth = set_up(&member).await;
        let ann = login(&mut auth, "ann").await;
        let denied = refused_with(Code::PermissionDenied, DENIED);
        let mut kv = member.kv().await;
        let compact = pb::CompactionRequest { revision: 1, physical: false };
        assert_eq!(refusal(kv.compact(with(&ann, compact)).await), denied);
        let all = || pb::RangeRequest { key: "a".into(), range_end: "\0".into(), ..Default::default() };
        assert_eq!(refusal(kv.range(with(&ann, all())).await), denied);
        assert_eq!(refusal(kv.range_stream(with(&ann, all())).await), denied);
        let serializable = pb::RangeRequest { serializable: true, ..all() };
        assert_eq!(refusal(kv.range(with(&ann, serializable)).await), denied);
        let read_only = pb::TxnRequest {
            success: vec![pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(all())) }],
            ..Default::default()
        };
        assert_eq!(refusal(kv.txn(with(&ann, read_only)).await), denied);
        let compare = pb::TxnRequest {
            compare: vec![pb::Compare { key: "z".into(), ..Default::default() }],
            ..Default::default()
        };
        assert_eq!(refusal(kv.txn(with(&ann, compare)).await), denied);
        member.stop().await;
    });
}

/// etcd:E6.
#[test]
fn locks_and_elections() {
    block_on(async {
        let member = start("auth-concurrency", |_| {}).await;
        let mut auth = set_up(&member).await;
        let ann = login(&mut auth, "ann").await;
        let denied = refused_with(Code::Unknown, DENIED);
        let mut elections = ElectionClient::new(member.channel().await);
        let campaign =
            |name: &str| epb::CampaignRequest { name: name.to_string().into(), ..Default::default() };
        assert_eq!(refusal(elections.campaign(with(&ann, campaign("z"))).await), denied);
        let bad = with("x.1", campaign("a"));
        assert_eq!(refusal(elections.campaign(bad).await), refused_with(Code::Unknown, BAD_TOKEN));
        let won = elections.campaign(with(&ann, campaign("a"))).await.expect("below her keys").into_inner();
        let other = epb::LeaderRequest { name: "z".into() };
        let mut observed = elections.observe(with(&ann, other)).await.expect("a stream").into_inner();
        assert!(observed.message().await.expect("no error").is_none(), "the stream ends without a message");
        elections.resign(with(&ann, epb::ResignRequest { leader: won.leader })).await.expect("resigned");

        let mut locks = LockClient::new(member.channel().await);
        let lock = |name: &str| lpb::LockRequest { name: name.to_string().into(), lease: 0 };
        let held = locks.lock(with(&ann, lock("b"))).await.expect("below her keys").into_inner();
        assert_eq!(refusal(locks.lock(with(&ann, lock("z"))).await), denied);
        locks.unlock(with(&ann, lpb::UnlockRequest { key: held.key })).await.expect("unlocked");
        member.stop().await;
    });
}

/// A token that is revoked while its client waits for a lock does not get the lock.
#[test]
fn a_revoked_token_loses_its_place_in_a_queue() {
    block_on(async {
        let member = start("auth-waiting", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let channel = member.channel().await;
        let lock = || lpb::LockRequest { name: "b".into(), lease: 0 };
        let held =
            LockClient::new(channel.clone()).lock(with(&root, lock())).await.expect("free").into_inner();
        let mut waiting = LockClient::new(channel.clone());
        let waiting = TestRuntime::spawn("waiting", async move { waiting.lock(with(&ann, lock())).await });
        let below = || pb::RangeRequest { key: "b/".into(), range_end: "b0".into(), ..Default::default() };
        while member.kv().await.range(with(&root, below())).await.expect("all").into_inner().count < 2 {
            TestRuntime::sleep(Duration::from_millis(5)).await;
        }
        let name = "ann".to_string();
        let change = pb::AuthUserChangePasswordRequest { name, password: "new".into(), ..Default::default() };
        auth.user_change_password(with(&root, change)).await.expect("changed");
        LockClient::new(channel)
            .unlock(with(&root, lpb::UnlockRequest { key: held.key }))
            .await
            .expect("unlocked");
        assert_eq!(refusal(waiting.await.expect("it ends")), refused_with(Code::Unknown, BAD_TOKEN));
        member.stop().await;
    });
}
