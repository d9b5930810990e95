//! "Continuous backup": `etched util backup status`, `verify` and `restore`. The names of the objects say what must be restorable,
//! and the model what the result must be.

use std::collections::BTreeSet;
use std::time::Duration;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use etched::runtime::WallTime;
use sim_check::restored::{Base, Catalog};
use sim_check::{Checked, Violation, violation};
use sim_workloads::cluster::Cluster;
use sim_workloads::cluster::backup::{Backup, BackupCopy, KEY_DIGITS, OTHER_KEY_FILE};
use sim_workloads::counters::Counter;
use sim_workloads::run_context::RunContext;
use sim_world::Files;

use super::new_directory::{Restore, Saved, Verified};
use super::operator::{Operator, RUNBOOK};
use super::{Handover, Remains};

/// Time in which the backup must have the last write of a run.
const LAG_LIMIT_NS: u64 = 10_000_000_000;

/// A backup that nobody writes to.
struct Source<'a> {
    backup: &'a Backup,
    copy: &'a BackupCopy,
    url: String,
    catalog: Catalog,
    newest: Base,
}

impl Source<'_> {
    /// Where the backup is, with its key.
    fn place(&self) -> String {
        let key = if self.backup.plan.is_encrypted {
            format!(" --backup-key-file={}", self.backup.key_files())
        } else {
            String::new()
        };
        format!("{}{key}", self.url)
    }

    /// The folder of a base and its log.
    fn section(&self, Base { history, index, revision, time_ms }: Base) -> String {
        format!("{:016x}-{history:06}/{index:020}-{revision:019}-{time_ms:014}/", self.copy.cluster_id)
    }

    fn has_other_clusters(&self) -> bool {
        let own = format!("{:016x}", self.copy.cluster_id);
        self.copy.objects.keys().any(|name| name.contains('/') && !name.starts_with(&own))
    }
}

fn time(time_ms: i64) -> WallTime {
    WallTime(i128::from(time_ms) * 1_000_000)
}

/// The time of the restored state, as the command has printed it.
fn since_ms(restored: &Verified) -> i64 {
    WallTime::parse(restored.output.between("its state since ", ".\n"))
        .map_or(i64::MAX, |it| (it.0 / 1_000_000) as i64)
}

/// Whether an object is encrypted as src/backup/archive/key.rs says.
fn can_decrypt(name: &str, object: &[u8]) -> bool {
    let Some((head, sealed)) = object.split_at_checked(16 + 32) else { return false };
    let key = u64::from_str_radix(KEY_DIGITS, 16).expect("hexadecimal").to_be_bytes().repeat(4);
    let secret = Salt::new(HKDF_SHA256, &head[16..]).extract(&key);
    let key =
        LessSafeKey::new(secret.expand(&[b"etched backup"], &AES_256_GCM).expect("a key is short").into());
    key.open_in_place(Nonce::assume_unique_for_key([0; 12]), Aad::from(name), &mut sealed.to_vec()).is_ok()
}

/// `kv:backup`: at the end of a run the backup has the last write, and restores what it has.
pub async fn check_final_backup(run: &RunContext, cluster: &Cluster, has_diverged: bool) -> Checked {
    let Some(backup) = cluster.backup() else { return Ok(()) };
    let (last, deadline_ns) = (run.checks().ledger().index_at(u64::MAX), run.world.now_ns() + LAG_LIMIT_NS);
    while backup.catalog().end() < last && !run.is_broken() {
        if run.world.now_ns() > deadline_ns {
            let end = backup.catalog().end();
            violation!(
                "kv:backup",
                "10 s after entry {last:?}, the backup can be restored up to entry {end:?}"
            );
        }
        run.world.sleep(Duration::from_millis(200)).await;
    }
    let copy = backup.copy();
    backup.check_inherited(&copy.objects)?;
    Operator::new(run, cluster, "kv:backup").rehearse(backup, &copy, has_diverged).await.map(drop)
}

impl Operator {
    pub async fn restore_backup(&mut self, remains: &Remains) -> Result<Option<Handover>, Violation> {
        let cluster = self.cluster.clone();
        let (Some(backup), Some(copy)) = (cluster.backup(), &remains.backup) else { return Ok(None) };
        let restores = self.rehearse(backup, copy, false).await?;
        let Some(restore) = self.random.pick(&restores) else { return Ok(None) };
        self.restore_cluster(remains, restore, restores.first()).await.map(Some)
    }

