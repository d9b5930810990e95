//! The ways in which a store and its clients can be large. No two of them multiply what clients receive.

use etched::runtime::Runtime;
use etched_proto::{etcdserverpb as pb, v3lockpb};
use pb::request_op::Request as Op;
use pb::watch_request::RequestUnion;
use sim_workloads::clients::transport::plain;
use sim_world::SimRuntime;

use super::super::examiner::{RANGE, WATCH, delete, pause, put};
use super::Action;
use super::client::{CONCURRENCY, Client, Done, Duplex};
use super::requests::{
    GRANT_LEASE, GRANT_PERMISSION, GRANT_ROLE, PUT, REVOKE_LEASE, REVOKE_PERMISSION, ROLE_ADD, ROLE_DELETE,
    USER_ADD, USER_DELETE, end_of, membership, permission, prefix_range, revocation, role,
    user_without_password,
};
use super::subject::{LEASE, Subject, TTL, USER};

/// The prefix of the keys that the dimensions add.
pub const DATA: &str = "/data/";
/// The key with many versions.
pub const HOT: &str = "/data/hot";
/// The only watched keys that change.
pub const BUSY: &str = "/busy/";
/// The first IDs of the leases of two dimensions.
const PLAIN_LEASES: i64 = 1 << 20;
const LOCK_LEASES: i64 = 2 << 20;

pub struct Dimension {
    pub name: &'static str,
    /// Its n when it is alone.
    pub size: u64,
    /// Adds [`Subject::n`] elements.
    pub add: Action,
    /// Removes half of them, one by one.
    pub halve: Option<Action>,
}

macro_rules! dimensions {
    (@action) => { None };
    (@action $action:expr) => { Some(|it| Box::pin($action(it))) };
    ($($name:literal, $size:literal: $add:ident $(, $halve:ident)?;)+) => {
        &[$(Dimension { name: $name, size: $size, add: |it| Box::pin($add(it)), halve: dimensions!(@action $($halve)?) },)+]
    };
}

/// Those that make history come before the watchers that resume.
pub const DIMENSIONS: &[Dimension] = dimensions! {
    "keys", 5000: add_keys;
    "versions of a key", 1000: add_versions;
    "deleted keys", 5000: add_deleted_keys;
    "keys of a lease", 5000: add_leased_keys;
    "leases", 1000: add_leases, revoke_leases;
    "lock waiters", 200: add_waiters, hand_lock_on;
    "v2 keys", 500: add_v2_keys, delete_v2_keys;
    "tenants", 500: add_tenants, delete_tenants;
    "roles of a user", 500: add_roles, delete_roles;
    "permissions of a role", 1000: add_permissions, revoke_permissions;
    "watchers of one key", 3000: watch_one_key, cancel_watchers;
    "watchers of prefixes", 3000: watch_prefixes, cancel_watchers;
    "watchers of nested ranges", 3000: watch_nested_ranges, cancel_watchers;
    "stalled watchers of busy keys", 500: watch_busy_keys;
    "resuming watchers", 1000: resume_watchers;
    "resuming streams", 200: resume_streams;
};

/// The numbers in no particular order, because an algorithm may favour sorted input.
fn scattered(number: u64) -> String {
    format!("{:08x}", (number as u32).wrapping_mul(0x9e37_79b1))
}

async fn add_keys(it: &mut Subject) -> Done {
    it.user.write_each(it.n, |n| Op::RequestPut(put(&format!("{DATA}k{}", scattered(n)), 8))).await
}

async fn add_versions(it: &mut Subject) -> Done {
    it.user.send_each(PUT, it.n, |_| put(HOT, 8)).await
}

async fn add_deleted_keys(it: &mut Subject) -> Done {
    let key = |n| format!("{DATA}d{}", scattered(n));
    it.user.write_each(it.n, |n| Op::RequestPut(put(&key(n), 8))).await?;
    it.user.write_each(it.n, |n| Op::RequestDeleteRange(delete(&key(n)))).await
}

