//! The gateway's paths, from the `google.api.http` annotations of etcd's API.

/// The paths below `/v3/` of the gRPC method with this path. Empty if the gateway does not offer the method.
pub fn of(grpc_path: &str) -> Vec<String> {
    let name = grpc_path.rsplit('.').next().unwrap_or_default().to_lowercase();
    let path = match name.split_once('/').unwrap_or_default() {
        ("health", _) | (_, "rangestream") => return Vec::new(),
        ("watch", _) => "watch".to_owned(),
        (_, "compact") => "kv/compaction".to_owned(),
        (_, "moveleader") => "maintenance/transfer-leadership".to_owned(),
        ("lease", "leasegrant" | "leasekeepalive") => name.replacen("/lease", "/", 1),
        ("lease", _) => {
            let path = name.replacen("/lease", "/", 1);
            return vec![format!("kv/{path}"), path];
        }
        ("tenants", _) => name.replace("/set", "/"),
        ("cluster", _) => name.replace("member", "member/"),
        ("auth", "authenticate") => name,
        ("auth", "userchangepassword") => "auth/user/changepw".to_owned(),
        ("auth", method) => match method.split_at(4) {
            ("auth", verb) => format!("auth/{verb}"),
            (noun, verb) => {
                format!("auth/{noun}/{}", verb.trim_end_matches("role").trim_end_matches("permission"))
            }
        },
        _ => name,
    };
    vec![path]
}
