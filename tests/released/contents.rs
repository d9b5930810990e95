//! What a release is given to store, and everything that clients can learn about it, as text.

use etched_proto::etcdserverpb::{self as pb, request_op, watch_request};
use etched_proto::{authpb, mvccpb};
use tonic::{Code, Status};

use super::client::{Client, PASSWORD, bytes, eventually, put};
use super::member::Member;

const LEASE_SECONDS: i64 = 1_000_000;
/// Number of calls of [`write_round`] in each recording.
const ROUNDS: u64 = 3;

/// Writes keys, leases and numbered writes. Round 1 enables authentication first, and compacts.
pub fn write_round(member: &Member, round: u64) {
    if round == 1 {
        enable_authentication(&member.root());
    }
    let (root, key) = (member.root(), |name: &str| format!("app/{round}/{name}"));
    let lease = 100 + round.cast_signed();
    for id in [lease, -lease, lease + 100] {
        root.send("Lease/LeaseGrant", pb::LeaseGrantRequest { id, ttl: LEASE_SECONDS + id });
        root.put(&key(&format!("lease{id}")), "leased", id).expect("a put");
    }
    root.send("Lease/LeaseRevoke", pb::LeaseRevokeRequest { id: lease + 100 });
    for name in ["doomed/a", "doomed/b", "\0\u{fc}"] {
        root.put(&key(name), "", 0).expect("a put");
    }
    let revision = root.put("shared", &format!("round {round} ").repeat(80), 0).expect("a put");
    if round == 1 {
        root.send("KV/Compact", pb::CompactionRequest { revision, physical: false });
    }
    let mut app = Client::login(&member.address, "app").expect("a login");
    assert_eq!(app.numbered::<()>((99, round + 1), "KV/Put", put("forbidden", "")).is_ok(), round == 0);
    let first = numbered_writes(&mut app, round).expect("writes");
    assert_eq!(numbered_writes(&mut app, round).expect("retries"), first);
}

fn enable_authentication(client: &Client) {
    for name in ["root", "app", "deleted"] {
        client.send(
            "Auth/UserAdd",
            pb::AuthUserAddRequest { name: name.into(), password: PASSWORD.into(), ..Default::default() },
        );
        client.send("Auth/RoleAdd", pb::AuthRoleAddRequest { name: name.into() });
        client.send(
            "Auth/UserGrantRole",
            pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() },
        );
    }
    client.send("Auth/UserDelete", pb::AuthUserDeleteRequest { name: "deleted".into() });
    let perm_type = authpb::permission::Type::Readwrite.into();
    let perm = Some(authpb::Permission { perm_type, key: bytes("app/"), range_end: bytes("app0") });
    client.send("Auth/RoleGrantPermission", pb::AuthRoleGrantPermissionRequest { name: "app".into(), perm });
    client.send("Auth/AuthEnable", ());
}

/// One numbered write of each kind. Returns the responses.
fn numbered_writes(client: &mut Client, round: u64) -> Result<String, Status> {
    let key = |name: &str| format!("app/{round}/{name}");
    let delete = pb::DeleteRangeRequest {
        key: bytes(&key("doomed/")),
        range_end: bytes(&key("doomed0")),
        prev_kv: false,
    };
    let operation =
        |name| pb::RequestOp { request: Some(request_op::Request::RequestPut(put(&key(name), "txn"))) };
    let txn = pb::TxnRequest { success: vec![operation("x"), operation("y")], ..Default::default() };
    let put: pb::PutResponse = client.numbered((round * 10 + 1, 7), "KV/Put", put(&key("once"), "1"))?;
    let delete: pb::DeleteRangeResponse = client.numbered((round * 10 + 2, 7), "KV/DeleteRange", delete)?;
    let txn: pb::TxnResponse = client.numbered((round * 10 + 3, 7), "KV/Txn", txn)?;
    let revisions = [put.header, delete.header, txn.header].map(|header| header.expect("a header").revision);
    Ok(format!("retries {revisions:?} deleted {} succeeded {}\n", delete.deleted, txn.succeeded))
}