async fn add_leased_keys(it: &mut Subject) -> Done {
    let leased = |n| pb::PutRequest { lease: LEASE, ..put(&format!("{DATA}l{}", scattered(n)), 8) };
    it.user.write_each(it.n, |n| Op::RequestPut(leased(n))).await
}

async fn grant_from(it: &Subject, first: i64) -> Done {
    it.user.send_each(GRANT_LEASE, it.n, |n| pb::LeaseGrantRequest { id: first + n as i64, ttl: TTL }).await
}

async fn revoke_from(it: &Subject, first: i64) -> Done {
    it.user.send_each(REVOKE_LEASE, it.n / 2, |n| pb::LeaseRevokeRequest { id: first + n as i64 }).await
}

async fn add_leases(it: &mut Subject) -> Done {
    grant_from(it, PLAIN_LEASES).await?;
    // The leader returns a lease that nobody renews after 750 ms. Those ticks belong to the cost of adding it.
    pause(1000).await;
    Ok(())
}

async fn revoke_leases(it: &mut Subject) -> Done {
    revoke_from(it, PLAIN_LEASES).await
}

async fn add_waiters(it: &mut Subject) -> Done {
    grant_from(it, LOCK_LEASES).await?;
    let (client, count) =
        (it.connect().await?, pb::RangeRequest { count_only: true, ..prefix_range("/lock/") });
    for n in 1..=it.n as i64 {
        let request = v3lockpb::LockRequest { name: "/lock".into(), lease: LOCK_LEASES + n - 1 };
        let call = client.call("/v3lockpb.Lock/Lock", &request);
        it.calls.push(SimRuntime::spawn("lock waiter", async move { call.await.map(drop) }));
        if n % CONCURRENCY as i64 == 0 || n == it.n as i64 {
            while it.user.ask::<pb::RangeResponse>(RANGE, &count).await?.count < n {
                pause(2).await;
            }
        }
    }
    Ok(())
}

async fn hand_lock_on(it: &mut Subject) -> Done {
    revoke_from(it, LOCK_LEASES).await
}

async fn change_v2_keys(it: &Subject, method: &str, n: u64) -> Done {
    let target = |n| format!("/v2/keys/data/{}?ttl={TTL}", scattered(n));
    it.user
        .fetch_all((0..n).map(|n| plain::request(method, &target(n), &[], plain::whole(""))).collect())
        .await
}

async fn add_v2_keys(it: &mut Subject) -> Done {
    change_v2_keys(it, "PUT", it.n).await
}

async fn delete_v2_keys(it: &mut Subject) -> Done {
    change_v2_keys(it, "DELETE", it.n / 2).await
}

async fn add_roles_named(it: &Subject, name: fn(u64) -> String) -> Done {
    it.root.send_each(ROLE_ADD, it.n, |n| role(&name(n))).await?;
    it.root.send_each(GRANT_PERMISSION, it.n, |n| permission(&name(n), &format!("/{}/", name(n)))).await
}

fn tenant(n: u64) -> String {
    format!("tenant-{}", scattered(n))
}

/// Each has a role of its own, and shares that of the ordinary user.
async fn add_tenants(it: &mut Subject) -> Done {
    it.root.send_each(USER_ADD, it.n, |n| user_without_password(&tenant(n))).await?;
    it.root.send_each(GRANT_ROLE, it.n, |n| membership(&tenant(n), USER)).await?;
    add_roles_named(it, tenant).await?;
    it.root.send_each(GRANT_ROLE, it.n, |n| membership(&tenant(n), &tenant(n))).await
}

async fn delete_tenants(it: &mut Subject) -> Done {
    it.root.send_each(ROLE_DELETE, it.n / 2, |n| pb::AuthRoleDeleteRequest { role: tenant(n) }).await?;
    it.root.send_each(USER_DELETE, it.n / 2, |n| pb::AuthUserDeleteRequest { name: tenant(n) }).await
}

fn team(n: u64) -> String {
    format!("a-team-{}", scattered(n))
}

async fn add_roles(it: &mut Subject) -> Done {
    add_roles_named(it, team).await?;
    it.root.send_each(GRANT_ROLE, it.n, |n| membership(USER, &team(n))).await
}

