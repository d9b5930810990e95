//! Every method of the API, called without a token while authentication is enabled. A method that is new
//! in `proto/` fails the test until it is listed here.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use prost::Message;
use tower::Service;

use super::*;
use crate::api::grpc::framing::{PREFIX_BYTES, message_prefix};

/// The outcome for a client without a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// UserEmpty (etcd:A4).
    Refused,
    /// UserEmpty with the code Unknown (etcd:E6).
    RefusedByInnerClient,
    /// The stream ends without a message, as in etcd.
    Silence,
    /// A watcher that is cancelled at once (etcd:W12).
    CanceledWatcher,
    /// A response: the method is open to everyone (docs/operate/auth.md).
    Open,
}
use Expected::{CanceledWatcher, Open, Refused, RefusedByInnerClient, Silence};

/// The path of a method, a valid request, and the expected outcome.
type Case = (&'static str, Vec<u8>, Expected);

fn case(path: &'static str, request: impl Message, expected: Expected) -> Case {
    (path, request.encode_to_vec(), expected)
}

fn kv_and_watch() -> Vec<Case> {
    let delete = pb::DeleteRangeRequest { key: "a".into(), ..Default::default() };
    let compact = pb::CompactionRequest { revision: 1, physical: false };
    let write = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put("a", "1"))) };
    let txn = pb::TxnRequest { success: vec![write], ..Default::default() };
    let create = pb::WatchCreateRequest { key: "a".into(), ..Default::default() };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    vec![
        case("/etcdserverpb.KV/Range", get("a"), Refused),
        case("/etcdserverpb.KV/RangeStream", get("a"), Refused),
        case("/etcdserverpb.KV/Put", put("a", "1"), Refused),
        case("/etcdserverpb.KV/DeleteRange", delete, Refused),
        case("/etcdserverpb.KV/Txn", txn, Refused),
        case("/etcdserverpb.KV/Compact", compact, Refused),
        case("/etcdserverpb.Watch/Watch", pb::WatchRequest { request_union }, CanceledWatcher),
    ]
}

fn leases() -> Vec<Case> {
    let left = pb::LeaseTimeToLiveRequest { id: 7, keys: false };
    vec![
        case("/etcdserverpb.Lease/LeaseGrant", pb::LeaseGrantRequest { id: 7, ttl: 60 }, Refused),
        case("/etcdserverpb.Lease/LeaseRevoke", pb::LeaseRevokeRequest { id: 7 }, Refused),
        case("/etcdserverpb.Lease/LeaseKeepAlive", pb::LeaseKeepAliveRequest { id: 7 }, Refused),
        case("/etcdserverpb.Lease/LeaseTimeToLive", left, Refused),
        case("/etcdserverpb.Lease/LeaseLeases", pb::LeaseLeasesRequest {}, Refused),
    ]
}

fn cluster_and_maintenance() -> Vec<Case> {
    vec![
        case("/etcdserverpb.Cluster/MemberAdd", (), Refused),
        case("/etcdserverpb.Cluster/MemberRemove", (), Refused),
        case("/etcdserverpb.Cluster/MemberUpdate", (), Refused),
        case("/etcdserverpb.Cluster/MemberList", (), Refused),
        case("/etcdserverpb.Cluster/MemberPromote", (), Refused),
        case("/etcdserverpb.Maintenance/Alarm", (), Refused),
        case("/etcdserverpb.Maintenance/Status", (), Refused),
        case("/etchedpb.Insight/Usage", (), Refused),
        case("/etchedpb.Insight/Activity", (), Refused),
        case(
            "/etchedpb.Insight/History",
            etched_proto::etchedpb::HistoryRequest { key: "a".into(), ..Default::default() },
            Refused,
        ),
        case("/etchedpb.Tenants/SetQuota", (), Refused),
        case("/etchedpb.Tenants/SetLimits", (), Refused),
        case("/etchedpb.Tenants/List", (), Refused),
        case("/etcdserverpb.Maintenance/Defragment", (), Refused),
        case("/etcdserverpb.Maintenance/Hash", (), Refused),
        case("/etcdserverpb.Maintenance/HashKV", (), Refused),
        case("/etcdserverpb.Maintenance/Snapshot", (), Refused),
        case("/etcdserverpb.Maintenance/MoveLeader", (), Refused),
        case("/etcdserverpb.Maintenance/Downgrade", (), Refused),
    ]
}

