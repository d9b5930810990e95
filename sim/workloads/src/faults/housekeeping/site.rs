//! The operator's tools at the machine of a stopped member.

use std::time::Duration;

use sim_check::{Checked, Violation, violation};
use sim_world::rng::RandomStream;
use sim_world::{Cause, DiskControl, DiskFaults, NodeId};

use super::shell;
use crate::cluster::Cluster;
use crate::counters::Counter;
use crate::run_context::RunContext;

pub const RUNBOOK: &str = "cluster:runbook";
pub const MISTAKE: &str = "cluster:mistake-refused";
pub const POLL: Duration = Duration::from_millis(5);
/// Disk operations of a start, reads included, within which it has usually arranged its directories.
pub const START_OPERATIONS: u64 = 120;

/// How a start has ended.
enum Start {
    Open,
    Refused(String),
    /// By another fault.
    Interrupted,
}

pub struct Site {
    pub run: RunContext,
    pub cluster: Cluster,
    pub node: NodeId,
    pub random: RandomStream,
    /// The value of `--data-dir`.
    pub top: String,
}

/// The first command in quotes after `words` in a message.
pub fn advice<'a>(message: &'a str, words: &str) -> &'a str {
    let rest = message.split_once(words).map_or("", |(_, rest)| rest);
    rest.split_once('\'').and_then(|(_, rest)| rest.split_once('\'')).map_or(message, |(command, _)| command)
}

impl Site {
    fn disk(&self) -> DiskControl {
        self.run.world.disk(self.node)
    }

    /// Runs a command that must succeed.
    pub fn sh(&self, command: &str) -> Checked {
        self.run.world.note(self.node, &format!("$ {command}"));
        let done = self.disk().edit(|tree| shell::run(tree, command));
        done.map_err(|error| Violation::new(RUNBOOK, format!("`{command}` fails on {}: {error}", self.node)))
    }

    /// Where `path` leads, if it exists.
    pub fn resolve(&self, path: &str) -> Option<String> {
        self.disk().edit(|tree| tree.canonical(path)).ok()
    }

    /// A path that does not exist yet.
    pub fn fresh(&mut self, name: &str) -> String {
        format!("{}/{name}-{:08x}", self.node.mount_point(), self.random.word() as u32)
    }

    pub fn set_data_dir(&mut self, top: &str) {
        self.cluster.set_flag(self.node, "data-dir", top);
        top.clone_into(&mut self.top);
    }

    pub fn set_wal_dir(&self, folder: Option<&str>) {
        match folder {
            Some(folder) => self.cluster.set_flag(self.node, "wal-dir", folder),
            None => self.cluster.unset_flag(self.node, "wal-dir"),
        }
    }

    /// Starts the member, and runs `meanwhile` before its first step.
    async fn try_start(&self, meanwhile: impl FnOnce(&DiskControl)) -> Start {
        let (world, node) = (&self.run.world, self.node);
        world.boot(node);
        meanwhile(&self.disk());
        loop {
            world.sleep(POLL).await;
            if self.cluster.node(node).is_some() {
                return Start::Open;
            } else if !world.is_alive(node) {
                return match world.deaths().into_iter().rfind(|death| death.node == node).map(|it| it.cause) {
                    Some(Cause::Crashed(text)) if !text.contains("simulated") => Start::Refused(text),
                    _ => Start::Interrupted,
                };
            }
        }
    }

    /// Starts the member until no other fault interferes. Errors: its refusal.
    async fn start_undisturbed(&self) -> Result<(), String> {
        loop {
            match self.try_start(|_| ()).await {
                Start::Open => return Ok(()),
                Start::Refused(message) => return Err(message),
                Start::Interrupted => self.run.world.sleep(20 * POLL).await,
            }
        }
    }

    /// The member must start after the steps so far.
    pub async fn start(&self) -> Checked {
        let started = self.start_undisturbed().await;
        started.map_err(|message| Violation::new(RUNBOOK, format!("{} does not start: {message}", self.node)))
    }

    /// The member must refuse to start with a message that has `words`, and change nothing. Returns the message.
    pub async fn refuse(&self, mistake: &str, words: &str) -> Result<String, Violation> {
        let (node, before) = (self.node, self.disk().synced_files());
        let Err(message) = self.start_undisturbed().await else {
            violation!(MISTAKE, "{node} started with {mistake}");
        };
        if !message.contains(words) {
            violation!(MISTAKE, "{node} refused {mistake}, but without {words:?}: {message}");
        }
        let after = self.disk().synced_files();
        if let Some(path) = before.keys().chain(after.keys()).find(|it| before.get(*it) != after.get(*it)) {
            violation!(MISTAKE, "{node} changed {path} before it refused {mistake}: {message}");
        }
        self.run.count(Counter::MistakesRefused, 1);
        Ok(message)
    }

    /// Starts the member with a power cut or a failing disk. It may get as far as it likes, but must not refuse.
    pub async fn start_with_mishap(&mut self) -> Checked {
        let (operations, error_ppm) =
            (self.random.below(START_OPERATIONS), self.random.log_uniform(10_000, 400_000) as u32);
        let has_errors = self.random.coin();
        let mishap = |disk: &DiskControl| match has_errors {
            true => {
                disk.set_faults(DiskFaults { error_ppm, sync_error_ppm: error_ppm, ..DiskFaults::default() })
            }
            false => disk.cut_after(operations),
        };
        self.start_disturbed(mishap).await
    }

    /// Like [`Site::start_with_mishap`], with this `mishap`.
    pub async fn start_disturbed(&self, mishap: impl FnOnce(&DiskControl)) -> Checked {
        let started = self.try_start(mishap).await;
        self.run.world.kill(self.node);
        self.disk().end_faults();
        match started {
            Start::Refused(message) => violation!(RUNBOOK, "{} does not start: {message}", self.node),
            Start::Open | Start::Interrupted => Ok(()),
        }
    }
}