async fn delete_roles(it: &mut Subject) -> Done {
    it.root.send_each(ROLE_DELETE, it.n / 2, |n| pb::AuthRoleDeleteRequest { role: team(n) }).await
}

async fn add_permissions(it: &mut Subject) -> Done {
    it.root.send_each(GRANT_PERMISSION, it.n, |n| permission(USER, &format!("{}/", scattered(n)))).await
}

async fn revoke_permissions(it: &mut Subject) -> Done {
    it.root.send_each(REVOKE_PERMISSION, it.n / 2, |n| revocation(USER, &format!("{}/", scattered(n)))).await
}

pub fn watcher(key: &str, range_end: &str) -> pb::WatchCreateRequest {
    let (key, range_end) = (key.to_owned().into(), range_end.to_owned().into());
    pb::WatchCreateRequest { key, range_end, ..Default::default() }
}

/// Opens a stream with these watchers, and waits until they exist.
pub async fn watch(client: &Client, watchers: Vec<pb::WatchCreateRequest>) -> Done<Duplex> {
    let count = watchers.len();
    let request = |watcher| pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(watcher)) };
    let mut stream = client.open(WATCH, watchers.into_iter().map(request).collect()).await?;
    for _ in 0..count {
        let response: pb::WatchResponse = stream.receive().await?;
        if !response.created || response.canceled {
            return Err(format!("a watcher was not created: {response:?}"));
        }
    }
    Ok(stream)
}

async fn watch_each(it: &Subject, watcher: impl Fn(u64) -> pb::WatchCreateRequest) -> Done<Duplex> {
    let watchers = (0..it.n).map(watcher).collect();
    watch(&it.connect().await?, watchers).await
}

async fn watch_to_cancel(it: &mut Subject, watcher: fn(u64) -> pb::WatchCreateRequest) -> Done {
    let stream = watch_each(it, watcher).await?;
    it.canceling.push(stream);
    Ok(())
}

async fn watch_one_key(it: &mut Subject) -> Done {
    watch_to_cancel(it, |_| watcher("/quiet", "")).await
}

fn quiet_prefix(n: u64) -> pb::WatchCreateRequest {
    let prefix = format!("/quiet/{}/", scattered(n));
    watcher(&prefix, &end_of(&prefix))
}

async fn watch_prefixes(it: &mut Subject) -> Done {
    watch_to_cancel(it, quiet_prefix).await
}

async fn watch_nested_ranges(it: &mut Subject) -> Done {
    watch_to_cancel(it, |n| watcher(&format!("/quiet/a{n:06}"), &format!("/quiet/z{:06}", 999_999 - n))).await
}

async fn cancel_watchers(it: &mut Subject) -> Done {
    let cancel = |n| RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 2 * n as i64 });
    let requests: Vec<_> =
        (0..it.n / 2).map(|n| pb::WatchRequest { request_union: Some(cancel(n)) }).collect();
    let mut stream = it.canceling.remove(0);
    stream.send(&requests)?;
    for _ in &requests {
        stream.receive::<pb::WatchResponse>().await?;
    }
    it.streams.push(stream);
    Ok(())
}

async fn watch_busy_keys(it: &mut Subject) -> Done {
    let stream = watch_each(it, |_| watcher(BUSY, &end_of(BUSY))).await?;
    it.streams.push(stream);
    Ok(())
}

/// A watcher of a key or a prefix that has missed the whole history, in which nothing has happened there.
fn resuming(n: u64) -> pb::WatchCreateRequest {
    let quiet = if n.is_multiple_of(2) { quiet_prefix(n) } else { watcher(&format!("/quiet/{n}"), "") };
    pb::WatchCreateRequest { start_revision: 1, ..quiet }
}

async fn resume_watchers(it: &mut Subject) -> Done {
    let stream = watch_each(it, resuming).await?;
    it.streams.push(stream);
    Ok(())
}

async fn resume_streams(it: &mut Subject) -> Done {
    let client = it.connect().await?;
    for n in 0..it.n {
        it.streams.push(watch(&client, vec![resuming(n)]).await?);
    }
    Ok(())
}