fn auth() -> Vec<Case> {
    let name = || "ann".to_string();
    let login = pb::AuthenticateRequest { name: name(), password: secret("ann") };
    let add = pb::AuthUserAddRequest { name: "new".into(), password: "x".into(), ..Default::default() };
    let password =
        pb::AuthUserChangePasswordRequest { name: name(), password: "x".into(), ..Default::default() };
    let perm = Some(permission(authpb::permission::Type::Read, "z", ""));
    let grant = pb::AuthRoleGrantPermissionRequest { name: "r".into(), perm };
    vec![
        case("/etcdserverpb.Auth/AuthEnable", (), Refused),
        case("/etcdserverpb.Auth/AuthDisable", (), Refused),
        case("/etcdserverpb.Auth/AuthStatus", (), Open),
        case("/etcdserverpb.Auth/Authenticate", login, Open),
        case("/etcdserverpb.Auth/UserAdd", add, Refused),
        case("/etcdserverpb.Auth/UserGet", pb::AuthUserGetRequest { name: name() }, Refused),
        case("/etcdserverpb.Auth/UserList", (), Refused),
        case("/etcdserverpb.Auth/UserDelete", pb::AuthUserDeleteRequest { name: name() }, Refused),
        case("/etcdserverpb.Auth/UserChangePassword", password, Refused),
        case("/etcdserverpb.Auth/UserGrantRole", (), Refused),
        case("/etcdserverpb.Auth/UserRevokeRole", (), Refused),
        case("/etcdserverpb.Auth/RoleAdd", pb::AuthRoleAddRequest { name: "new".into() }, Refused),
        case("/etcdserverpb.Auth/RoleGet", pb::AuthRoleGetRequest { role: "r".into() }, Refused),
        case("/etcdserverpb.Auth/RoleList", (), Refused),
        case("/etcdserverpb.Auth/RoleDelete", pb::AuthRoleDeleteRequest { role: "r".into() }, Refused),
        case("/etcdserverpb.Auth/RoleGrantPermission", grant, Refused),
        case("/etcdserverpb.Auth/RoleRevokePermission", (), Refused),
    ]
}

fn concurrency_and_health() -> Vec<Case> {
    let campaign = epb::CampaignRequest { name: "a".into(), ..Default::default() };
    let key = || Some(epb::LeaderKey { key: "a/1".into(), rev: 1, ..Default::default() });
    let proclaim = epb::ProclaimRequest { leader: key(), value: "x".into() };
    let leader = || epb::LeaderRequest { name: "a".into() };
    let resign = epb::ResignRequest { leader: key() };
    let lock = lpb::LockRequest { name: "a".into(), lease: 0 };
    let unlock = lpb::UnlockRequest { key: "a/1".into() };
    vec![
        case("/v3electionpb.Election/Campaign", campaign, RefusedByInnerClient),
        case("/v3electionpb.Election/Proclaim", proclaim, RefusedByInnerClient),
        case("/v3electionpb.Election/Leader", leader(), RefusedByInnerClient),
        case("/v3electionpb.Election/Observe", leader(), Silence),
        case("/v3electionpb.Election/Resign", resign, RefusedByInnerClient),
        case("/v3lockpb.Lock/Lock", lock, RefusedByInnerClient),
        case("/v3lockpb.Lock/Unlock", unlock, RefusedByInnerClient),
        case("/grpc.health.v1.Health/Check", (), Open),
        case("/grpc.health.v1.Health/List", (), Open),
        case("/grpc.health.v1.Health/Watch", (), Open),
    ]
}

/// The first message of the response, `None` if it has none.
async fn call(channel: &mut GrpcChannel, path: &str, message: &[u8]) -> Result<Option<Bytes>, Status> {
    let framed = [&message_prefix(message.len()), message].concat();
    let request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .body(tonic::body::Body::new(Full::new(Bytes::from(framed))))
        .expect("a request");
    let response = channel.call(request).await.expect("a response");
    let mut status = Status::from_header_map(response.headers());
    let mut body = response.into_body();
    while status.is_none() {
        let frame = body.frame().await.expect("a stream with trailers").expect("a good frame");
        match frame.into_data() {
            Ok(data) => return Ok(Some(data.slice(PREFIX_BYTES..))),
            Err(frame) => status = frame.trailers_ref().and_then(Status::from_header_map),
        }
    }
    match status {
        Some(status) if status.code() != Code::Ok => Err(status),
        _ => Ok(None),
    }
}

fn outcome(response: Result<Option<Bytes>, Status>) -> Expected {
    match response {
        Ok(None) => Silence,
        Ok(Some(message)) => match pb::WatchResponse::decode(message) {
            Ok(watch) if watch.canceled && watch.cancel_reason.ends_with(NO_USER) => CanceledWatcher,
            _ => Open,
        },
        Err(status) => match (status.code(), status.message()) {
            (Code::InvalidArgument, NO_USER) => Refused,
            (Code::Unknown, NO_USER) => RefusedByInnerClient,
            _ => panic!("another refusal: {status}"),
        },
    }
}

/// etcd:A4, etcd:MA14.
#[test]
fn every_method_needs_a_token() {
    let cases = [kv_and_watch(), leases(), cluster_and_maintenance(), auth(), concurrency_and_health()];
    let cases = cases.concat();
    let mut listed: Vec<_> = cases.iter().map(|(path, _, _)| *path).collect();
    let mut offered = etched_proto::METHODS.to_vec();
    listed.sort_unstable();
    offered.sort_unstable();
    assert_eq!(listed, offered);
    block_on(async {
        let member = start("auth-every-method", |_| {}).await;
        set_up(&member).await;
        let mut channel = member.channel().await;
        for (path, request, expected) in cases {
            assert_eq!(outcome(call(&mut channel, path, &request).await), expected, "{path}");
        }
        member.stop().await;
    });
}
