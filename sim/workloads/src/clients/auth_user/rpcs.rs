//! RPCs that do not go through the log.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::authpb::permission::Type;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::v3electionpb::LeaderRequest;
use etched_proto::v3electionpb::election_client::ElectionClient;
use etched_testkit::Failure;
use etched_testkit::users::{AuthContent, Permission, Rpc};
use futures_util::StreamExt;
use futures_util::stream::{Stream, iter, pending};
use pb::watch_request::RequestUnion;
use sim_check::{Outcome, RpcOutcome};
use sim_world::SimRuntime;
use tonic::{Code, Status};

use super::tokens::HeldToken;
use super::{AuthUser, ROLES, WITHOUT_PASSWORD};
use crate::clients::session::{CALL_TIMEOUT, Metadata, outcome_of};
use crate::clients::transport::Channel;

/// The time for which a watch stays open, so that users and roles may change meanwhile.
const WATCH_TIME: Duration = Duration::from_millis(300);

impl AuthUser {
    /// Sends one RPC that does not go through the log.
    pub(super) async fn rpc(&mut self) {
        let Some(channel) = self.session.connect().await else { return };
        let (rpc, token) = (self.draw_rpc(), self.draw_token());
        let metadata =
            Metadata::new(self.session.next_op()).token(token.as_ref().map(|token| token.text.as_str()));
        let caller = self.caller(token.as_ref());
        let call = self.session.run.checks().on_rpc_call(caller, rpc.clone());
        if let Rpc::LeaseKeepAlive(id) = &rpc {
            self.session.run.checks().on_keep_alive_call(*id);
        }
        let sent = timeout::<SimRuntime, _>(CALL_TIMEOUT, send(channel, &rpc, &metadata)).await;
        let outcome = match sent {
            None => RpcOutcome::Unknown,
            Some(Ok(outcome)) => outcome,
            Some(Err(status)) => failure_of(&status),
        };
        self.session.observe_clock();
        self.session.run.check(|checks| checks.on_rpc_return(&call, &outcome));
        self.react_to_rpc(token.as_ref(), &outcome).await;
    }

    pub(super) async fn react_to_rpc(&mut self, token: Option<&HeldToken>, outcome: &RpcOutcome) {
        let outcome = match outcome {
            RpcOutcome::Unknown => Outcome::Unknown,
            RpcOutcome::Failure(failure) => Outcome::Failure(failure.clone()),
            _ => return,
        };
        self.react(token, &outcome).await;
    }

    fn draw_rpc(&mut self) -> Rpc {
        let users = [self.name.as_str(), "root", WITHOUT_PASSWORD, "nobody", ""];
        let user = (*self.random.pick(&users).unwrap_or(&"")).to_string();
        let role = (*self.random.pick(&ROLES).unwrap_or(&"")).to_string();
        let name = if self.random.coin() { b"u".to_vec() } else { b"v".to_vec() };
        match self.random.below(40) {
            0..8 => Rpc::Watch(self.draw_range()),
            8..11 => Rpc::LeaseKeepAlive(self.draw_lease()),
            11..15 => {
                let with_keys = self.random.below(4) != 0;
                Rpc::LeaseTimeToLive(self.draw_lease(), with_keys)
            }
            15..17 => Rpc::LeaseLeases,
            17 => Rpc::Leader(name),
            18 => Rpc::Observe(name),
            19 => Rpc::AuthStatus,
            20..23 => Rpc::UserGet(user),
            23 => Rpc::UserList,
            24..27 => Rpc::RoleGet(role),
            27 => Rpc::RoleList,
            28 => Rpc::MemberList(self.random.coin()),
            29 => Rpc::MemberAdd,
            30 => Rpc::MemberRemove,
            31 => Rpc::MemberUpdate,
            32 => Rpc::MemberPromote,
            33 => Rpc::Status,
            34 => Rpc::AlarmGet,
            35 => Rpc::AlarmChange,
            36 => Rpc::Defragment,
            37 => Rpc::HashKv,
            38 => Rpc::Snapshot,
            _ => {
                self.random.pick(&[Rpc::Hash, Rpc::MoveLeader, Rpc::Downgrade]).cloned().unwrap_or(Rpc::Hash)
            }
        }
    }
}