    /// Restores the newest state, revisions and times. Returns the commands that have succeeded.
    async fn rehearse(
        &mut self,
        backup: &Backup,
        copy: &BackupCopy,
        has_diverged: bool,
    ) -> Result<Vec<Restore>, Violation> {
        let catalog = Catalog::read(copy.objects.keys(), copy.cluster_id);
        let Some(newest) = catalog.bases.last().copied() else { return Ok(Vec::new()) };
        let source = &Source { backup, copy, url: backup.stage(&copy.objects), catalog, newest };
        let (end, node) = (source.catalog.reach(newest), self.any_member());
        let all = self.plan_backup_restore(source, "", Saved::Backup(end..=end));
        let output = self.write(&all, node).await?.output;
        let revision = self.revision_at(end).unwrap_or(1);
        output.expect(&format!("Restored revision {revision} of cluster {:x},", copy.cluster_id))?;
        if output.text.contains("has a newer part") != (source.catalog.last_history > newest.history) {
            violation!(RUNBOOK, "the note about an incomplete base is missing or wrong: {output}");
        }
        if has_diverged {
            // A leader may have saved its wrong data in an older base, which `verify` then rightly reports.
            return Ok(vec![all]);
        }
        self.check_backup_status(source).await?;
        self.check_encryption(source, &all).await?;
        let (first, base) = (source.catalog.bases[0], self.pick(&source.catalog.bases));
        let any = self.random.between(first.revision.min(revision) as u64, revision as u64) as i64;
        let mut restores = vec![Some(all.clone()), self.restore_revision(source, any).await?];
        if backup.plan.is_examined {
            self.verify_backup(source).await?;
            let last = self.revision_at(source.catalog.reach(first)).unwrap_or(1);
            for target in [first.revision - 1, base.revision - 1, base.revision, last, last + 1] {
                restores.push(self.restore_revision(source, target.max(1)).await?);
            }
            restores.extend(self.restore_times(source, base).await?);
            for _ in 0..3 {
                self.restore_damaged_backup(source, &all).await?;
            }
            self.restore_from_third_base(source, &all).await?;
            self.interrupt_upload(source, base).await?;
            self.restore_among_other_objects(source, &all).await?;
            self.refuse_wrong_arguments(source).await?;
            backup.stage(&copy.objects);
        }
        Ok(restores.into_iter().flatten().collect())
    }

    fn revision_at(&self, index: u64) -> Option<i64> {
        self.run.checks().ledger().at(index).map(|moment| moment.revision)
    }

    fn plan_backup_restore(&mut self, source: &Source<'_>, flags: &str, saved: Saved) -> Restore {
        let mut command = format!("{} {} {flags}", self.pick(&["backup restore", "restore"]), source.place());
        if source.has_other_clusters() || self.random.coin() {
            command += &format!(" --cluster-id={:x}", source.copy.cluster_id);
        }
        self.plan_restore(&command, Files::new(), saved)
    }

    async fn refuse_restore(&self, mistake: &str, source: &Source<'_>, flags: &str) -> Checked {
        let (place, id, new) = (source.place(), source.copy.cluster_id, self.console.path("new"));
        self.refuse(
            mistake,
            &format!("restore {place} --cluster-id={id:x} --data-dir={new} {flags}"),
            &Files::new(),
        )
        .await
    }

    /// A revision is restored as the last state that had it.
    async fn restore_revision(
        &mut self,
        source: &Source<'_>,
        revision: i64,
    ) -> Result<Option<Restore>, Violation> {
        let at = format!("--at={revision}");
        let base = source.catalog.bases.iter().rfind(|base| base.revision <= revision);
        let reach = base.map(|base| source.catalog.reach(*base));
        let Some(reach) = reach.filter(|reach| self.revision_at(*reach).is_none_or(|last| last >= revision))
        else {
            return self.refuse_restore("a revision that the backup lacks", source, &at).await.map(|()| None);
        };
        let index = self
            .run
            .checks()
            .ledger()
            .range(..=reach)
            .rfind(|it| it.revision <= revision)
            .map(|it| it.position.index);
        // The ledger begins at the last disaster.
        let Some(index) = index else { return Ok(None) };
        let restore = self.plan_backup_restore(source, &at, Saved::Backup(index..=index));
        self.write(&restore, restore.founders[0]).await?;
        self.run.count(Counter::RestoredRevisions, 1);
        Ok(Some(restore))
    }

