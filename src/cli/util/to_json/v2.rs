//! Commands of the v2 API. Password hashes are left out.

use serde_json::{Value, json};

use super::bytes;
use super::command::request_id;
use crate::state::v2::{AuthChange, Caller, Command, Permissions, Write};
use crate::types::RequestId;

/// Adds request id, user and command to the JSON object of an entry.
pub fn command(line: &mut Value, id: RequestId, command: &Command) {
    line["request_id"] = request_id(id);
    if let Command::Write(Caller::User { name, .. }, _) | Command::Auth(Caller::User { name, .. }, _) =
        command
    {
        line["caller"] = json!({ "v2_user": name });
    }
    line["command"] = match command {
        Command::Write(_, given) => json!({ "v2_write": write(given) }),
        Command::Auth(_, change) => json!({ "v2_auth": auth(change) }),
        Command::StartImported { now_ns } => json!({ "v2_start_ttls": { "now_ns": now_ns } }),
    };
}

fn write(write: &Write) -> Value {
    json!({
        "action": write.action().name(),
        "key": bytes(write.path.as_bytes()),
        "value": bytes(&write.value),
        "ttl_ms": write.expiry.and_then(|expiry| expiry.remaining_ms(0)),
        "in_order": write.method == crate::state::v2::Method::Post,
        "dir": write.is_directory,
        "recursive": write.is_recursive,
        "refresh": write.is_refresh,
        "prev_value": bytes(&write.prev_value),
        "prev_index": write.prev_index,
    })
}

fn auth(change: &AuthChange) -> Value {
    let keys = |it: &Permissions| json!({ "read": it.read, "write": it.write });
    match change {
        AuthChange::PutUser { user, grant, revoke } => {
            json!({ "put_user": user.name, "roles": user.roles, "grant": grant, "revoke": revoke })
        }
        AuthChange::DeleteUser(name) => json!({ "delete_user": name }),
        AuthChange::AddRole(role) => json!({ "add_role": role.name, "permissions": keys(&role.permissions) }),
        AuthChange::UpdateRole { name, grant, revoke } => {
            json!({ "update_role": name, "grant": grant.as_ref().map(keys), "revoke": revoke.as_ref().map(keys) })
        }
        AuthChange::DeleteRole(name) => json!({ "delete_role": name }),
        AuthChange::Enable(is_enabled) => json!({ "enable": is_enabled }),
    }
}
