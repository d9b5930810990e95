//! The requests in etcd's log as commands of the state machine.

use aws_lc_rs::digest::{SHA256, digest};
use etched_proto::etcdserverpb as pb;
use prost::Message;

use super::release::Release;
use crate::api::convert;
use crate::etcd::files::EtcdRequest;
use crate::node::{NodeConfig, Password, hash_password};
use crate::types::limits::min_lease_ttl_s;
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, AuthCommand, Command, Error, KeyRange};

/// bcrypt takes no more.
const MAX_PASSWORD_BYTES: usize = 72;

/// Why a request is no command.
pub(super) enum Skipped {
    /// It changes nothing that Etched keeps, or etcd has refused it.
    NoEffect,
    Unreadable(String),
}

/// Whether requests of this kind are reads, logins, lease checkpoints, or concern versions, names or the v2 API.
pub(super) fn has_no_effect(kind: u32) -> bool {
    matches!(kind, 0 | 2 | 3 | 11 | 1012 | 1013 | 1102 | 1106 | 1107 | 1202 | 1300..=1302 | 9900)
}

pub(super) fn concerns_lease_or_alarm(kind: u32) -> bool {
    matches!(kind, 8..=10)
}

fn body<M: Message + Default>(request: &EtcdRequest) -> Result<M, Skipped> {
    M::decode(request.body.clone()).map_err(|error| Skipped::Unreadable(error.to_string()))
}

/// etcd either checks the form of a request before it logs it, or accepts what Etched has no place for.
fn invalid(error: Error) -> Skipped {
    Skipped::Unreadable(error.to_string())
}

/// The command for the entry at `index`.
pub(super) fn command(
    request: &EtcdRequest,
    index: u64,
    config: &NodeConfig,
    release: Release,
) -> Result<Command, Skipped> {
    Ok(match request.kind {
        kind if has_no_effect(kind) => return Err(Skipped::NoEffect),
        4 => Command::Put(convert::put(body(request)?).map_err(invalid)?),
        5 => Command::DeleteRange(convert::delete_range(body(request)?).map_err(invalid)?),
        6 => Command::Txn(convert::txn(body(request)?, usize::MAX / 2).map_err(invalid)?),
        7 => Command::Compaction(convert::compaction(body(request)?)),
        8 => {
            let pb::LeaseGrantRequest { id, ttl } = body(request)?;
            Command::LeaseGrant { id, ttl: ttl.max(min_lease_ttl_s(config.election_timeout_ms)) }
        }
        9 => Command::LeaseRevoke { id: body::<pb::LeaseRevokeRequest>(request)?.id },
        10 => Command::Alarm(alarm(body(request)?)?),
        _ => Command::Auth(auth(request, index, config, release)?),
    })
}

fn alarm(request: pb::AlarmRequest) -> Result<AlarmChange, Skipped> {
    use pb::alarm_request::AlarmAction;
    let (kind, member) = (AlarmKind(request.alarm), request.member_id);
    match request.action() {
        AlarmAction::Get => Err(Skipped::NoEffect),
        AlarmAction::Activate => Ok(AlarmChange::Raise(Alarm { kind, member, cause: AlarmCause::Operator })),
        AlarmAction::Deactivate => Ok(AlarmChange::Disarm { kind, member }),
    }
}

/// The hash of a password that etcd 3.4 has logged as it is. All members of a migration must get the same one.
fn hash_of(plain: &str, request: &EtcdRequest, index: u64, config: &NodeConfig) -> Result<Vec<u8>, Skipped> {
    if plain.len() > MAX_PASSWORD_BYTES {
        let reason =
            format!("only some etcd releases accept a password of more than {MAX_PASSWORD_BYTES} bytes");
        return Err(Skipped::Unreadable(reason));
    }
    let seed = digest(&SHA256, &[request.header.id.to_be_bytes(), index.to_be_bytes()].concat());
    let salt = *seed.as_ref().first_chunk().expect("a hash is longer than a salt");
    hash_password(plain, config.bcrypt_cost, salt).map_err(invalid)
}

fn auth(
    request: &EtcdRequest,
    index: u64,
    config: &NodeConfig,
    release: Release,
) -> Result<AuthCommand, Skipped> {
    let hash = |plain: String, hashed: &str| match release {
        // It hashes an empty password, too.
        Release::V3_4 => hash_of(&plain, request, index, config),
        Release::AtLeast(_) => match convert::changed_password(plain, hashed).map_err(invalid)? {
            Password::Hash(hash) => Ok(hash),
            Password::Plain(plain) => hash_of(&plain, request, index, config),
        },
    };
    Ok(match request.kind {
        1000 => AuthCommand::Enable,
        1011 => AuthCommand::Disable,
        1100 => {
            let user: pb::AuthUserAddRequest = body(request)?;
            let no_password = user.options.is_some_and(|options| options.no_password);
            let password_hash =
                if no_password { Vec::new() } else { hash(user.password, &user.hashed_password)? };
            AuthCommand::UserAdd { name: user.name, password_hash, no_password }
        }
        1101 => AuthCommand::UserDelete { name: body::<pb::AuthUserDeleteRequest>(request)?.name },
        1103 => {
            let pb::AuthUserChangePasswordRequest { name, password, hashed_password } = body(request)?;
            AuthCommand::UserChangePassword { name, password_hash: hash(password, &hashed_password)? }
        }
        1104 => {
            let pb::AuthUserGrantRoleRequest { user, role } = body(request)?;
            AuthCommand::UserGrantRole { user, role }
        }
        1105 => {
            let pb::AuthUserRevokeRoleRequest { name, role } = body(request)?;
            AuthCommand::UserRevokeRole { user: name, role }
        }
        1200 => AuthCommand::RoleAdd { name: body::<pb::AuthRoleAddRequest>(request)?.name },
        1201 => AuthCommand::RoleDelete { name: body::<pb::AuthRoleDeleteRequest>(request)?.role },
        1203 => {
            let pb::AuthRoleGrantPermissionRequest { name, perm } = body(request)?;
            let permission = convert::permission(perm.as_ref()).map_err(|error| match error {
                Error::PermissionNotGiven => Skipped::NoEffect,
                _ => Skipped::Unreadable(format!("it grants the role {name:?} a permission of unknown type")),
            })?;
            AuthCommand::RoleGrantPermission { role: name, permission }
        }
        1204 => {
            let pb::AuthRoleRevokePermissionRequest { role, key, range_end } = body(request)?;
            AuthCommand::RoleRevokePermission { role, range: KeyRange::new(key, range_end) }
        }
        kind => return Err(Skipped::Unreadable(format!("unknown request type {kind}"))),
    })
}
