//! "Damaged logs": a member refuses one, `log dump` locates the damage, and `recover` removes exactly what follows it.

use sim_check::disk_log::segments;
use sim_check::{Checked, Violation, durable_until, last_batch, violation};
use sim_workloads::counters::Counter;
use sim_world::{Files, NodeId};

use super::console::{Mishap, in_folder};
use super::dumps::read_log;
use super::operator::{Operator, RUNBOOK};

const SECTOR_BYTES: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    FlippedBit,
    TruncatedFile,
    /// The segment and all later ones.
    DeletedFiles,
}

/// A file in which the repair of `segment` has changed bytes that precede the damage. Stamps, votes and commit marks
/// count too. Only the file that names the newest segment has to change.
fn changed_intact_file<'a>(
    damaged: &'a Files,
    segment: &str,
    before_damage: &Files,
    repaired: &Files,
) -> Option<&'a str> {
    let is_changed = |(path, image): &(&String, &Vec<u8>)| {
        let intact_bytes = match path.ends_with(".log") && path.as_str() >= segment {
            true => before_damage.get(*path).map_or(0, |image| durable_until(path, image)).min(image.len()),
            false => image.len(),
        };
        intact_bytes > 0 && !repaired.get(*path).is_some_and(|it| it.starts_with(&image[..intact_bytes]))
    };
    let mut files = damaged.iter().filter(|(path, _)| !path.ends_with("/newest-segment"));
    files.find(is_changed).map(|(path, _)| path.as_str())
}

/// What a repair has cut must still be in a file.
fn check_kept(damaged: &Files, repaired: &Files) -> Checked {
    let is_kept = |path: &&String| repaired.values().any(|image| *image == damaged[*path]);
    match segments(damaged).into_iter().find(|path| !is_kept(path)) {
        Some(path) => violation!(RUNBOOK, "a repair has kept no copy of {path}"),
        None => Ok(()),
    }
}

impl Operator {
    /// Damages the log in a copy of `intact`, and repairs it. `None` if the log is too short for that, or beyond repair.
    pub async fn repair_log(&mut self, node: NodeId, intact: &Files) -> Result<Option<Files>, Violation> {
        let Some((damage, segment, damaged)) = self.damage_log(intact) else { return Ok(None) };
        if let Some(mended) = self.mend_log(node, intact, &damaged).await? {
            return Ok(Some(mended));
        }
        self.refuse_start(&format!("a damaged log ({damage:?} at {segment})"), node, &damaged).await?;
        let (path, mut files) = (self.console.path(node), in_folder(node, &damaged));
        self.inspect_damage(&path, &files, (damage == Damage::FlippedBit).then_some(&segment)).await?;
        let mut before_damage = damaged.clone();
        before_damage.retain(|path, _| *path <= segment);
        // A batch whose lost end consisted of zeros is whole again once its file has the old length.
        before_damage.iter_mut().for_each(|(path, image)| image.resize(intact[path].len(), 0));
        let (left, command) = (read_log(&before_damage), format!("recover {path} --truncate-log"));
        let repair = self.console.run(&command, &files, Mishap::None).await;
        // Without the record of a purge, the entries of the removed segments are missing.
        if left.last().is_none()
            || left.purged() < read_log(intact).purged() && repair.text.contains("cannot be repaired")
        {
            return Ok(None);
        }
        let mut repair = repair.expect_success(RUNBOOK)?;
        let last = left.last().unwrap_or_default();
        repair.expect(&format!("Last entry now: {} of term {}.", last.index, last.term))?;
        if self.random.coin() {
            let cut = Mishap::PowerCut(self.random.below(repair.disk_operations.min(40)));
            files = self.console.run(&command, &files, cut).await.files;
            repair = self.succeed(&command, &files).await?;
        }
        let repaired = repair.folder(node);
        check_kept(&damaged, &repaired)?;
        if !read_log(&repaired).terms().eq(left.terms()) {
            let end = read_log(&repaired).last();
            violation!(
                RUNBOOK,
                "a repair of {damage:?} at {segment} left the log up to {end:?}, not {last:?}"
            );
        }
        if let Some(path) = changed_intact_file(&damaged, &segment, &before_damage, &repaired) {
            violation!(RUNBOOK, "a repair of {damage:?} at {segment} has changed intact bytes of {path}");
        }
        self.succeed(&command, &repair.files).await?.expect("The log is not corrupt.")?;
        self.run.count(Counter::LogsRepaired, 1);
        Ok(Some(repaired))
    }

