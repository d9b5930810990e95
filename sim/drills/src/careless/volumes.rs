//! What the operator does to volumes, by hand and with `etched util`.

use sim_check::{Checked, Violation};
use sim_workloads::counters::Counter;
use sim_world::Files;

use super::machine::Volume;
use super::secrets;
use super::site::Site;
use crate::disaster::console::{Mishap, Output, in_folder};

/// The snapshot file on the operator's machine.
pub const SNAPSHOT: &str = "backup.db";
/// The folder there in which `etched util recover` creates a data directory.
pub const NEW: &str = "new";
/// The number of secrets at the end of a log that are never damaged.
const INTACT_SECRETS: usize = 8;

impl Site {
    /// Switches the machine off and gives it another volume. Returns the one that it had.
    pub(super) fn exchange(
        &mut self,
        at: usize,
        volume: Volume,
        files: &Files,
    ) -> Result<(Volume, Files), Violation> {
        self.machines[at].power_off();
        self.judge_volumes()?;
        let machine = &mut self.machines[at];
        let old = (std::mem::replace(&mut machine.volume, volume), machine.files());
        self.world.disk(machine.node()).set_files(files);
        self.mounted_writes = self.find_mounted_writes();
        Ok(old)
    }

    /// The same, but the old volume goes to the shelf.
    pub(super) fn mount(&mut self, at: usize, volume: Volume, files: &Files) -> Checked {
        let old = self.exchange(at, volume, files)?;
        self.shelf.extend((!old.1.is_empty()).then_some(old));
        Ok(())
    }

    pub(super) fn blank(&self, at: usize) -> Volume {
        Volume::blank(self.machines[at].node(), self.now_ms())
    }

    /// Mounts a volume from the shelf, mostly one that was made for this machine.
    pub(super) fn return_volume(&mut self, at: usize) -> Checked {
        let (node, is_any) = (self.machines[at].node(), self.random.below(4) == 0);
        let fitting: Vec<usize> =
            (0..self.shelf.len()).filter(|it| is_any || self.shelf[*it].0.owner == node).collect();
        let Some(chosen) = self.random.pick(&fitting) else { return Ok(()) };
        let (volume, files) = self.shelf.remove(*chosen);
        self.journal.act(format!("give {node} {}", volume.label));
        self.mount(at, volume, &files)
    }

    /// Spoils a write in the log. Later writes follow it, because a damaged end looks like a write that was torn.
    pub(super) fn damage_log(&mut self, at: usize) -> Checked {
        self.machines[at].power_off();
        let (mut files, mut volume) = (self.machines[at].files(), self.machines[at].volume.clone());
        let is_log = |path: &str| path.starts_with("member/wal/") && path.ends_with(".log");
        let Some((_, log)) = files
            .iter_mut()
            .rfind(|(path, log)| is_log(path) && secrets::positions(log).len() > INTACT_SECRETS)
        else {
            return Ok(());
        };
        let positions = secrets::positions(log);
        let (offset, write) = self.pick(&positions[..positions.len() - INTACT_SECRETS]);
        log[offset] ^= 1;
        self.journal.act(format!("damage write {write} in the log of {}", self.machines[at].node()));
        volume.distrust();
        volume.is_damaged = true;
        self.exchange(at, volume, &files).map(drop)
    }

    /// Runs `etched util COMMAND` with the snapshot, and with the volume of each of `machines` in a folder of its name.
    pub(super) async fn run_util(&mut self, command: &str, machines: &[usize], mishap: Mishap) -> Output {
        let mut files: Files = self.snapshot.iter().map(|file| (SNAPSHOT.to_owned(), file.clone())).collect();
        for at in machines {
            let machine = &mut self.machines[*at];
            machine.power_off();
            files.extend(in_folder(machine.node(), &machine.files()));
        }
        self.journal.act(format!("etched util {command}"));
        let output = self.console.run(command, &files, mishap).await;
        let end = output.code.map_or("is interrupted".to_owned(), |code| format!("exits with {code}"));
        self.journal.see(format!("  it {end}: {:.300}", output.text.trim().replace('\n', " ")));
        for node in machines.iter().map(|at| self.machines[*at].node()) {
            self.world.disk(node).set_files(&output.folder(node));
        }
        output
    }

    /// The path under which [`Site::run_util`] has the machine's volume.
    pub(super) fn path(&self, at: usize) -> String {
        self.console.path(self.machines[at].node())
    }

    /// The flags with which a command creates the data directory of machine `at`, in a cluster of `members`.
    fn identity(&self, at: usize, members: &[usize]) -> String {
        let (node, members) = (self.machines[at].node(), members.iter().map(|at| self.machines[*at].node()));
        let (url, cluster) =
            (self.deployment.peer_url(node), self.deployment.initial_cluster(&Vec::from_iter(members)));
        format!("--name={node} --initial-advertise-peer-urls={url} --initial-cluster={cluster}")
    }

    /// Runs a command that restores into the machine's volume, whatever that holds.
    pub(super) async fn restore(&mut self, at: usize, command: &str, mishap: Mishap) -> Checked {
        self.machines[at].power_off();
        let before = self.machines[at].files();
        let command = format!("{command} --data-dir={} {}", self.path(at), self.identity(at, &self.wanted()));
        let output = self.run_util(&command, &[at], mishap).await;
        if self.machines[at].files() != before {
            self.note_recovery(at, &output);
        }
        self.judge_volumes()
    }

    /// Cuts the log at its damage, if it has any. The command keeps what it cuts.
    pub(super) async fn truncate_log(&mut self, at: usize) -> Checked {
        let command = format!("recover {} --truncate-log", self.path(at));
        self.run_util(&command, &[at], Mishap::None).await;
        let volume = &mut self.machines[at].volume;
        volume.is_recovered |= volume.is_damaged;
        self.judge_volumes()
    }

    /// Makes machine `at` a cluster by itself, with the data on the volumes of `sources`.
    pub(super) async fn recover(&mut self, at: usize, sources: &[usize], mishap: Mishap) -> Checked {
        let paths: Vec<String> = sources.iter().map(|source| self.path(*source)).collect();
        let (paths, new, identity) = (paths.join(" "), self.console.path(NEW), self.identity(at, &[at]));
        let command = format!("recover {paths} --keep-uncertain --data-dir={new} {identity}");
        let output = self.run_util(&command, sources, mishap).await;
        if !output.folder(NEW).is_empty() {
            self.mount(at, self.blank(at), &output.folder(NEW))?;
            self.note_recovery(at, &output);
        }
        self.judge_volumes()
    }

    fn note_recovery(&mut self, at: usize, output: &Output) {
        let volume = &mut self.machines[at].volume;
        (volume.is_recovered, volume.was_forced) = (true, false);
        if output.code == Some(0) {
            volume.is_blank = false;
            self.journal.count(Counter::RestoredStates);
        }
    }
}
