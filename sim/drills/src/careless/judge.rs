//! The checks that take time or commands. The others are in `history`, `strangers` and `backup`.

use std::collections::BTreeSet;

use sim_check::{Checked, violation};
use sim_workloads::counters::Counter;

use super::machine::Machine;
use super::site::Site;
use super::volumes::NEW;
use super::{HEALTHY_QUORUM, RECOVERABLE, secrets};
use crate::disaster::console::{Mishap, in_folder};

/// Time in which a quorum of healthy members must acknowledge a write.
pub const PATIENCE_MS: u64 = 30_000;
/// Time after which a write must be in the backup, unless members report a lag of half that time.
const BACKUP_PATIENCE_MS: u64 = 12_000;
/// A backup that has a write of this age is working.
const RECENT_MS: u64 = 4000;

impl Site {
    /// Waits for a write through each quorum of healthy members. The network must be whole.
    pub(super) async fn judge_quorums(&mut self) -> Checked {
        let began_ms = self.now_ms();
        let silent = |site: &Site| {
            site.healthy_quorums()
                .into_iter()
                .find(|quorum| !quorum.iter().any(|at| site.has_served(*at, began_ms)))
        };
        self.healthy_quorums().iter().for_each(|_| self.journal.count(Counter::QuorumsJudged));
        self.pass_until(PATIENCE_MS, |site| silent(site).is_none()).await?;
        match silent(self) {
            Some(quorum) => {
                violation!(HEALTHY_QUORUM, "the healthy members do not serve: {}", self.describe(&quorum))
            }
            None => Ok(()),
        }
    }

    /// The machines, each with the last words of its member.
    pub(super) fn describe(&self, machines: &[usize]) -> String {
        let describe =
            |at: &usize| format!("{} {}", self.machines[*at].node(), self.machines[*at].last_words);
        machines.iter().map(|at| describe(at).trim().to_owned()).collect::<Vec<_>>().join("; ")
    }

    /// The acknowledged writes on the mounted volumes.
    pub(super) fn find_mounted_writes(&self) -> BTreeSet<u64> {
        let found = self.machines.iter().flat_map(|machine| secrets::in_files(&machine.files()));
        found.filter(|write| self.history.writes.contains_key(write)).collect()
    }

    /// Members and commands know nothing of the shelf, so they must leave a copy of each write on a mounted volume.
    pub(super) fn judge_volumes(&mut self) -> Checked {
        let found = self.find_mounted_writes();
        if let Some(lost) = self.mounted_writes.difference(&found).next() {
            violation!(
                RECOVERABLE,
                "the last copy of the acknowledged write {lost} is gone from the volumes"
            );
        }
        self.mounted_writes = found;
        Ok(())
    }

    /// Ends the run. Finding a write's bytes is not enough: `etched util recover` must get back what each intact volume
    /// has served, from any of the data directories that are mounted.
    pub(super) async fn judge_recovery(&mut self) -> Checked {
        self.machines.iter_mut().for_each(Machine::power_off);
        let intact = self.machines.iter().filter(|machine| !machine.volume.is_damaged);
        let mut missing: BTreeSet<u64> = intact.filter_map(|it| Some(it.volume.service?.write)).collect();
        let mut problem = String::new();
        for at in self.all() {
            let files = in_folder("old", &self.machines[at].files());
            let directories: Vec<&str> =
                files.keys().filter_map(|path| path.strip_suffix("/identity")).collect();
            for directory in directories {
                let (old, new) =
                    (self.console.path(directory.trim_end_matches("/member")), self.console.path(NEW));
                let command = format!("recover {old} --keep-uncertain --data-dir={new}");
                let output = self.console.run(&command, &files, Mishap::None).await;
                match output.code {
                    Some(0) => missing = &missing - &secrets::in_files(&output.folder(NEW)),
                    _ => problem = format!("; on {}, {output}", self.machines[at].node()),
                }
            }
        }
        match missing.first() {
            Some(lost) => {
                violation!(RECOVERABLE, "no directory gives back the acknowledged write {lost}{problem}")
            }
            None => Ok(()),
        }
    }

    /// Judges the volumes and the backup.
    pub(super) async fn judge_copies(&mut self) -> Checked {
        self.judge_volumes()?;
        match &mut self.backup {
            Some(backup) => backup.inspect(&self.world, &self.console).await,
            None => Ok(()),
        }
    }

    /// A cluster that serves must back its writes up, or say that it does not.
    pub(super) async fn judge_backup_progress(&mut self) -> Checked {
        let began_ms = self.now_ms();
        let is_backed_up = |at: &usize| self.machines[*at].settings.asks_for("backup-url");
        let is_serving = |at: &usize| self.has_served(*at, began_ms.saturating_sub(RECENT_MS));
        let Some(at) = self.all().filter(is_backed_up).find(is_serving) else { return Ok(()) };
        let branch = |site: &Site| site.machines[at].volume.service.map(|service| service.place.branch);
        let Some(witness) = branch(self).and_then(|branch| self.history.tip(branch)) else { return Ok(()) };
        self.pass(2000).await?;
        self.judge_copies().await?;
        let is_missing = |site: &Site| {
            site.backup.as_ref().is_some_and(|it| it.is_judged && !it.writes.contains(&witness))
        };
        if !is_missing(self) {
            return Ok(());
        }
        self.pass(BACKUP_PATIENCE_MS).await?;
        self.judge_copies().await?;
        let tip = branch(self).and_then(|branch| self.history.tip(branch));
        let goes_on = self.has_served(at, began_ms + BACKUP_PATIENCE_MS)
            && tip.is_some_and(|tip| self.history.writes[&tip].store.contains_key(&witness));
        if !goes_on || !is_missing(self) {
            return Ok(());
        }
        let node = self.machines[at].node();
        match self.client.metric(node, "etched_backup_lag_seconds").await {
            Some(seconds) if seconds * 2000.0 >= BACKUP_PATIENCE_MS as f64 => Ok(()),
            lag => violation!(
                RECOVERABLE,
                "the backup has stopped before write {witness}, but {node} reports the lag {lag:?}"
            ),
        }
    }

    /// After a graceful stop of a whole cluster, a backup that was working has every write.
    pub(super) async fn judge_clean_stop(&mut self) -> Checked {
        self.judge_copies().await?;
        let backup = self.backup.as_ref().filter(|backup| backup.is_judged);
        let Some((backup, (number, last))) = backup.zip(self.history.writes.last_key_value()) else {
            return Ok(());
        };
        let mut saved = backup.writes.iter().filter_map(|write| self.history.writes.get(write));
        let was_working =
            saved.any(|it| it.place == last.place && it.acknowledged_ms + RECENT_MS > last.acknowledged_ms);
        if was_working && !backup.writes.contains(number) {
            violation!(RECOVERABLE, "after a clean stop, the backup lacks the acknowledged write {number}");
        }
        Ok(())
    }

    /// A snapshot that the member of machine `at` has just served has every write of its branch.
    pub(super) fn judge_snapshot(&self, at: usize, file: &[u8]) -> Checked {
        let service = self.machines[at].volume.service.filter(|service| service.is_trusted);
        let Some(tip) = service.and_then(|service| self.history.tip(service.place.branch)) else {
            return Ok(());
        };
        if secrets::positions(file).iter().all(|(_, write)| *write != tip) {
            violation!(
                RECOVERABLE,
                "a snapshot from {} lacks the acknowledged write {tip}",
                self.machines[at].node()
            );
        }
        Ok(())
    }
}