    async fn restore_times(
        &mut self,
        source: &Source<'_>,
        base: Base,
    ) -> Result<Vec<Option<Restore>>, Violation> {
        let (first, mut restores) = (source.catalog.bases[0].time_ms, Vec::new());
        let any = self.random.between(first as u64, source.newest.time_ms.max(first) as u64 + 3000) as i64;
        for time_ms in [first - 1, base.time_ms - 1, base.time_ms, any] {
            restores.push(self.restore_time(source, time_ms, 0).await?.map(|(restore, _)| restore));
        }
        let Some(witness) = self.random.pick(&source.copy.witnesses) else { return Ok(restores) };
        if let Some((restore, found)) = self.restore_time(source, witness.marked_ms, witness.index).await? {
            restores.push(Some(restore));
            if since_ms(&found) >= witness.applied_ms {
                self.restore_time(source, since_ms(&found), found.index).await?;
            }
        }
        Ok(restores)
    }

    /// A time is restored without later writes, and with the entries up to index `least`.
    async fn restore_time(
        &mut self,
        source: &Source<'_>,
        time_ms: i64,
        least: u64,
    ) -> Result<Option<(Restore, Verified)>, Violation> {
        let at = format!("--at={}", time(time_ms));
        let applied = self.run.checks().ledger().index_at(source.backup.plan.true_ns(time_ms + 1));
        let (named, first) = (source.catalog.base_at(time_ms), source.catalog.bases[0]);
        let had_first =
            source.catalog.is_logged(first) && applied.is_none_or(|applied| applied >= first.index);
        // A leader that applies late saves a base that the others have passed, and the log after it has earlier times.
        let had_passed_first = source.catalog.reach(first) > first.index && applied > Some(first.index);
        let Some(base) = named.or((had_first || had_passed_first).then_some(first)) else {
            return self.refuse_restore("a time before the backup", source, &at).await.map(|()| None);
        };
        let Some(applied) = applied.filter(|_| self.revision_at(base.index).is_some()) else {
            return Ok(None);
        };
        let reach = source.catalog.reach(base);
        // A base after a gap may have a state that is older than its name says.
        let later = source.catalog.bases.iter().map(|later| later.index).filter(|index| *index <= applied);
        let most = later.fold(applied.min(reach), u64::max);
        let restore = self.plan_backup_restore(source, &at, Saved::Backup(least.max(base.index)..=most));
        let is_before_gap = base.history < source.catalog.last_history || source.catalog.has_hole(base);
        let restored = match is_before_gap || named.is_none() {
            true => self.attempt(&restore).await?,
            false => Some(self.write(&restore, restore.founders[0]).await?),
        };
        let Some(restored) = restored else { return Ok(None) };
        let is_in_gap = is_before_gap && restored.index == reach && since_ms(&restored) < time_ms;
        if since_ms(&restored) > time_ms || is_in_gap {
            violation!(
                self.invariant,
                "the backup does not have the state of that time, but {}",
                restored.output
            );
        }
        self.run.count(Counter::RestoredTimes, 1);
        Ok(Some((restore, restored)))
    }

    /// The status has a line for each history, from its first base to its last entry with a known time.
    async fn check_backup_status(&self, source: &Source<'_>) -> Checked {
        let output = self.succeed(&format!("backup status {}", source.place()), &Files::new()).await?;
        let cluster = format!("cluster {:x}: ", source.copy.cluster_id);
        let mut lines = output.text.lines().filter_map(|line| line.strip_prefix(&cluster));
        for bases in source.catalog.bases.chunk_by(|older, newer| older.history == newer.history) {
            let (first, last, line) = (bases[0], bases[bases.len() - 1], lines.next().unwrap_or_default());
            let end = line.trim_end_matches(')').rsplit(' ').next().and_then(|end| end.parse::<i64>().ok());
            let reach = source.catalog.reach(last);
            let witnessed =
                source.copy.witnesses.iter().rfind(|it| (first.index..=reach).contains(&it.index));
            let least = witnessed.and_then(|it| self.revision_at(it.index)).unwrap_or(1);
            let most = self.revision_at(reach).filter(|_| !source.catalog.has_hole(last)).unwrap_or(i64::MAX);
            let begin = format!("{} (revision {}) to ", time(first.time_ms), first.revision);
            if !line.starts_with(&begin) || end.is_none_or(|end| !(least..=most).contains(&end)) {
                violation!(
                    RUNBOOK,
                    "the backup reaches from {begin}a revision in {least}..={most}, but {output}"
                );
            }
        }
        match lines.next() {
            Some(line) => violation!(RUNBOOK, "the backup cannot restore {line}, but {output}"),
            None => Ok(()),
        }
    }