/// What a data directory has beyond [`data`]: ids, members, and the responses to retries since authentication was enabled.
pub fn cluster(member: &Member) -> String {
    eventually("members and retries", || {
        let list: pb::MemberListResponse =
            member.root().call("Cluster/MemberList", pb::MemberListRequest { linearizable: true })?;
        let mut text = format!("cluster {:x}\n", list.header.expect("a header").cluster_id);
        for pb::Member { id, name, peer_ur_ls, client_ur_ls, is_learner } in list.members {
            text += &format!("member {id:x} {name} {peer_ur_ls:?} {client_ur_ls:?} learner {is_learner}\n");
        }
        let mut app = Client::login(&member.address, "app")?;
        for round in 1..ROUNDS {
            text += &numbered_writes(&mut app, round)?;
        }
        Ok::<_, Status>(text)
    })
}

/// Keys at all revisions, events, leases, users and roles.
pub fn data(member: &Member) -> String {
    eventually("the member's data", || {
        let root = member.root();
        Ok::<_, Status>(history(&root)? + &leases(&root)? + &users(&root)?)
    })
}

/// The keys without their history, which a recovery compacts.
pub fn newest_keys(member: &Member) -> String {
    let keys = eventually("the member's keys", || member.root().keys(0));
    keys.kvs.iter().map(|kv| record(kv) + "\n").collect()
}

fn record(record: &mvccpb::KeyValue) -> String {
    let mvccpb::KeyValue { key, create_revision, mod_revision, version, value, lease } = record;
    let (key, value) = (key.escape_ascii(), value.escape_ascii());
    format!("{key}={value} created {create_revision} modified {mod_revision} version {version} lease {lease}")
}

fn history(client: &Client) -> Result<String, Status> {
    let newest = client.keys(0)?.header.expect("a header").revision;
    let (mut text, mut start_revision) = (String::new(), newest);
    for revision in (1..=newest).rev() {
        match client.keys(revision) {
            Err(error) if error.code() == Code::OutOfRange => break,
            keys => text.extend(keys?.kvs.iter().map(|kv| format!("at {revision}: {}\n", record(kv)))),
        }
        start_revision = revision;
    }
    let create = pb::WatchCreateRequest {
        key: bytes("\0"),
        range_end: bytes("\0"),
        start_revision,
        ..Default::default()
    };
    let request =
        pb::WatchRequest { request_union: Some(watch_request::RequestUnion::CreateRequest(create)) };
    client.stream("Watch/Watch", request, |response: pb::WatchResponse| {
        let mut seen = 0;
        for event in response.events {
            let kv = event.kv.expect("a record");
            text += &format!("event {}: {}\n", event.r#type, record(&kv));
            seen = kv.mod_revision;
        }
        seen < newest
    })?;
    Ok(text)
}

fn leases(client: &Client) -> Result<String, Status> {
    let mut lines = Vec::new();
    for pb::LeaseStatus { id } in client.call::<pb::LeaseLeasesResponse>("Lease/LeaseLeases", ())?.leases {
        let lease: pb::LeaseTimeToLiveResponse =
            client.call("Lease/LeaseTimeToLive", pb::LeaseTimeToLiveRequest { id, keys: true })?;
        assert!((0..3600).contains(&(lease.granted_ttl - lease.ttl)), "{lease:?}");
        lines.push(format!(
            "lease {id} of {} s: {}\n",
            lease.granted_ttl,
            lease.keys.join(&b' ').escape_ascii()
        ));
    }
    lines.sort();
    Ok(lines.concat())
}

fn users(client: &Client) -> Result<String, Status> {
    let status: pb::AuthStatusResponse = client.call("Auth/AuthStatus", ())?;
    let mut text = format!("authentication {} at {}\n", status.enabled, status.auth_revision);
    for name in client.call::<pb::AuthUserListResponse>("Auth/UserList", ())?.users {
        let user: pb::AuthUserGetResponse =
            client.call("Auth/UserGet", pb::AuthUserGetRequest { name: name.clone() })?;
        text += &format!("user {name} {:?}\n", user.roles);
    }
    for name in client.call::<pb::AuthRoleListResponse>("Auth/RoleList", ())?.roles {
        let role: pb::AuthRoleGetResponse =
            client.call("Auth/RoleGet", pb::AuthRoleGetRequest { role: name.clone() })?;
        text += &format!("role {name}\n");
        for authpb::Permission { perm_type, key, range_end } in role.perm {
            text += &format!("  {perm_type} {}..{}\n", key.escape_ascii(), range_end.escape_ascii());
        }
    }
    Ok(text)
}
