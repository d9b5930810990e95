//! The dumps show each field of the requests that a member has received, and no secret.

use std::io::ErrorKind;

use etched::types::{LogEntry, LogPosition, Payload};
use serde_json::{Value, json};
use sim_check::{Checked, violation};
use sim_workloads::cluster::flags::initial_cluster;
use sim_world::{Files, NodeId};

use super::FORCE;
use super::console::{Mishap, in_folder};
use super::dumps::read_log;
use super::operator::{Operator, RUNBOOK};

/// A path of the JSON gateway, a request, and a part of its command in the dump. In base64, `YQ==` is `a`, `Yg==` is
/// `b`, and `/w==` is the byte 255.
const REQUESTS: &str = r#"[
["lease/grant", {"ID": 7, "TTL": 900}, {"lease_grant": {"id": 7, "ttl": 900}}],
["kv/put", {"key": "YQ==", "value": "/w==", "lease": 7, "prev_kv": true}, {"put":
  {"key": "a", "value": {"hex": "ff"}, "lease": 7, "prev_kv": true, "ignore_value": false, "ignore_lease": false}}],
["kv/put", {"key": "YQ==", "ignore_value": true},
  {"put": {"lease": 0, "prev_kv": false, "ignore_value": true, "ignore_lease": false}}],
["kv/put", {"key": "YQ==", "ignore_lease": true}, {"put": {"ignore_value": false, "ignore_lease": true}}],
["kv/txn", {
  "compare": [
    {"key": "YQ==", "range_end": "Yg==", "target": "VERSION", "result": "GREATER", "version": 1},
    {"key": "YQ==", "target": "CREATE", "result": "LESS", "create_revision": 2},
    {"key": "YQ==", "target": "MOD", "result": "NOT_EQUAL", "mod_revision": 3},
    {"key": "YQ==", "target": "VALUE", "value": "Yg=="}, {"key": "YQ==", "target": "LEASE", "lease": 4}],
  "success": [{"request_txn": {"failure": [{"request_put": {"key": "Yg=="}}]}}],
  "failure": [{"request_range": {"key": "YQ==", "range_end": "Yg==", "limit": 1, "revision": 2, "keys_only": true,
    "sort_order": "DESCEND", "sort_target": "MOD", "min_mod_revision": 3, "max_mod_revision": 4,
    "min_create_revision": 5, "max_create_revision": 6}},
    {"request_range": {"key": "YQ==", "count_only": true}}, {"request_delete_range": {"key": "Yg=="}}]},
  {"txn": {
  "compare": [
    {"key": "a", "range_end": "b", "target": "version", "result": "Greater", "value": 1},
    {"target": "create_revision", "result": "Less", "value": 2},
    {"target": "mod_revision", "result": "NotEqual", "value": 3},
    {"target": "value", "result": "Equal", "value": "b"}, {"target": "lease", "value": 4}],
  "success": [{"txn": {"success": [], "failure": [{"put": {"key": "b"}}]}}],
  "failure": [{"range": {"key": "a", "range_end": "b", "limit": 1, "revision": 2, "keys_only": true,
    "count_only": false, "serializable": false, "sort_order": "Descend", "sort_target": "Mod", "min_mod_revision": 3,
    "max_mod_revision": 4, "min_create_revision": 5, "max_create_revision": 6}},
    {"range": {"keys_only": false, "count_only": true}}, {"delete_range": {"key": "b", "prev_kv": false}}]}}],
["kv/deleterange", {"key": "YQ==", "range_end": "Yg==", "prev_kv": true},
  {"delete_range": {"key": "a", "range_end": "b", "prev_kv": true}}],
["kv/compaction", {"revision": 3, "physical": true}, {"compaction": {"revision": 3, "physical": true}}],
["lease/revoke", {"ID": 7}, {"lease_revoke": {"id": 7}}],
["auth/user/add", {"name": "u", "password": "secret"}, {"auth": {"user_add": {"name": "u", "no_password": false}}}],
["auth/user/changepw", {"name": "u", "password": "secret"}, {"auth": {"user_change_password": {"name": "u"}}}],
["auth/role/add", {"name": "r"}, {"auth": {"role_add": {"name": "r"}}}],
["auth/user/grant", {"user": "u", "role": "r"}, {"auth": {"user_grant_role": {"user": "u", "role": "r"}}}],
["auth/role/grant", {"name": "r", "perm": {"permType": "WRITE", "key": "YQ==", "range_end": "Yg=="}},
  {"auth": {"role_grant_permission":
    {"role": "r", "permission": {"access": "Write", "range": {"key": "a", "range_end": "b"}}}}}],
["auth/role/revoke", {"role": "r", "key": "YQ==", "range_end": "Yg=="},
  {"auth": {"role_revoke_permission": {"role": "r", "range": {"key": "a", "range_end": "b"}}}}],
