//! `cluster:log`: the members' log files, on a machine of their own so that no fault of a member's disk touches them.

use std::collections::BTreeSet;
use std::future::pending;

use etched::runtime::WallTime;
use serde_json::Value;
use sim_check::{Checked, violation};
use sim_world::{Files, NodeId, World};
use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use super::flags::Flags;

const LOG: &str = "cluster:log";
/// The smallest `maxsize`.
const FULL_BYTES: usize = 1 << 20;
const CURRENT: &str = "etcd.log";
/// Files that are there at the beginning, besides a current one that is nearly full.
const EXPIRED: &str = "etcd-2020-01-31T12-00-00.000.log";
const OLDER: &str = "etcd-2025-09-01T12-00-00.000.log";
const NEWER: &str = "etcd-2025-09-02T12-00-00.000.log";
const FOREIGN: &str = "etcd-notes.log";
/// Parts of the run's passwords, of their hashes, of signed tokens, of private keys and of the backup's key.
const SECRETS: [&str; 5] = ["secret of", "$2a$", "eyJ", "PRIVATE KEY", "0123456789abcde"];

#[derive(Clone)]
pub struct Logs {
    world: World,
    server: NodeId,
    /// From `--log-level` up.
    levels: &'static [&'static str],
    keeps_all: bool,
    first_bytes: usize,
    /// With a single subscriber in the process, `tracing` disables the events that are first met outside of it.
    _second_subscriber: Dispatch,
}

impl Logs {
    /// Adds the machine.
    pub fn new(world: &World, members: &[NodeId]) -> Logs {
        let (server, mut random) = (world.add_node("logs"), world.stream("logs", 0));
        world.start(server, pending());
        let levels = &["info", "warn", "error"][usize::from(random.below(4) == 0)..];
        let (keeps_all, first_bytes) = (random.coin(), FULL_BYTES - random.between(1, 4000) as usize);
        let mut files = Files::new();
        for node in members {
            files.extend([EXPIRED, OLDER, NEWER, FOREIGN].map(|name| (format!("{node}/{name}"), Vec::new())));
            files.insert(format!("{node}/{CURRENT}"), vec![b'.'; first_bytes]);
        }
        world.disk(server).set_files(&files);
        let _second_subscriber = Dispatch::new(NoSubscriber::new());
        Logs { world: world.clone(), server, levels, keeps_all, first_bytes, _second_subscriber }
    }

    pub fn flags(&self, node: NodeId) -> Flags {
        let rotation = format!(
            r#"{{"maxsize": 1, "MaxAge": 365, "maxbackups": {}}}"#,
            if self.keeps_all { 0 } else { 2 }
        );
        let flags = [
            ("log-outputs", format!("{}/{node}/{CURRENT}", self.server.mount_point())),
            ("log-level", self.levels[0].to_owned()),
            ("enable-log-rotation", "true".to_owned()),
            ("log-rotation-config-json", rotation),
        ];
        flags.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Judges the log of the running member `id`. Only a run with faults may have errors in it.
    pub fn check(&self, node: NodeId, id: u64, had_faults: bool) -> Checked {
        let (text, mut started) = (self.read(node)?, Value::Null);
        for line in text.lines() {
            let fields: Value = serde_json::from_str(line).unwrap_or_default();
            let field = |name: &str| fields[name].as_str().unwrap_or_default();
            let fault = match () {
                () if WallTime::parse(field("ts")).is_none() || !field("caller").contains(".rs:") => {
                    "is malformed"
                }
                () if !self.levels.contains(&field("level")) => "has the wrong level",
                () if SECRETS.iter().any(|secret| line.contains(secret)) => "shows a secret",
                () if field("level") == "error" && !had_faults => "is an error without a cause",
                () => "",
            };
            if !fault.is_empty() {
                violation!(LOG, "a line in the log of {node} {fault}: {line:.400}");
            } else if field("msg") == "started member" {
                started = fields;
            }
        }
        if self.levels[0] == "info" && started["member-id"] != format!("{id:x}") {
            violation!(LOG, "{node} runs as member {id:x}, but the last start in its log is {started}");
        }
        Ok(())
    }

    /// All that the member has logged. Errors: its files are not what the rotation leaves.
    fn read(&self, node: NodeId) -> Result<String, sim_check::Violation> {
        let disk = self.world.disk(self.server);
        let names = BTreeSet::from_iter(disk.edit(|tree| tree.list(&node.to_string())).unwrap_or_default());
        let first = [EXPIRED, OLDER, NEWER, FOREIGN, CURRENT];
        let full: Vec<&str> = names.iter().map(String::as_str).filter(|name| !first.contains(name)).collect();
        let is_kept = |name: &&str| full.is_empty() || *name != EXPIRED && (*name != OLDER || self.keeps_all);
        let expected: BTreeSet<&str> =
            first.into_iter().filter(is_kept).chain(full.iter().copied()).collect();
        let read = |name: &&str| disk.edit(|tree| tree.read(&format!("{node}/{name}"))).unwrap_or_default();
        let files: Vec<Vec<u8>> = full.iter().chain(&[CURRENT]).map(read).collect();
        let (lengths, all) = (Vec::from_iter(files.iter().map(Vec::len)), files.concat());
        let is_early = !full.is_empty() && all.len() <= FULL_BYTES;
        let is_whole = all.iter().take_while(|byte| **byte == b'.').count() == self.first_bytes;
        if !names.iter().eq(&expected) || lengths.iter().any(|it| *it > FULL_BYTES) || is_early || !is_whole {
            violation!(
                LOG,
                "{node} has the log files {names:?}, of which the new ones have {lengths:?} bytes"
            );
        }
        Ok(String::from_utf8_lossy(&all[self.first_bytes..]).into_owned())
    }
}
