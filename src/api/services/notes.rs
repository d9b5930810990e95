//! What the log says about the requests of the services other than KV, Watch and Lease. Each logged field is named here,
//! so that no password or value slips in.

use bytes::Bytes;
use etched_proto::{etcdserverpb as pb, etchedpb, v3electionpb as election, v3lockpb as lock};
use pb::alarm_request::AlarmAction;
use pb::downgrade_request::DowngradeAction;
use prost::Message;

use crate::node::Node;
use crate::runtime::Runtime;
use crate::state::insight::{Quoted, quoted_urls};

/// The message for a success, and the request's fields.
type Action = (&'static str, String);

/// Notes a request for the method at `path`. A malformed one is left to the service, which rejects it.
pub fn note<R: Runtime>(node: &Node<R>, path: &str, message: Bytes) {
    let method = path.rsplit('/').next().unwrap_or_default();
    if matches!(method, "Authenticate" | "UserAdd" | "UserChangePassword") {
        node.note_password();
    }
    if let Some((action, fields)) = auth_action(method, &message).or_else(|| cluster_action(method, &message))
    {
        node.note_action(action);
        node.note_content(format_args!("{fields}"));
    } else if let Some(key) = key(method, &message) {
        node.note_key(&key);
    } else if method == "Authenticate" {
        read(&message, |it: pb::AuthenticateRequest| node.note_content(format_args!("{}", name(&it.name))));
    }
}

fn read<M: Message + Default, T>(message: &Bytes, take: impl FnOnce(M) -> T) -> Option<T> {
    M::decode(message.clone()).ok().map(take)
}

fn name(name: &str) -> String {
    format!("name:{}", Quoted(name))
}

fn auth_action(method: &str, message: &Bytes) -> Option<Action> {
    let role = |user: &str, role: &str| format!("{} role:{}", name(user), Quoted(role));
    let range = |role: &str, key, end| {
        format!("{} key:{} range_end:{}", name(role), Quoted::<Bytes>(key), Quoted::<Bytes>(end))
    };
    match method {
        "AuthEnable" => Some(("enabled authentication", String::new())),
        "AuthDisable" => Some(("disabled authentication", String::new())),
        "UserAdd" => read(message, |it: pb::AuthUserAddRequest| ("added a user", name(&it.name))),
        "UserDelete" => read(message, |it: pb::AuthUserDeleteRequest| ("deleted a user", name(&it.name))),
        "UserChangePassword" => read(message, |it: pb::AuthUserChangePasswordRequest| {
            ("changed a password of a user", name(&it.name))
        }),
        "UserGrantRole" => read(message, |it: pb::AuthUserGrantRoleRequest| {
            ("granted a role to a user", role(&it.user, &it.role))
        }),
        "UserRevokeRole" => read(message, |it: pb::AuthUserRevokeRoleRequest| {
            ("revoked a role from a user", role(&it.name, &it.role))
        }),
        "RoleAdd" => read(message, |it: pb::AuthRoleAddRequest| ("created a role", name(&it.name))),
        "RoleDelete" => read(message, |it: pb::AuthRoleDeleteRequest| ("deleted a role", name(&it.role))),
        "RoleGrantPermission" => read(message, |it: pb::AuthRoleGrantPermissionRequest| {
            let permission = it.perm.unwrap_or_default();
            let access = permission.perm_type().as_str_name();
            let range = range(&it.name, permission.key, permission.range_end);
            ("granted a permission to a role", format!("{range} permType:{access}"))
        }),
        "RoleRevokePermission" => read(message, |it: pb::AuthRoleRevokePermissionRequest| {
            ("revoked a permission on range", range(&it.role, it.key, it.range_end))
        }),
        _ => None,
    }
}

fn cluster_action(method: &str, message: &Bytes) -> Option<Action> {
    match method {
        "MemberAdd" => read(message, |it: pb::MemberAddRequest| {
            ("added member", format!("peerURLs:{} isLearner:{}", quoted_urls(&it.peer_ur_ls), it.is_learner))
        }),
        "MemberUpdate" => read(message, |it: pb::MemberUpdateRequest| {
            ("updated member", format!("ID:{:x} peerURLs:{}", it.id, quoted_urls(&it.peer_ur_ls)))
        }),
        "MemberRemove" => {
            read(message, |it: pb::MemberRemoveRequest| ("removed member", format!("ID:{:x}", it.id)))
        }
        "MemberPromote" => {
            read(message, |it: pb::MemberPromoteRequest| ("promoted member", format!("ID:{:x}", it.id)))
        }
        "MoveLeader" => read(message, |it: pb::MoveLeaderRequest| {
            ("moved leadership", format!("targetID:{:x}", it.target_id))
        }),
        "SetQuota" => read(message, |it: etchedpb::SetQuotaRequest| {
            ("set a quota", format!("prefix:{}", Quoted(it.prefix)))
        }),
        "SetLimits" => {
            read(message, |it: etchedpb::SetLimitsRequest| ("set the limits of a user", name(&it.user)))
        }
        "Defragment" => Some(("defragmented the data directory", String::new())),
        "Alarm" => read(message, |it: pb::AlarmRequest| {
            let fields = format!("alarm:{} memberID:{:x}", it.alarm().as_str_name(), it.member_id);
            match it.action() {
                AlarmAction::Get => None,
                AlarmAction::Activate => Some(("raised an alarm", fields)),
                AlarmAction::Deactivate => Some(("disarmed an alarm", fields)),
            }
        })?,
        "Downgrade" => read(message, |it: pb::DowngradeRequest| match it.action() {
            DowngradeAction::Validate => None,
            DowngradeAction::Enable => Some(("downgrade enabled", format!("version:{}", Quoted(it.version)))),
            DowngradeAction::Cancel => Some(("downgrade cancelled", String::new())),
        })?,
        _ => None,
    }
}

fn key(method: &str, message: &Bytes) -> Option<Bytes> {
    match method {
        "Lock" => read(message, |it: lock::LockRequest| it.name),
        "Unlock" => read(message, |it: lock::UnlockRequest| it.key),
        "Campaign" => read(message, |it: election::CampaignRequest| it.name),
        "Leader" | "Observe" => read(message, |it: election::LeaderRequest| it.name),
        "Proclaim" => read(message, |it: election::ProclaimRequest| it.leader.unwrap_or_default().key),
        "Resign" => read(message, |it: election::ResignRequest| it.leader.unwrap_or_default().key),
        _ => None,
    }
}