    /// A comparison changes nothing, and `log dump` finds a bit that is flipped in `segment`.
    async fn inspect_damage(&mut self, path: &str, files: &Files, segment: Option<&String>) -> Checked {
        let comparison = self.console.run(&format!("recover {path}"), files, Mishap::None).await;
        if comparison.files != *files {
            violation!(RUNBOOK, "a comparison changed a damaged directory: {comparison}");
        }
        let Some(segment) = segment else { return Ok(()) };
        let dump = self.console.run(&format!("log dump {path}"), files, Mishap::None).await;
        let first = dump.lines().find(|line| line["kind"] == "damage").unwrap_or_default();
        if dump.code != Some(1) || first["file"].as_str() != segment.strip_prefix("member/wal/") {
            violation!(
                RUNBOOK,
                "{segment} is damaged, but `log dump` reports {first} and exits with {:?}",
                dump.code
            );
        }
        Ok(())
    }

    /// The directory after a repair that claims to have lost nothing, which must be true. Otherwise `None`.
    async fn mend_log(
        &mut self,
        node: NodeId,
        intact: &Files,
        damaged: &Files,
    ) -> Result<Option<Files>, Violation> {
        let command = format!("recover {} --truncate-log", self.console.path(node));
        let repair = self.console.run(&command, &in_folder(node, damaged), Mishap::None).await;
        if !repair.text.contains("nothing is lost") {
            return Ok(None);
        }
        let mut mended = repair.expect_success(RUNBOOK)?.folder(node);
        // The next start would remove them.
        mended.retain(|path, _| !path.ends_with(".log") || !damaged.contains_key(path));
        let (before, after) = (read_log(intact), read_log(&mended));
        if after.last() != before.last()
            || !before.terms().collect::<Vec<_>>().ends_with(&after.terms().collect::<Vec<_>>())
        {
            violation!(
                RUNBOOK,
                "a repair without loss left the log up to {:?}, not {:?}",
                after.last(),
                before.last()
            );
        }
        self.run.count(Counter::LogsRepaired, 1);
        Ok(Some(mended))
    }

    /// The kind of damage, its segment, and the directory with it.
    fn damage_log(&mut self, intact: &Files) -> Option<(Damage, String, Files)> {
        let (all, mut damaged) = (segments(intact), intact.clone());
        let segment = self.pick(&all).clone();
        let image = damaged.get_mut(&segment)?;
        // Not the last batch, which a power cut may have interrupted.
        let sectors = last_batch(&segment, image)?.start / SECTOR_BYTES;
        let length = (sectors + 1).saturating_sub(self.random.log_uniform(1, sectors as u64 + 1) as usize)
            * SECTOR_BYTES;
        let batch = last_batch(&segment, &image[..length])?;
        let kinds = [Damage::FlippedBit, Damage::FlippedBit, Damage::TruncatedFile, Damage::DeletedFiles];
        let damage = self.pick(&kinds[..if segment == *all[0] { 3 } else { 4 }]);
        match damage {
            Damage::FlippedBit => {
                image[self.pick(&[batch.start, batch.end - 1])] ^= 1 << self.random.below(8)
            }
            Damage::TruncatedFile => image.truncate(length),
            Damage::DeletedFiles => damaged.retain(|path, _| !path.ends_with(".log") || *path < segment),
        }
        Some((damage, segment, damaged))
    }
}