/// A failed RPC. Only errors of the member itself are definite.
pub(super) fn failure_of(status: &Status) -> RpcOutcome {
    let is_of_service = ["election: ", "mutex: "].iter().any(|start| status.message().starts_with(start));
    let is_of_member = status.code() == Code::Unimplemented || is_of_service;
    match outcome_of(status) {
        Outcome::Failure(failure) => RpcOutcome::Failure(failure),
        _ if is_of_member => RpcOutcome::Failure(status.into()),
        _ => RpcOutcome::Unknown,
    }
}

/// One message. The stream stays open behind it.
fn open_stream<T: Send + 'static>(message: T) -> impl Stream<Item = T> + Send + 'static {
    iter([message]).chain(pending())
}

async fn send(channel: Channel, rpc: &Rpc, metadata: &Metadata) -> Result<RpcOutcome, Status> {
    match rpc {
        Rpc::Watch(range) => return watch(channel, range, metadata).await,
        Rpc::Leader(_) | Rpc::Observe(_) => return election(channel, rpc, metadata).await,
        Rpc::LeaseKeepAlive(_) | Rpc::LeaseTimeToLive(..) | Rpc::LeaseLeases => {
            return lease(channel, rpc, metadata).await;
        }
        Rpc::AuthStatus | Rpc::UserGet(_) | Rpc::UserList | Rpc::RoleGet(_) | Rpc::RoleList => {
            return auth(channel, rpc, metadata).await;
        }
        _ => {}
    }
    let mut cluster = ClusterClient::new(channel.clone());
    let mut maintenance = MaintenanceClient::new(channel);
    macro_rules! call {
        ($client:ident.$method:ident($message:expr)) => {
            $client.$method(metadata.request($message)).await.map(drop)?
        };
    }
    match rpc {
        Rpc::MemberList(linearizable) => {
            call!(cluster.member_list(pb::MemberListRequest { linearizable: *linearizable }))
        }
        Rpc::MemberAdd => call!(cluster.member_add(pb::MemberAddRequest::default())),
        Rpc::MemberRemove => call!(cluster.member_remove(pb::MemberRemoveRequest::default())),
        Rpc::MemberUpdate => {
            let peer_ur_ls = vec!["http://nobody:2380".to_owned()];
            call!(cluster.member_update(pb::MemberUpdateRequest { id: 0, peer_ur_ls }))
        }
        Rpc::MemberPromote => call!(cluster.member_promote(pb::MemberPromoteRequest::default())),
        Rpc::Status => call!(maintenance.status(pb::StatusRequest {})),
        Rpc::AlarmGet => call!(maintenance.alarm(pb::AlarmRequest::default())),
        Rpc::AlarmChange => {
            // Raises no alarm, because it has no type (etcd:MA2).
            call!(maintenance.alarm(pb::AlarmRequest { action: 1, ..Default::default() }))
        }
        Rpc::Defragment => call!(maintenance.defragment(pb::DefragmentRequest {})),
        Rpc::Hash => call!(maintenance.hash(pb::HashRequest {})),
        Rpc::HashKv => call!(maintenance.hash_kv(pb::HashKvRequest::default())),
        Rpc::Snapshot => call!(maintenance.snapshot(pb::SnapshotRequest {})),
        Rpc::MoveLeader => call!(maintenance.move_leader(pb::MoveLeaderRequest::default())),
        _ => call!(maintenance.downgrade(pb::DowngradeRequest::default())),
    }
    Ok(RpcOutcome::Done)
}

