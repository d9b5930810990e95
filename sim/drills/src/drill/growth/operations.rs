//! The operations whose cost is compared between a small store and a large one.

use etched_proto::{etcdserverpb as pb, etchedpb, v3electionpb, v3lockpb};
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request as Op;
use pb::watch_request::RequestUnion;
use sim_workloads::clients::transport::plain;

use super::super::examiner::{DELETE, KEEP_ALIVE, RANGE, STATUS, TXN, delete, put, range, txn};
use super::Action;
use super::client::{Done, TXN_OPS};
use super::dimensions::{BUSY, DATA, HOT, watch, watcher};
use super::requests::{
    GRANT_LEASE, GRANT_PERMISSION, GRANT_ROLE, PUT, REVOKE_LEASE, REVOKE_PERMISSION, ROLE_ADD, ROLE_DELETE,
    USER_ADD, USER_DELETE, end_of, membership, permission, prefix_range, revocation, role,
    user_without_password,
};
use super::subject::{LEASE, Subject, TTL, USER, log_in};

/// Before nearly all keys.
const EARLY_REVISION: i64 = 2;
/// Enough for a transaction that scans the data once for each to take many turns.
const SCANS: usize = 16;

const HISTORY: &str = "/etchedpb.Insight/History";
const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";

type Operations = &'static [(&'static str, Action)];

macro_rules! operations {
    ($($name:literal: |$it:ident| $run:expr;)+) => { &[$(($name, |$it| Box::pin($run)),)+] };
}

/// Those that touch little, so that their cost must hardly depend on the rest.
pub const SMALL: Operations = operations! {
    "a put": |it| it.user.send(PUT, pb::PutRequest { prev_kv: true, ..put(HOT, 8) });
    "a put with a lease": |it| it.user.send(PUT, pb::PutRequest { lease: LEASE, ..put("/data/leased", 8) });
    "a get": |it| it.user.send(RANGE, range(HOT));
    "a get at an old revision": |it| it.user.send(RANGE, pb::RangeRequest { revision: EARLY_REVISION, ..range(HOT) });
    "a denied get": |it| get_denied(it);
    "a delete": |it| put_and_delete(it);
    "a conditional put": |it| it.user.send(TXN, guarded(vec![exists(HOT, "")], Op::RequestPut(put(HOT, 8))));
    "a watcher": |it| watch_one_put(it);
    "a keep-alive": |it| keep_alive(it);
    "a TimeToLive": |it| it.user.send(TIME_TO_LIVE, pb::LeaseTimeToLiveRequest { id: LEASE, keys: false });
    "a new lease": |it| grant_and_revoke(it);
    "a free lock": |it| lock_and_unlock(it);
    "a login": |it| async { log_in(&it.user, USER).await.map(drop) };
    "a status": |it| it.root.send(STATUS, ());
    "a member list": |it| it.root.send("/etcdserverpb.Cluster/MemberList", ());
    "a v2 set": |it| fetch(it, "PUT", "/v2/keys/data/one");
    "a v2 get": |it| fetch(it, "GET", "/v2/keys/data/one");
    "a health check": |it| fetch(it, "GET", "/health");
};

