//! "Upgrade from format 1": a member migrates a directory of commit 2f8634b through power cuts, disk errors and a full
//! disk. Its state must then be what that commit showed to its clients.
//!
//! `sim/drills/data/format-1` has the files of `tests/released/data/2f8634b`, unpacked, with the log cut to 32 KiB.

use std::collections::BTreeSet;

use etched::state::View;
use etched::types::{KeyRange, KeyValue, RangeRequest};
use sim_check::restored::Image;
use sim_check::{Checked, Violation, violation};
use sim_workloads::counters::Counter;
use sim_world::{DiskFaults, Files, NodeId};

use super::console::{Mishap, in_folder};
use super::new_directory::NEW;
use super::operator::{Operator, RUNBOOK};

const SEGMENT: &str = "wal/0000000000000001.log";
const RECORDED: &str = include_str!("../../data/format-1/data.txt");

macro_rules! recorded {
    ($path:literal) => {
        include_bytes!(concat!("../../data/format-1/", $path)).to_vec()
    };
}

/// A data directory, and the text with its ids.
fn directory(has_checkpoint: bool) -> (Files, String) {
    let [identity, segment, ids] = match has_checkpoint {
        true => [
            recorded!("checkpoint/identity"),
            recorded!("checkpoint/segment"),
            recorded!("checkpoint/cluster.txt"),
        ],
        false => {
            [recorded!("log-only/identity"), recorded!("log-only/segment"), recorded!("log-only/cluster.txt")]
        }
    };
    let mut files = Files::from([("identity".to_owned(), identity), (SEGMENT.to_owned(), segment)]);
    files.extend(
        has_checkpoint.then(|| ("checkpoint/state.redb".to_owned(), recorded!("checkpoint/state.redb"))),
    );
    (files, String::from_utf8_lossy(&ids).into_owned())
}

impl Operator {
    pub async fn upgrade_format_1(&mut self) -> Checked {
        let node = self.any_member();
        for has_checkpoint in [false, true] {
            let (mut old, ids) = directory(has_checkpoint);
            self.recover_format_1(node, &old).await?;
            old.insert("wal/0000000000000000.spare".to_owned(), old[SEGMENT].clone());
            let operations = self.migrate(node, &old, &ids).await?;
            for _ in 0..6 {
                let mut files = old.clone();
                for _ in 0..self.random.between(1, 3) {
                    files = self.interrupt_migration(node, &files, operations).await;
                }
                self.migrate(node, &files, &ids).await?;
            }
        }
        Ok(())
    }

    /// Starts the member, and compares it with the record. Returns the number of disk operations until it was open.
    async fn migrate(&self, node: NodeId, files: &Files, ids: &str) -> Result<u64, Violation> {
        let before = self.world.disk(node).operations();
        let open = self.must_start(node, files).await?;
        let operations = self.world.disk(node).operations() - before;
        let is_published = || open.inspect().members().iter().any(|member| member.name == node.to_string());
        if !self.eventually(is_published).await {
            violation!(RUNBOOK, "{node} commits nothing after its migration");
        }
        if !ids.starts_with(&format!("cluster {:x}\nmember {:x} ", open.cluster_id(), open.member_id())) {
            violation!(self.invariant, "after its migration, {node} has other ids than {ids}");
        }
        self.compare_with_record(&open.inspect())?;
        self.world.kill(node);
        if let Some(left) = self
            .world
            .disk(node)
            .files()
            .iter()
            .find(|it| it.ends_with("format-2") || it.ends_with("0.spare"))
        {
            violation!(RUNBOOK, "a migration has left {left} behind");
        }
        Ok(operations)
    }

    async fn interrupt_migration(&mut self, node: NodeId, files: &Files, operations: u64) -> Files {
        let disk = self.world.disk(node);
        disk.set_files(files);
        self.world.boot(node);
        let capacity_bytes = Some(disk.used_bytes() + self.random.log_uniform(1, 200_000));
        match self.random.below(6) {
            0 => disk.set_faults(DiskFaults { capacity_bytes, ..DiskFaults::default() }),
            1 => disk.set_faults(DiskFaults {
                error_ppm: 5000,
                sync_error_ppm: 100_000,
                ..DiskFaults::default()
            }),
            _ => disk.cut_after(self.random.below(operations)),
        }
        self.eventually(|| !self.world.is_alive(node) || self.cluster.node(node).is_some()).await;
        self.world.power_cut(node);
        disk.end_faults();
        disk.durable_files()
    }

