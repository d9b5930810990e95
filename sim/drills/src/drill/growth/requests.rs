//! The methods and requests that dimensions and operations share.

use etched_proto::{authpb, etcdserverpb as pb};

use super::super::examiner::range;

pub const USER_ADD: &str = "/etcdserverpb.Auth/UserAdd";
pub const ROLE_ADD: &str = "/etcdserverpb.Auth/RoleAdd";
pub const GRANT_ROLE: &str = "/etcdserverpb.Auth/UserGrantRole";
pub const GRANT_PERMISSION: &str = "/etcdserverpb.Auth/RoleGrantPermission";
pub const GRANT_LEASE: &str = "/etcdserverpb.Lease/LeaseGrant";
pub const PUT: &str = "/etcdserverpb.KV/Put";
pub const REVOKE_LEASE: &str = "/etcdserverpb.Lease/LeaseRevoke";
pub const REVOKE_PERMISSION: &str = "/etcdserverpb.Auth/RoleRevokePermission";
pub const ROLE_DELETE: &str = "/etcdserverpb.Auth/RoleDelete";
pub const USER_DELETE: &str = "/etcdserverpb.Auth/UserDelete";

/// The first key after those with `prefix`, which ends with a slash.
pub fn end_of(prefix: &str) -> String {
    format!("{}0", prefix.strip_suffix('/').expect("a prefix ends with a slash"))
}

pub fn role(name: &str) -> pb::AuthRoleAddRequest {
    pb::AuthRoleAddRequest { name: name.into() }
}

pub fn user_without_password(name: &str) -> pb::AuthUserAddRequest {
    let options = Some(authpb::UserAddOptions { no_password: true });
    pb::AuthUserAddRequest { name: name.into(), options, ..Default::default() }
}

pub fn membership(user: &str, role: &str) -> pb::AuthUserGrantRoleRequest {
    pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() }
}

pub fn permission(role: &str, prefix: &str) -> pb::AuthRoleGrantPermissionRequest {
    let (key, range_end) = (prefix.to_owned().into(), end_of(prefix).into());
    let perm = authpb::Permission { perm_type: authpb::permission::Type::Readwrite.into(), key, range_end };
    pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(perm) }
}

pub fn revocation(role: &str, prefix: &str) -> pb::AuthRoleRevokePermissionRequest {
    let (key, range_end) = (prefix.to_owned().into(), end_of(prefix).into());
    pb::AuthRoleRevokePermissionRequest { role: role.into(), key, range_end }
}

pub fn prefix_range(prefix: &str) -> pb::RangeRequest {
    pb::RangeRequest { range_end: end_of(prefix).into(), ..range(prefix) }
}