/// Those that may touch everything once. A change of users or roles does, because it may end any stream.
pub const LARGE: Operations = operations! {
    "a list": |it| it.user.send(RANGE, prefix_range(DATA));
    "a streamed list": |it| it.user.send("/etcdserverpb.KV/RangeStream", prefix_range(DATA));
    "a page": |it| it.user.send(RANGE, pb::RangeRequest { limit: 10, ..prefix_range(DATA) });
    "a count": |it| it.user.send(RANGE, pb::RangeRequest { count_only: true, ..prefix_range(DATA) });
    "a list at an old revision": |it| it.user.send(RANGE, old_list());
    "a list sorted by revision": |it| it.user.send(RANGE, sorted(SortTarget::Mod));
    "a list sorted by value": |it| it.user.send(RANGE, sorted(SortTarget::Value));
    "a filtered list": |it| it.user.send(RANGE, pb::RangeRequest { max_mod_revision: 2, ..prefix_range(DATA) });
    "a list in JSON": |it| list_in_json(it);
    "old lists in a transaction": |it| it.user.send(TXN, txn(vec![Op::RequestRange(old_list()); SCANS], Vec::new()));
    "range compares for a read": |it| it.user.send(TXN, guarded(range_compares(), Op::RequestRange(range(HOT))));
    "range compares for a write": |it| it.user.send(TXN, guarded(range_compares(), Op::RequestPut(put(HOT, 8))));
    "nested range compares": |it| it.user.send(TXN, nested_compares());
    "a watch of the history": |it| watch_history(it);
    "changes of watched keys": |it| change_busy_keys(it);
    "progress requests": |it| request_progress(it);
    "a lease's keys": |it| it.user.send(TIME_TO_LIVE, pb::LeaseTimeToLiveRequest { id: LEASE, keys: true });
    "a list of leases": |it| it.root.send("/etcdserverpb.Lease/LeaseLeases", ());
    "an election": |it| campaign(it);
    "a change of permissions": |it| grant_and_revoke_permission(it);
    "a change of users": |it| add_and_delete_user(it);
    "a list of users": |it| it.root.send("/etcdserverpb.Auth/UserList", ());
    "a list of roles": |it| it.root.send("/etcdserverpb.Auth/RoleList", ());
    "a user's roles": |it| it.root.send("/etcdserverpb.Auth/UserGet", pb::AuthUserGetRequest { name: USER.into() });
    "a role's permissions": |it| it.root.send("/etcdserverpb.Auth/RoleGet", pb::AuthRoleGetRequest { role: USER.into() });
    "a v2 list": |it| fetch(it, "GET", "/v2/keys/?recursive=true&sorted=true");
    "a scrape": |it| fetch(it, "GET", "/metrics");
    "a usage report": |it| it.root.send("/etchedpb.Insight/Usage", etchedpb::UsageRequest::default());
    "an activity report": |it| it.root.send("/etchedpb.Insight/Activity", etchedpb::ActivityRequest::default());
    "a key's history": |it| it.user.send(HISTORY, history(HOT, ""));
    "a prefix's history": |it| it.user.send(HISTORY, history(DATA, &end_of(DATA)));
    "a hash": |it| it.root.send("/etcdserverpb.Maintenance/Hash", ());
    "a hash of the keys": |it| it.root.send("/etcdserverpb.Maintenance/HashKV", ());
    "a snapshot": |it| it.root.send("/etcdserverpb.Maintenance/Snapshot", ());
};

/// Those that end what is connected to the first process.
pub const LAST: Operations = operations! {
    "the exit of all clients": |it| async { it.streams.clear(); it.calls.clear(); Ok(()) };
};

/// Those that start from recovered data, and in the end remove it.
pub const AFTER_RESTART: Operations = operations! {
    "an old list after a restart": |it| it.user.send(RANGE, old_list());
    "a defragmentation": |it| defragment(it);
    "a learner's catch-up": |it| it.catch_up_learner();
    "the revocation of a lease": |it| it.user.send(REVOKE_LEASE, pb::LeaseRevokeRequest { id: LEASE });
    "a delete of a prefix": |it| it.user.send(DELETE, prefix_delete(DATA));
    "a v2 delete of a directory": |it| fetch(it, "DELETE", "/v2/keys/data?recursive=true");
    "a compaction": |it| compact(it);
};

fn history(key: &str, range_end: &str) -> etchedpb::HistoryRequest {
    etchedpb::HistoryRequest {
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
        ..Default::default()
    }
}

fn prefix_delete(prefix: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { range_end: end_of(prefix).into(), prev_kv: true, ..delete(prefix) }
}

fn old_list() -> pb::RangeRequest {
    pb::RangeRequest { revision: EARLY_REVISION, ..prefix_range(DATA) }
}

fn sorted(target: SortTarget) -> pb::RangeRequest {
    let (sort_order, sort_target) = (SortOrder::Descend.into(), target.into());
    pb::RangeRequest { sort_order, sort_target, ..prefix_range(DATA) }
}

/// A compare that holds for every key, and so has to visit all of them.
fn exists(key: &str, range_end: &str) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Greater.into(),
        target: CompareTarget::Version.into(),
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
        target_union: Some(TargetUnion::Version(0)),
    }
}

fn range_compares() -> Vec<pb::Compare> {
    (0..SCANS).map(|n| exists(DATA, &format!("{DATA}z{n}"))).collect()
}

fn guarded(compare: Vec<pb::Compare>, operation: Op) -> pb::TxnRequest {
    pb::TxnRequest { compare, ..txn(vec![operation], Vec::new()) }
}

fn nested_compares() -> pb::TxnRequest {
    let innermost = txn(vec![Op::RequestPut(put(HOT, 8))], Vec::new());
    range_compares()
        .into_iter()
        .fold(innermost, |inner, compare| guarded(vec![compare], Op::RequestTxn(inner)))
}

/// Also saves a checkpoint.
pub async fn defragment(it: &Subject) -> Done {
    it.root.send("/etcdserverpb.Maintenance/Defragment", ()).await
}

async fn fetch(it: &Subject, method: &str, target: &str) -> Done {
    it.user.fetch_all(vec![plain::request(method, target, &[], plain::whole(""))]).await
}