    /// The commands work without a migration, and a damaged directory stays as it is until it is repaired.
    async fn recover_format_1(&mut self, node: NodeId, old: &Files) -> Checked {
        let (path, files) = (self.console.path("old"), in_folder("old", old));
        let command = format!("recover {path} --bump-revision=0 --data-dir={}", self.console.path(NEW));
        let view = self.console.load(&self.succeed(&command, &files).await?.folder(NEW)).await;
        self.compare_with_record(&view.map_err(|error| Violation::new(self.invariant, error))?)?;
        if old.contains_key("checkpoint/state.redb") {
            self.succeed(&format!("checkpoint dump {path}"), &files).await?.expect("app/0/lease100")?;
        }
        let dump = format!("log dump {path}");
        let lines = self.succeed(&dump, &files).await?.lines().collect::<Vec<_>>();
        let entries: Vec<(u64, u64)> =
            lines.iter().filter_map(|it| it["offset"].as_u64().zip(it["index"].as_u64())).collect();
        if entries.len() < 35 || !entries.iter().map(|entry| entry.1).eq(0..entries.len() as u64) {
            violation!(
                RUNBOOK,
                "`log dump` shows these offsets and indexes of a log of format 1: {entries:?}"
            );
        }
        let (batch, mut damaged) = (self.pick(&entries[10..entries.len() - 10]).0, old.clone());
        damaged.entry(SEGMENT.to_owned()).or_default()[(batch + self.random.between(40, 60)) as usize] ^= 1;
        self.refuse_start("a damaged log of format 1", node, &damaged).await?;
        let files = in_folder("old", &damaged);
        self.console.run(&dump, &files, Mishap::None).await.expect("\"kind\":\"damage\"")?;
        let last = entries.iter().rfind(|entry| entry.0 < batch).map_or(0, |entry| entry.1);
        self.succeed(&format!("recover {path} --truncate-log"), &files)
            .await?
            .expect(&format!("Last entry now: {last} of"))
    }

    fn compare_with_record(&self, view: &View) -> Checked {
        let found = describe(view);
        let found: BTreeSet<&str> = found.iter().map(String::as_str).collect();
        let is_state = |line: &&str| !line.starts_with("at ") || line.contains(" created ");
        let recorded: BTreeSet<&str> = RECORDED.lines().filter(is_state).collect();
        if let Some(line) = found.symmetric_difference(&recorded).next() {
            let verb = if found.contains(line) { "has" } else { "lacks" };
            violation!(self.invariant, "the state from a directory of format 1 {verb} \"{line:.200}\"");
        }
        self.run.count(Counter::RestoredStates, 1);
        Ok(())
    }
}

/// The lines that `tests/released/contents.rs` records.
fn describe(view: &View) -> Vec<String> {
    let (image, mut lines) = (Image::of(view), Vec::new());
    let text = |record: &KeyValue| {
        let record = record.inspect();
        let (key, value, it) = (record.key().escape_ascii(), record.value().escape_ascii(), record.fields());
        format!(
            "{key}={value} created {} modified {} version {} lease {}",
            it.create_revision, it.mod_revision, it.version, it.lease
        )
    };
    let keys_at = |revision| {
        let all = RangeRequest { revision, ..RangeRequest::newest(KeyRange::new(&b"\0"[..], &b"\0"[..])) };
        view.range(&all).into_iter().flat_map(|response| response.kvs)
    };
    for revision in 1..=image.revision {
        lines.extend(keys_at(revision).map(|record| format!("at {revision}: {}", text(&record))));
    }
    lines.extend(
        view.changes(image.compact_revision)
            .map(|it| format!("event {}: {}", u8::from(it.is_tombstone()), text(&it))),
    );
    for (id, lease) in &image.leases.by_id {
        let keys: String = keys_at(0)
            .filter(|it| it.fields().lease == *id)
            .map(|it| format!(" {}", it.key().escape_ascii()))
            .collect();
        lines.push(format!("lease {id} of {} s:{keys}", lease.ttl));
    }
    lines.push(format!("authentication {} at {}", image.is_auth_enabled, image.auth_revision));
    lines.extend(
        image.users.iter().map(|(name, user)| format!("user {name} {:?}", Vec::from_iter(&user.roles))),
    );
    for (name, permissions) in &image.roles {
        lines.push(format!("role {name}"));
        lines.extend((name == "root").then(|| "  2 ..\\x00".to_owned()));
        for it in permissions {
            let access = u8::from(it.write) + u8::from(it.write && it.read);
            lines.push(format!("  {access} {}..{}", it.range.0.escape_ascii(), it.range.1.escape_ascii()));
        }
    }
    lines
}
