//! `etched util log dump` and `etched util checkpoint dump`.

use std::collections::BTreeMap;

use etched::state::View;
use etched::types::LogPosition;
use etched_proto::mvccpb::KeyValue;
use serde_json::{Value, json};
use sim_check::disk_log::{DiskLog, segments};
use sim_check::restored::{Image, dumped_bytes};
use sim_check::{Checked, Violation, violation};
use sim_world::Files;

use super::console::{Output, in_folder};
use super::operator::{Operator, RUNBOOK};

/// The log of a data directory, by the checks' own reader.
pub fn read_log(directory: &Files) -> DiskLog {
    let mut log = DiskLog::default();
    segments(directory).into_iter().for_each(|path| log.synced(path, &directory[path]));
    log
}

impl Operator {
    async fn dump(&self, part: &str, directory: &Files) -> Result<Output, Violation> {
        let files = in_folder("dumped", directory);
        let output = self.succeed(&format!("{part} dump {}", self.console.path("dumped")), &files).await?;
        if output.files != files {
            violation!(RUNBOOK, "a dump changed the directory: {output}");
        }
        Ok(output)
    }

    /// The entries of an undamaged log, by index.
    pub async fn dump_log(&self, directory: &Files) -> Result<BTreeMap<u64, Value>, Violation> {
        let (mut entries, mut term) = (BTreeMap::new(), None);
        for line in self.dump("log", directory).await?.lines() {
            let next = |field: &str| line[field]["index"].as_u64().map_or(0, |index| index + 1);
            match line["kind"].as_str() {
                Some("gap") => entries.clear(),
                Some("truncated") => drop(entries.split_off(&next("after"))),
                Some("purged") => entries = entries.split_off(&next("up_to")),
                Some("vote") => term = line["vote"]["term"].as_u64(),
                _ => entries.extend(line["index"].as_u64().map(|index| (index, line))),
            }
        }
        let log = read_log(directory);
        let terms = entries.iter().map(|(index, entry)| (*index, entry["term"].as_u64().unwrap_or(0)));
        if !terms.eq(log.terms()) || term != log.vote().map(|vote| vote.term) {
            violation!(
                RUNBOOK,
                "`log dump` shows other entries or votes than the log, which ends at {:?}",
                log.last()
            );
        }
        Ok(entries)
    }

    /// The last entry in the checkpoint, if there is one.
    pub async fn checkpoint_end(&self, directory: &Files) -> Result<Option<LogPosition>, Violation> {
        if !directory.contains_key("member/checkpoint/manifest") {
            return Ok(None);
        }
        let meta = self.dump("checkpoint", directory).await?.lines().next().unwrap_or_default();
        let checks = self.run.checks();
        match meta["applied"]["index"].as_u64().and_then(|index| checks.ledger().at(index)) {
            Some(moment) if meta["revision"] == moment.revision => Ok(Some(moment.position)),
            _ => violation!(RUNBOOK, "`checkpoint dump` shows a state that was never committed: {meta}"),
        }
    }

    /// The dump of a checkpoint with `view` shows all of it but the passwords.
    pub async fn check_checkpoint_dump(&self, directory: &Files, view: &View) -> Checked {
        let (output, image) = (self.dump("checkpoint", directory).await?, Image::of(view));
        let lines: Vec<Value> = output.lines().collect();
        let record = |line: &Value| {
            let [create_revision, mod_revision, version, lease] =
                ["create_revision", "mod_revision", "version", "lease"]
                    .map(|name| line[name].as_i64().unwrap_or(-1));
            let (key, value) = (dumped_bytes(&line["key"]), dumped_bytes(&line["value"]));
            (line["kind"] == if version == 0 { "tombstone" } else { "record" }).then_some(KeyValue {
                key,
                create_revision,
                mod_revision,
                version,
                value,
                lease,
            })
        };
        let leases = image.leases.by_id.iter();
        let leases = leases.map(
            |(id, it)| json!({ "kind": "lease", "id": id, "ttl": it.ttl, "deadline_ms": it.deadline_ms }),
        );
        let meta = lines.first().unwrap_or(&Value::Null);
        let names = |list: &str| meta["auth"][list].as_array().into_iter().flatten().map(|it| &it["name"]);
        let parts = [
            ("records", lines.iter().filter_map(record).eq(image.records.iter().cloned())),
            ("leases", lines.iter().filter(|line| line["kind"] == "lease").cloned().eq(leases)),
            (
                "revisions",
                meta["revision"] == image.revision && meta["compact_revision"] == image.compact_revision,
            ),
            (
                "users",
                names("users").eq(image.users.keys()) && meta["auth"]["enabled"] == image.is_auth_enabled,
            ),
            ("roles", names("roles").eq(image.roles.keys())),
            ("secrets", !meta.to_string().contains("$2a$")),
        ];
        match parts.iter().find(|(_, is_right)| !is_right) {
            Some((part, _)) => violation!(RUNBOOK, "the {part} in a dump are wrong: {output}"),
            None => Ok(()),
        }
    }
}