async fn list_in_json(it: &Subject) -> Done {
    let headers = [("authorization", it.user.token.as_deref().unwrap_or_default())];
    // From "/data/" to "/data0".
    let body = plain::whole(r#"{"key":"L2RhdGEv","range_end":"L2RhdGEw"}"#);
    it.user.fetch_all(vec![plain::request("POST", "/v3/kv/range", &headers, body)]).await
}

async fn get_denied(it: &Subject) -> Done {
    match it.user.send(RANGE, range("secret")).await {
        Err(error) if error.ends_with("permission denied") => Ok(()),
        other => Err(format!("the outcome is {other:?}")),
    }
}

async fn put_and_delete(it: &Subject) -> Done {
    it.user.send(PUT, put("/data/brief", 8)).await?;
    it.user.send(DELETE, delete("/data/brief")).await
}

async fn watch_one_put(it: &Subject) -> Done {
    let mut stream = watch(&it.user, vec![watcher("/watched/", "/watched0")]).await?;
    it.user.send(PUT, put("/watched/key", 8)).await?;
    stream.receive::<pb::WatchResponse>().await.map(drop)
}

/// Reads all events up to a new one.
async fn watch_history(it: &Subject) -> Done {
    let last = it.user.ask::<pb::PutResponse>(PUT, &put(HOT, 8)).await?.header.unwrap_or_default().revision;
    let watcher = pb::WatchCreateRequest { start_revision: 1, prev_kv: true, ..watcher(DATA, &end_of(DATA)) };
    let mut stream = watch(&it.user, vec![watcher]).await?;
    let is_last =
        |event: &etched_proto::mvccpb::Event| event.kv.as_ref().is_some_and(|kv| kv.mod_revision == last);
    while !stream.receive::<pb::WatchResponse>().await?.events.iter().any(is_last) {}
    Ok(())
}

async fn change_busy_keys(it: &Subject) -> Done {
    it.user.write_each(10 * TXN_OPS, |n| Op::RequestPut(put(&format!("{BUSY}{n}"), 8))).await?;
    it.user.send(DELETE, prefix_delete(BUSY)).await
}

async fn request_progress(it: &mut Subject) -> Done {
    let request_union = Some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
    for stream in &mut it.canceling {
        stream.send(&[pb::WatchRequest { request_union: request_union.clone() }])?;
        stream.receive::<pb::WatchResponse>().await?;
    }
    Ok(())
}

async fn keep_alive(it: &Subject) -> Done {
    let mut stream = it.user.open(KEEP_ALIVE, vec![pb::LeaseKeepAliveRequest { id: LEASE }]).await?;
    stream.receive::<pb::LeaseKeepAliveResponse>().await.map(drop)
}

async fn grant_and_revoke(it: &Subject) -> Done {
    it.user.send(GRANT_LEASE, pb::LeaseGrantRequest { id: 2, ttl: TTL }).await?;
    it.user.send(REVOKE_LEASE, pb::LeaseRevokeRequest { id: 2 }).await
}

async fn lock_and_unlock(it: &Subject) -> Done {
    let request = v3lockpb::LockRequest { name: "/free".into(), lease: LEASE };
    let v3lockpb::LockResponse { key, .. } = it.user.ask("/v3lockpb.Lock/Lock", &request).await?;
    it.user.send("/v3lockpb.Lock/Unlock", v3lockpb::UnlockRequest { key }).await
}

async fn campaign(it: &Subject) -> Done {
    let request = v3electionpb::CampaignRequest { name: "/vote".into(), lease: LEASE, value: "v".into() };
    it.user.send("/v3electionpb.Election/Campaign", request).await?;
    it.user.send("/v3electionpb.Election/Leader", v3electionpb::LeaderRequest { name: "/vote".into() }).await
}

async fn grant_and_revoke_permission(it: &Subject) -> Done {
    it.root.send(GRANT_PERMISSION, permission(USER, "brief/")).await?;
    it.root.send(REVOKE_PERMISSION, revocation(USER, "brief/")).await?;
    // This pays for whatever the change has made stale.
    it.user.send(PUT, pb::PutRequest { lease: LEASE, ..put("/data/leased", 8) }).await
}

async fn add_and_delete_user(it: &Subject) -> Done {
    let name = "brief";
    it.root.send(USER_ADD, user_without_password(name)).await?;
    it.root.send(ROLE_ADD, role(name)).await?;
    it.root.send(GRANT_ROLE, membership(name, name)).await?;
    it.root.send(ROLE_DELETE, pb::AuthRoleDeleteRequest { role: name.into() }).await?;
    it.root.send(USER_DELETE, pb::AuthUserDeleteRequest { name: name.into() }).await
}

async fn compact(it: &Subject) -> Done {
    let revision =
        it.user.ask::<pb::PutResponse>(PUT, &put(HOT, 8)).await?.header.unwrap_or_default().revision;
    it.root.send("/etcdserverpb.KV/Compact", pb::CompactionRequest { revision, physical: true }).await
}
