//! The paths of the gateway, as etcd's annotations `google.api.http` have them.

use std::sync::LazyLock;

use etched_proto::DESCRIPTORS;
use prost_reflect::{DescriptorPool, MethodDescriptor};

/// Path behind `/v3/`, service and method.
pub const ROUTES: &[(&str, &str, &str)] = &[
    ("kv/range", "etcdserverpb.KV", "Range"),
    ("kv/put", "etcdserverpb.KV", "Put"),
    ("kv/deleterange", "etcdserverpb.KV", "DeleteRange"),
    ("kv/txn", "etcdserverpb.KV", "Txn"),
    ("kv/compaction", "etcdserverpb.KV", "Compact"),
    ("watch", "etcdserverpb.Watch", "Watch"),
    ("lease/grant", "etcdserverpb.Lease", "LeaseGrant"),
    ("lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("kv/lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("lease/keepalive", "etcdserverpb.Lease", "LeaseKeepAlive"),
    ("lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("kv/lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("kv/lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("cluster/member/add", "etcdserverpb.Cluster", "MemberAdd"),
    ("cluster/member/remove", "etcdserverpb.Cluster", "MemberRemove"),
    ("cluster/member/update", "etcdserverpb.Cluster", "MemberUpdate"),
    ("cluster/member/list", "etcdserverpb.Cluster", "MemberList"),
    ("cluster/member/promote", "etcdserverpb.Cluster", "MemberPromote"),
    ("maintenance/alarm", "etcdserverpb.Maintenance", "Alarm"),
    ("maintenance/status", "etcdserverpb.Maintenance", "Status"),
    ("maintenance/defragment", "etcdserverpb.Maintenance", "Defragment"),
    ("maintenance/hash", "etcdserverpb.Maintenance", "Hash"),
    ("maintenance/hashkv", "etcdserverpb.Maintenance", "HashKV"),
    ("maintenance/snapshot", "etcdserverpb.Maintenance", "Snapshot"),
    ("maintenance/transfer-leadership", "etcdserverpb.Maintenance", "MoveLeader"),
    ("maintenance/downgrade", "etcdserverpb.Maintenance", "Downgrade"),
    ("auth/enable", "etcdserverpb.Auth", "AuthEnable"),
    ("auth/disable", "etcdserverpb.Auth", "AuthDisable"),
    ("auth/status", "etcdserverpb.Auth", "AuthStatus"),
    ("auth/authenticate", "etcdserverpb.Auth", "Authenticate"),
    ("auth/user/add", "etcdserverpb.Auth", "UserAdd"),
    ("auth/user/get", "etcdserverpb.Auth", "UserGet"),
    ("auth/user/list", "etcdserverpb.Auth", "UserList"),
    ("auth/user/delete", "etcdserverpb.Auth", "UserDelete"),
    ("auth/user/changepw", "etcdserverpb.Auth", "UserChangePassword"),
    ("auth/user/grant", "etcdserverpb.Auth", "UserGrantRole"),
    ("auth/user/revoke", "etcdserverpb.Auth", "UserRevokeRole"),
    ("auth/role/add", "etcdserverpb.Auth", "RoleAdd"),
    ("auth/role/get", "etcdserverpb.Auth", "RoleGet"),
    ("auth/role/list", "etcdserverpb.Auth", "RoleList"),
    ("auth/role/delete", "etcdserverpb.Auth", "RoleDelete"),
    ("auth/role/grant", "etcdserverpb.Auth", "RoleGrantPermission"),
    ("auth/role/revoke", "etcdserverpb.Auth", "RoleRevokePermission"),
    ("lock/lock", "v3lockpb.Lock", "Lock"),
    ("lock/unlock", "v3lockpb.Lock", "Unlock"),
    ("election/campaign", "v3electionpb.Election", "Campaign"),
    ("election/proclaim", "v3electionpb.Election", "Proclaim"),
    ("election/leader", "v3electionpb.Election", "Leader"),
    ("election/observe", "v3electionpb.Election", "Observe"),
    ("election/resign", "v3electionpb.Election", "Resign"),
    ("insight/usage", "etchedpb.Insight", "Usage"),
    ("insight/activity", "etchedpb.Insight", "Activity"),
    ("insight/history", "etchedpb.Insight", "History"),
    ("tenants/quota", "etchedpb.Tenants", "SetQuota"),
    ("tenants/limits", "etchedpb.Tenants", "SetLimits"),
    ("tenants/list", "etchedpb.Tenants", "List"),
];

static POOL: LazyLock<Option<DescriptorPool>> = LazyLock::new(|| DescriptorPool::decode(DESCRIPTORS).ok());

/// The part of `path` behind the gateway's prefix, the one of old clients included. `None` for other paths.
pub fn route(path: &str) -> Option<&str> {
    path.strip_prefix("/v3/").or_else(|| path.strip_prefix("/v3beta/"))
}

/// The method of a route.
pub fn method(route: &str) -> Option<MethodDescriptor> {
    let (_, service, method) = ROUTES.iter().find(|(path, ..)| *path == route)?;
    POOL.as_ref()?.get_service_by_name(service)?.methods().find(|one| one.name() == *method)
}

#[cfg(test)]
mod tests {
    use prost_reflect::{Kind, MessageDescriptor};

    use super::*;

    #[test]
    fn all_methods_but_two_services_have_a_route() {
        let routed: Vec<String> =
            ROUTES.iter().map(|(_, service, method)| format!("/{service}/{method}")).collect();
        let missing = etched_proto::METHODS.iter().filter(|method| !routed.contains(&method.to_string()));
        let missing: Vec<&str> = missing.copied().filter(|method| !method.starts_with("/grpc.")).collect();
        assert_eq!(missing, ["/etcdserverpb.KV/RangeStream"]);
        assert!(ROUTES.iter().all(|(path, ..)| method(path).is_some()));
    }

    /// Checks what `JsonWriter` relies on, in `message` and the messages inside it.
    fn check(message: &MessageDescriptor, seen: &mut Vec<String>) {
        if seen.contains(&message.full_name().to_owned()) {
            return;
        }
        seen.push(message.full_name().to_owned());
        let numbers: Vec<u32> = message.fields().map(|field| field.number()).collect();
        assert!(
            numbers.is_sorted(),
            "{}: JSON has the fields in the order of their numbers",
            message.full_name()
        );
        for field in message.fields() {
            let is_text = matches!(field.kind(), Kind::String | Kind::Bytes | Kind::Message(_));
            assert!(!field.is_map() && (is_text || !field.is_list()), "{}", field.full_name());
            assert!(!matches!(field.kind(), Kind::Double | Kind::Float), "{}", field.full_name());
            if let Kind::Message(inner) = field.kind() {
                check(&inner, seen);
            }
        }
    }

    #[test]
    fn responses_have_a_simple_form() {
        for (path, ..) in ROUTES {
            check(&method(path).expect("a method").output(), &mut Vec::new());
        }
    }
}