["auth/user/revoke", {"name": "u", "role": "r"}, {"auth": {"user_revoke_role": {"user": "u", "role": "r"}}}],
["auth/role/delete", {"role": "r"}, {"auth": {"role_delete": {"name": "r"}}}],
["auth/user/delete", {"name": "u"}, {"auth": {"user_delete": {"name": "u"}}}],
["maintenance/alarm", {"action": "ACTIVATE", "memberID": 26, "alarm": "NOSPACE"},
  {"alarm": {"raise": {"alarm": "NOSPACE", "member": "1a", "cause": "Operator"}}}],
["maintenance/alarm", {"action": "DEACTIVATE", "memberID": 26, "alarm": "NOSPACE"},
  {"alarm": {"disarm": {"alarm": "NOSPACE", "member": "1a"}}}],
["maintenance/downgrade", {"action": "ENABLE", "version": "3.6"}, {"downgrade": {"enable": "3.6.0"}}]
]"#;

/// Whether `found` has all fields of `part`.
fn has_part(found: &Value, part: &Value) -> bool {
    match (found, part) {
        (_, Value::Object(fields)) => fields.iter().all(|(name, part)| has_part(&found[name], part)),
        (Value::Array(found), Value::Array(parts)) => {
            found.len() == parts.len() && found.iter().zip(parts).all(|(found, part)| has_part(found, part))
        }
        _ => found == part,
    }
}

impl Operator {
    /// Sends the requests to a new cluster of one member.
    pub async fn dump_requests(&self) -> Checked {
        let node = self.cluster.members[0];
        self.reset_machines();
        self.cluster.unset_flag(node, FORCE);
        self.cluster.set_flag(node, "initial-cluster", &initial_cluster(&self.world, &[node]));
        self.cluster.set_flag(node, "snapshot-count", "1000");
        self.must_start(node, &Files::new()).await?;
        self.eventually(|| self.cluster.is_ready(node)).await;
        let requests: Vec<(String, Value, Value)> = serde_json::from_str(REQUESTS).expect("valid");
        for (path, request, _) in &requests {
            self.post(node, path, request).await?;
        }
        self.world.power_cut(node);
        let directory = self.world.disk(node).durable_files();
        let entries = self.dump_log(&directory).await?;
        let mut commands = entries.values().map(|entry| &entry["command"]);
        if let Some((_, request, part)) =
            requests.iter().find(|(.., part)| !commands.any(|it| has_part(it, part)))
        {
            violation!(RUNBOOK, "`log dump` does not show {request} as {part}");
        }
        if let Some(entry) = entries.values().map(Value::to_string).find(|it| it.contains("$2a$")) {
            violation!(RUNBOOK, "`log dump` shows the hash of a password: {entry}");
        }
        self.dump_to_broken_output(&directory).await?;
        self.dump_unknown_entry(&directory).await
    }

    async fn post(&self, node: NodeId, path: &str, request: &Value) -> Checked {
        let body = request.to_string();
        let head = format!("POST /v3/{path} HTTP/1.0\r\ncontent-length: {}\r\n\r\n", body.len());
        let response = self.ask(node, &(head + &body)).await;
        if response.split(' ').nth(1) != Some("200") {
            violation!(RUNBOOK, "a new member answers {path} with {response}");
        }
        Ok(())
    }

    /// A reader such as `head` may close the pipe. A full disk is an error.
    async fn dump_to_broken_output(&self, directory: &Files) -> Checked {
        let (command, files) =
            (format!("log dump {}", self.console.path("old")), in_folder("old", directory));
        for (fault, code) in [(ErrorKind::BrokenPipe, 0), (ErrorKind::StorageFull, 1)] {
            let output = self.console.run(&command, &files, Mishap::BrokenOutput(fault)).await;
            if output.code != Some(code) || output.text.is_empty() != (code == 0) {
                violation!(RUNBOOK, "after {fault} in its output, {output}");
            }
        }
        Ok(())
    }

    /// An entry that a later release has written is no damage, but no state can be recovered from it.
    async fn dump_unknown_entry(&self, directory: &Files) -> Checked {
        let last = read_log(directory).last().unwrap_or_default();
        let position = LogPosition { index: last.index + 1, ..last };
        let entry = LogEntry { position, payload: Payload::Command(vec![0xff; 3].into()) };
        let directory = self.console.append(directory, entry).await;
        let line = self.dump_log(&directory).await?.remove(&position.index).unwrap_or_default();
        if !line["undecodable"].is_string() || line["payload"] != json!({ "hex": "ffffff" }) {
            violation!(RUNBOOK, "`log dump` shows an unknown command as {line}");
        }
        let command = format!("recover {} --data-dir={}", self.console.path("old"), self.console.path("new"));
        self.refuse_because("cannot be applied", &command, &in_folder("old", &directory)).await
    }
}
