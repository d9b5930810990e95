//! `cluster:log`: the members' log files, on a machine of their own so that no fault of a member's disk touches them.

use std::collections::BTreeSet;
use std::future::pending;

use etched::node::api::Status;
use etched::runtime::WallTime;
use serde_json::Value;
use sim_check::{Checked, violation};
use sim_world::{Files, NodeId, World};

use super::flags::Flags;

const LOG: &str = "cluster:log";
/// The smallest `maxsize`.
const FULL_BYTES: usize = 1 << 20;
/// `maxbackups`, in the runs that do not keep all files.
const MAX_BACKUPS: usize = 2;
const CURRENT: &str = "etcd.log";
/// Files that are there at the beginning, besides a current one that is nearly full.
const EXPIRED: &str = "etcd-2020-01-31T12-00-00.000.log";
const OLDER: &str = "etcd-2025-09-01T12-00-00.000.log";
const NEWER: &str = "etcd-2025-09-02T12-00-00.000.log";
const FOREIGN: &str = "etcd-notes.log";
/// Parts of the run's passwords, of their hashes, of signed tokens, of private keys and of the backup's key.
const SECRETS: [&str; 5] = ["secret of", "$2a$", "eyJ", "PRIVATE KEY", "0123456789abcde"];

/// The beginnings of a complaint, and of the line that ends it.
const COMPLAINTS: [(&str, &str); 2] = [
    ("a log sync is stalled", "the disk is responding again"),
    ("there is not enough memory to apply", "memory is available again"),
];

pub struct LogLine<'a> {
    pub level: &'a str,
    pub message: &'a str,
}

/// What a member's log files hold.
struct Logged {
    text: String,
    /// False if the rotation has removed the first of them.
    has_beginning: bool,
}

#[derive(Clone)]
pub struct Logs {
    world: World,
    server: NodeId,
    /// From `--log-level` up.
    levels: &'static [&'static str],
    keeps_all: bool,
    first_bytes: usize,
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
        Logs { world: world.clone(), server, levels, keeps_all, first_bytes }
    }

    pub fn flags(&self, node: NodeId) -> Flags {
        let rotation = format!(
            r#"{{"maxsize": 1, "MaxAge": 365, "maxbackups": {}}}"#,
            if self.keeps_all { 0 } else { MAX_BACKUPS }
        );
        let flags = [
            ("log-outputs", format!("{}/{node}/{CURRENT}", self.server.mount_point())),
            ("log-level", self.levels[0].to_owned()),
            ("enable-log-rotation", "true".to_owned()),
            ("log-rotation-config-json", rotation),
        ];
        flags.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Judges the log of a recovered member with this ID and status. Each line must be `founded` on something that has happened.
    pub fn check(
        &self,
        node: NodeId,
        (id, status): (u64, &Status),
        is_founded: impl Fn(&LogLine<'_>) -> bool,
    ) -> Checked {
        let (Logged { text, has_beginning }, mut lines) = (self.read(node)?, Vec::new());
        for line in text.lines() {
            let fields: Value = serde_json::from_str(line).unwrap_or_default();
            let field = |name: &str| fields[name].as_str().unwrap_or_default();
            let fault = match () {
                () if WallTime::parse(field("ts")).is_none() || !field("caller").contains(".rs:") => {
                    "is malformed"
                }
                () if !self.levels.contains(&field("level")) => "has the wrong level",
                () if SECRETS.iter().any(|secret| line.contains(secret)) => "shows a secret",
                () if !is_founded(&LogLine { level: field("level"), message: field("msg") }) => {
                    "has no cause"
                }
                () => "",
            };
            if !fault.is_empty() {
                violation!(LOG, "a line in the log of {node} {fault}: {line:.400}");
            }
            lines.push(fields);
        }
        let start = lines.iter().rposition(|line| line["msg"] == "started member");
        if self.levels[0] == "info" && (has_beginning || start.is_some()) {
            check_last_words(node, (id, status), &lines, start)?;
        }
        Ok(())
    }

    /// Errors: the member's files are not what the rotation leaves.
    fn read(&self, node: NodeId) -> Result<Logged, sim_check::Violation> {
        let disk = self.world.disk(self.server);
        let names = BTreeSet::from_iter(disk.edit(|tree| tree.list(&node.to_string())).unwrap_or_default());
        let first = [EXPIRED, OLDER, NEWER, FOREIGN, CURRENT];
        let full: Vec<&str> = names.iter().map(String::as_str).filter(|name| !first.contains(name)).collect();
        let max_backups = if self.keeps_all { usize::MAX } else { MAX_BACKUPS };
        let backups = [OLDER, NEWER].into_iter().chain(full.iter().copied()).rev().take(max_backups);
        let expected: BTreeSet<&str> =
            backups.chain([FOREIGN, CURRENT]).chain(full.is_empty().then_some(EXPIRED)).collect();
        let read = |name: &&str| disk.edit(|tree| tree.read(&format!("{node}/{name}"))).unwrap_or_default();
        let files: Vec<Vec<u8>> = full.iter().chain(&[CURRENT]).map(read).collect();
        let (lengths, all) = (Vec::from_iter(files.iter().map(Vec::len)), files.concat());
        let is_early = !full.is_empty() && all.len() <= FULL_BYTES;
        let padding = all.iter().take_while(|byte| **byte == b'.').count();
        let has_beginning = padding == self.first_bytes;
        let is_whole = has_beginning || padding == 0 && full.len() == max_backups;
        if !names.iter().eq(&expected) || lengths.iter().any(|it| *it > FULL_BYTES) || is_early || !is_whole {
            violation!(
                LOG,
                "{node} has the log files {names:?}, of which the new ones have {lengths:?} bytes"
            );
        }
        Ok(Logged { text: String::from_utf8_lossy(&all[padding..]).into_owned(), has_beginning })
    }
}

/// The last thing that a member has logged on each subject is still true. Its last `start` is one of the `lines`.
fn check_last_words(
    node: NodeId,
    (id, status): (u64, &Status),
    lines: &[Value],
    start: Option<usize>,
) -> Checked {
    let last = |message: &str| {
        lines.iter().rposition(|line| line["msg"].as_str().is_some_and(|it| it.starts_with(message)))
    };
    let [started, role] = [start, last("raft role")].map(|at| at.map_or(&Value::Null, |at| &lines[at]));
    if started["member-id"] != format!("{id:x}") {
        violation!(LOG, "{node} runs as member {id:x}, but the last start in its log is {started}");
    }
    let (term, leader) = (status.raft_term, status.leader);
    if leader != 0 && !role.is_null() && (role["term"] != term || role["leader"] != format!("{leader:x}")) {
        violation!(LOG, "{node} follows {leader:x} in term {term}, but the last role in its log is {role}");
    }
    match COMPLAINTS.iter().find(|(complaint, end)| last(complaint) > last(end).max(start)) {
        Some((complaint, _)) => {
            violation!(LOG, "{node} has recovered, but its log still says that {complaint}")
        }
        None => Ok(()),
    }
}