/// Creates a watch, and follows it for a moment. A refusal or a revocation is part of a response (etcd:W12, etcd:A17).
async fn watch(
    channel: Channel,
    (key, range_end): &(Vec<u8>, Vec<u8>),
    metadata: &Metadata,
) -> Result<RpcOutcome, Status> {
    let create = pb::WatchCreateRequest {
        key: key.clone().into(),
        range_end: range_end.clone().into(),
        ..Default::default()
    };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut responses =
        WatchClient::new(channel).watch(metadata.request(open_stream(request))).await?.into_inner();
    let Some(mut last) = responses.message().await? else { return Ok(RpcOutcome::Silence) };
    let (until, mut newest) = (SimRuntime::now() + WATCH_TIME, None);
    while !last.canceled
        && let Some(Ok(Some(next))) =
            timeout::<SimRuntime, _>(until - SimRuntime::now(), responses.message()).await
    {
        newest = next.events.last().and_then(|event| event.kv.as_ref()).map(|kv| kv.mod_revision).or(newest);
        last = next;
    }
    let reason = match newest {
        Some(revision) => return Ok(RpcOutcome::Events(revision)),
        None if last.cancel_reason.is_empty() => return Ok(RpcOutcome::Done),
        None => last.cancel_reason,
    };
    let parts = reason.strip_prefix("rpc error: code = ").and_then(|rest| rest.split_once(" desc = "));
    let (code, text) = parts.unwrap_or(("", &reason));
    let code = [Code::PermissionDenied, Code::InvalidArgument, Code::Unauthenticated]
        .into_iter()
        .find(|known| format!("{known:?}") == code);
    Ok(RpcOutcome::Failure(Failure::new(code.unwrap_or(Code::Ok), text)))
}

async fn election(channel: Channel, rpc: &Rpc, metadata: &Metadata) -> Result<RpcOutcome, Status> {
    let mut client = ElectionClient::new(channel);
    match rpc {
        Rpc::Leader(name) => {
            client.leader(metadata.request(LeaderRequest { name: name.clone().into() })).await?;
        }
        Rpc::Observe(name) => {
            let request = metadata.request(LeaderRequest { name: name.clone().into() });
            let first = client.observe(request).await?.into_inner().message().await?;
            return Ok(first.map_or(RpcOutcome::Silence, |_| RpcOutcome::Done));
        }
        _ => {}
    }
    Ok(RpcOutcome::Done)
}

async fn lease(channel: Channel, rpc: &Rpc, metadata: &Metadata) -> Result<RpcOutcome, Status> {
    let mut client = LeaseClient::new(channel);
    match rpc {
        Rpc::LeaseKeepAlive(id) => {
            let requests = metadata.request(open_stream(pb::LeaseKeepAliveRequest { id: *id }));
            let first = client.lease_keep_alive(requests).await?.into_inner().message().await?;
            return Ok(first.map_or(RpcOutcome::Silence, |_| RpcOutcome::Done));
        }
        Rpc::LeaseTimeToLive(id, keys) => {
            let request = pb::LeaseTimeToLiveRequest { id: *id, keys: *keys };
            let left = client.lease_time_to_live(metadata.request(request)).await?.into_inner();
            return Ok(RpcOutcome::Keys(left.keys.into_iter().map(Vec::from).collect()));
        }
        _ => {
            client.lease_leases(metadata.request(pb::LeaseLeasesRequest {})).await?;
        }
    }
    Ok(RpcOutcome::Done)
}

async fn auth(channel: Channel, rpc: &Rpc, metadata: &Metadata) -> Result<RpcOutcome, Status> {
    let mut client = AuthClient::new(channel);
    macro_rules! call {
        ($method:ident($message:expr)) => {
            client.$method(metadata.request($message)).await?.into_inner()
        };
    }
    Ok(RpcOutcome::Content(match rpc {
        Rpc::UserGet(name) => {
            AuthContent::Names(call!(user_get(pb::AuthUserGetRequest { name: name.clone() })).roles)
        }
        Rpc::UserList => AuthContent::Names(call!(user_list(pb::AuthUserListRequest {})).users),
        Rpc::RoleList => AuthContent::Names(call!(role_list(pb::AuthRoleListRequest {})).roles),
        Rpc::RoleGet(role) => {
            let role = call!(role_get(pb::AuthRoleGetRequest { role: role.clone() }));
            AuthContent::permissions(role.perm.into_iter().map(permission).collect())
        }
        _ => {
            let status = call!(auth_status(pb::AuthStatusRequest {}));
            AuthContent::Status(status.enabled, status.auth_revision)
        }
    }))
}

fn permission(permission: etched_proto::authpb::Permission) -> Permission {
    let kind = permission.perm_type();
    Permission {
        read: kind != Type::Write,
        write: kind != Type::Read,
        range: (permission.key.into(), permission.range_end.into()),
    }
}