    /// A backup verifies if the log leads from each base to the next, and not after any damage to a base.
    async fn verify_backup(&mut self, source: &Source<'_>) -> Checked {
        let (catalog, none) = (&source.catalog, Files::new());
        let command = format!("backup verify {} --cluster-id={:x}", source.place(), source.copy.cluster_id);
        let is_joined =
            |pair: &[Base]| pair[0].history < pair[1].history || catalog.reach(pair[0]) >= pair[1].index;
        if catalog.bases.windows(2).all(is_joined)
            && !catalog.bases.iter().any(|base| catalog.has_hole(*base))
            && catalog.last_history == source.newest.history
        {
            let revision = self.revision_at(catalog.reach(source.newest)).unwrap_or(1);
            self.succeed(&command, &none).await?.expect(&format!(" to {revision} restore"))?;
        }
        let (parts, mut objects) =
            (source.section(self.pick(&catalog.bases)) + "base-", source.copy.objects.clone());
        let names: Vec<String> = objects.keys().filter(|name| name.starts_with(&parts)).cloned().collect();
        let name = self.pick(&names);
        objects.get_mut(&name).into_iter().for_each(|part| self.damage(part));
        source.backup.stage(&objects);
        self.refuse_because("does not restore", &command, &none).await?;
        source.backup.stage(&source.copy.objects);
        Ok(())
    }

    /// A backup has a status even if its last upload has stopped after a short piece.
    async fn interrupt_upload(&self, source: &Source<'_>, base: Base) -> Checked {
        let (section, mut objects) = (source.section(base), source.copy.objects.clone());
        let mut pieces = source.catalog.pieces_after(base);
        let Some((index, _)) = pieces.find(|(first, last)| first == last) else { return Ok(()) };
        let last = format!("{section}log-{index:020}-{index:020}");
        objects.retain(|name, _| name.starts_with(&section) && *name <= last);
        source.backup.stage(&objects);
        self.succeed(&format!("backup status {}", source.place()), &Files::new()).await.map(drop)
    }

    /// Only the right key and cluster id open the backup, and an encrypted one shows nothing.
    async fn check_encryption(&self, source: &Source<'_>, all: &Restore) -> Checked {
        let (none, command) = (Files::new(), self.command_for(all, all.founders[0]));
        let without =
            |flag: &str| command.split(' ').filter(|it| !it.starts_with(flag)).collect::<Vec<_>>().join(" ");
        self.refuse_restore("a wrong key", source, &format!("--backup-key-file={OTHER_KEY_FILE}")).await?;
        self.refuse_restore("a wrong cluster id", source, "--cluster-id=1").await?;
        if source.has_other_clusters() {
            self.refuse("backups of several clusters", &without("--cluster-id"), &none).await?;
        }
        if !source.backup.plan.is_encrypted {
            return Ok(());
        }
        self.refuse("a missing key", &without("--backup-key-file"), &none).await?;
        self.refuse("a missing key", &format!("backup status {}", source.url), &none).await?;
        // After the head of its frame, each object must look random. Plain data repeats itself at once.
        let mut seen = BTreeSet::new();
        for (name, object) in source.copy.objects.iter().filter(|(name, _)| name.contains('/')) {
            if !object.as_chunks::<8>().0.iter().skip(2).take(16).all(|word| seen.insert(word)) {
                violation!("kv:backup", "the object {name} is not encrypted, or has the salt of another one");
            }
            if name.starts_with(&source.section(source.newest)) && !can_decrypt(name, object) {
                violation!("kv:backup", "the object {name} is not encrypted as the format prescribes");
            }
        }
        Ok(())
    }

    /// Objects of other programs are ignored, and so are bases that lack a part.
    async fn restore_among_other_objects(&self, source: &Source<'_>, all: &Restore) -> Checked {
        let (newest, id, mut objects) = (source.newest, source.copy.cluster_id, source.copy.objects.clone());
        let (section, next) = (source.section(newest), source.catalog.reach(newest) + 1);
        let later = |history| source.section(Base { history, index: next + 9, ..newest });
        let (begun, parted) =
            (later(source.catalog.last_history + 1), later(source.catalog.last_history + 2));
        let names = [
            "notes.txt".to_owned(),
            format!("{:x}-1/base-000000", id ^ 1),
            format!("{id:016x}-{:06}/{}-1-1/base-000000-last", newest.history, next + 9),
            format!("{section}base-1"),
            format!("{section}base-000001.tmp"),
            format!("{section}log-{next}-{next}"),
            format!("{begun}base-000000"),
            format!("{parted}base-000000"),
            format!("{parted}base-000002-last"),
        ];
        objects.extend(names.map(|name| (name, b"not of this backup".to_vec())));
        source.backup.stage(&objects);
        self.write(all, all.founders[0]).await?.output.expect("has a newer part")?;
        self.check_backup_status(source).await?;
        // Each frame has a valid checksum, but the base goes on after its end.
        objects.retain(|name, _| name.starts_with(&section));
        objects
            .iter_mut()
            .filter(|(name, _)| name.ends_with("-last"))
            .for_each(|(_, part)| part.extend_from_within(..));
        source.backup.stage(&objects);
        self.refuse_restore("a repeated part of the only base", source, "").await
    }

    async fn refuse_wrong_arguments(&self, source: &Source<'_>) -> Checked {
        let (new, none, key) = (self.console.path("new"), Files::new(), KEY_DIGITS.repeat(4));
        let restore = |flags: &str| format!("restore {} --data-dir={new} {flags}", source.place());
        for text in [key[2..].to_owned(), format!("{key}00"), key.replacen('1', "g", 1)] {
            self.world.write_file("malformed.key", text.into());
            self.refuse_because("does not contain a key", &restore("--backup-key-file=malformed.key"), &none)
                .await?;
        }
        for (reason, flags) in [
            ("--at must be", "--at=0"),
            ("--at must be", "--at=2026-01-31"),
            ("must be hexadecimal", "--cluster-id=x"),
            ("specify one URL", "second"),
        ] {
            self.refuse_because(reason, &restore(flags), &none).await?;
        }
        source.backup.stage(&none);
        self.refuse_because("there is no backup here", &restore(""), &none).await
    }

    /// The newest two bases are damaged, and the one before them replaces both.
    async fn restore_from_third_base(&mut self, source: &Source<'_>, all: &Restore) -> Checked {
        let (catalog, mut objects) = (&source.catalog, source.copy.objects.clone());
        let Some(second) = catalog.base_before(source.newest) else { return Ok(()) };
        let reaches = |base: &Base| !catalog.has_hole(*base) && catalog.reach(*base) >= source.newest.index;
        if catalog.base_before(second).filter(reaches).is_none() {
            return Ok(());
        }
        for bases in [second, source.newest].map(|base| source.section(base) + "base-") {
            objects
                .iter_mut()
                .filter(|(name, _)| name.starts_with(&bases))
                .take(1)
                .for_each(|it| self.damage(it.1));
        }
        source.backup.stage(&objects);
        self.write(all, all.founders[0]).await.map(drop)
    }

    /// Damages, removes or overwrites one object. An older base replaces a damaged one; nothing else may be restored.
    async fn restore_damaged_backup(&mut self, source: &Source<'_>, all: &Restore) -> Checked {
        let (section, mut objects) = (source.section(source.newest), source.copy.objects.clone());
        let names: Vec<String> = objects.keys().filter(|name| name.starts_with(&section)).cloned().collect();
        let at = self.random.below(names.len() as u64) as usize;
        let (name, is_base) = (&names[at], names[at].contains("/base-"));
        // Nobody can tell that the end of the log is missing.
        let is_inner_piece =
            !is_base && at + 1 < names.len() && name[name.len() - 20..] < names[at + 1][name.len() - 20..];
        let mut object = objects.remove(name).unwrap_or_default();
        match self.random.below(3) {
            0 if is_inner_piece => {}
            1 if is_inner_piece => drop(objects.insert(name.clone(), objects[&names[at + 1]].clone())),
            _ => {
                self.damage(&mut object);
                objects.insert(name.clone(), object);
            }
        }
        source.backup.stage(&objects);
        let spare =
            source.catalog.base_before(source.newest).filter(|spare| !source.catalog.has_hole(*spare));
        if is_base && spare.is_some_and(|spare| source.catalog.reach(spare) >= source.newest.index) {
            self.write(all, all.founders[0]).await?;
        } else if self.attempt(all).await?.is_none() {
            self.run.count(Counter::MistakesRefused, 1);
        }
        Ok(())
    }
}
