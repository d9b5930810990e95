//! Turns each kind of mistake into steps, and tidies up after some of them, so that the next one meets a cluster.

use std::time::Duration;

use sim_check::{Checked, violation};
use sim_workloads::counters::Counter;
use sim_workloads::scenario::mistake::{Mistake, MistakeKind};
use sim_world::rng::RandomStream;

use super::judge::PATIENCE_MS;
use super::machine::{FORCE, Volume};
use super::settings::Slip;
use super::site::Site;
use super::steps::Step;
use super::volumes::SNAPSHOT;
use super::{HEALTHY_QUORUM, runbooks, strangers};

/// A wrong data directory is the same as another volume, and the run itself depends on the others.
const NEVER_WRONG: [&str; 3] = ["data-dir", "election-timeout", "listen-metrics-urls"];
/// Settings from an experiment, a recovery or the first start.
const LEFTOVERS: [(&str, &str); 6] = [
    (FORCE, "true"),
    (FORCE, "true"),
    ("auto-tls", "true"),
    ("peer-auto-tls", "true"),
    ("initial-cluster-state", "new"),
    ("replace-lost-member", "true"),
];
/// Time in which the members of a quiet cluster learn what each of them has acknowledged.
const QUIET: Duration = Duration::from_secs(3);

impl Site {
    /// Starts the first cluster, without a mistake.
    pub(super) async fn install(&mut self) -> Checked {
        let founders: Vec<usize> = (0..self.machines.len() - 1).collect();
        let first = &self.machines[0].settings;
        self.journal.see(format!("the settings of n1, as {:?}: {:?}", first.form, first.meant));
        self.follow(founders.iter().copied().map(Step::Start).collect()).await?;
        let serves = |site: &Site| founders.iter().all(|at| site.has_served(*at, 0));
        self.pass_until(PATIENCE_MS, serves).await?;
        if !serves(self) {
            violation!(HEALTHY_QUORUM, "a new cluster does not serve: {}", self.describe(&founders));
        }
        if self.random.below(3) == 0 {
            self.journal.act("set --initial-cluster-state=existing everywhere".to_owned());
            for machine in &mut self.machines {
                machine.settings.meant.insert("initial-cluster-state".to_owned(), "existing".to_owned());
            }
        }
        strangers::check_routes(self.node, &self.machines[0]).await?;
        self.pass(2000).await?;
        self.judge_copies().await
    }

    pub(super) async fn make(&mut self, Mistake { kind, salt }: Mistake) -> Checked {
        self.random = RandomStream::new(salt.into(), "careless.mistake", 0, 0, 0);
        self.journal.see(format!("mistake: {kind:?}"));
        self.journal.count(Counter::MistakesMade);
        let at = self.pick(&self.wanted());
        self.commit(kind, at).await?;
        self.settle().await?;
        if self.random.below(3) == 0 || self.machines[at].settings.given(FORCE).is_some() {
            let steps = self.outage(at);
            self.follow(steps).await?;
            self.settle().await?;
        }
        self.judge_copies().await?;
        let is_down = !self.all().any(|at| self.has_served(at, self.now_ms().saturating_sub(3000)));
        if self.random.below(4) < if is_down { 3 } else { 1 } { self.tidy_up().await } else { Ok(()) }
    }

    /// `at` is the machine that the mistake is about, if it is about one.
    async fn commit(&mut self, kind: MistakeKind, at: usize) -> Checked {
        let members = self.wanted();
        let runbook = match kind {
            MistakeKind::DropSetting | MistakeKind::MisspellSetting | MistakeKind::LeaveSettingOn => {
                return self.misconfigure(kind, at).await;
            }
            MistakeKind::OpenWebPage => {
                return strangers::open_web_page(self.node, &self.machines[at], &self.journal).await;
            }
            MistakeKind::LoseVolumes => return self.change_volumes(at, Site::lose_volume).await,
            MistakeKind::ReturnVolumes => {
                if self.shelf.is_empty() {
                    self.reinstall().await?;
                    self.settle().await?;
                }
                let at = self.pick(&self.wanted());
                return self.change_volumes(at, |_, at| Step::Return(at)).await;
            }
            MistakeKind::SwapVolumes => {
                let other = self.pick(&self.all().filter(|other| *other != at).collect::<Vec<_>>());
                return self.follow(vec![Step::Swap(at, other)]).await;
            }
            MistakeKind::RollBackVolume => return self.roll_back(at).await,
            MistakeKind::Reinstall => return self.reinstall().await,
            MistakeKind::RestoreSnapshot => return self.restore_snapshot(at).await,
            MistakeKind::RestoreBackup => return self.restore_backup(at).await,
            MistakeKind::ReplaceMember => runbooks::replace_member(at),
            MistakeKind::AddMember => runbooks::add_member(self.machines.len() - 1),
            MistakeKind::RecoverQuorum => {
                let sources = self.some_members(at);
                self.fall_behind(at).await?;
                runbooks::recover_quorum(&members, at, sources)
            }
            MistakeKind::ForceNewCluster => {
                self.fall_behind(at).await?;
                let mut steps = runbooks::force_new_cluster(&members, at);
                steps.retain(|step| !matches!(step, Step::UnsetForce(_)) || self.random.coin());
                steps
            }
            MistakeKind::RepairLog => {
                self.follow(vec![Step::Kill(at), Step::DamageLog(at), Step::Start(at)]).await?;
                runbooks::repair_log(at)
            }
        };
        self.follow_carelessly(runbook).await
    }

    async fn follow_carelessly(&mut self, mut steps: Vec<Step>) -> Checked {
        for change in runbooks::garble(&mut steps, &mut self.random) {
            self.journal.see(format!("in the runbook, {change}"));
        }
        self.follow(steps).await
    }

    /// Gives the mistake time to do harm, and judges the members.
    async fn settle(&mut self) -> Checked {
        let [before_ms, after_ms] =
            [5000, 12_000].map(|longest_ms| self.random.log_uniform(1000, longest_ms));
        self.pass(before_ms).await?;
        self.world.net().heal();
        self.pass(after_ms).await?;
        self.judge_quorums().await
    }

    /// `at`, and each other member by chance.
    fn some_members(&mut self, at: usize) -> Vec<usize> {
        self.wanted().into_iter().filter(|other| *other == at || self.random.below(3) == 0).collect()
    }

    /// In half of the cases, the member misses some writes.
    async fn fall_behind(&mut self, at: usize) -> Checked {
        let steps = vec![Step::Kill(at), Step::Wait { ms: 2000 }];
        if self.random.coin() { self.follow(steps).await } else { Ok(()) }
    }

    /// The member is down while the others go on, and starts again.
    fn outage(&mut self, at: usize) -> Vec<Step> {
        let stop = if self.random.coin() { Step::Kill(at) } else { Step::Stop(vec![at]) };
        [vec![stop, Step::Wait { ms: 2000 }], self.start_unluckily(&[at])].concat()
    }

    /// Starts `machines`, often while the others are down or cannot reach the first of them.
    fn start_unluckily(&mut self, machines: &[usize]) -> Vec<Step> {
        let starts: Vec<Step> = machines.iter().copied().map(Step::Start).collect();
        let others = self.all().filter(|at| self.machines[*at].is_enabled && !machines.contains(at));
        let (kills, restarts) = others.map(|at| (Step::Kill(at), Step::Start(at))).unzip();
        let wait = vec![Step::Wait { ms: self.random.between(2000, 7000) }];
        match self.random.below(6) {
            0 | 1 => [kills, starts, wait, restarts].concat(),
            2 => [vec![Step::Hide(machines[0])], starts, wait].concat(),
            3 => [vec![Step::Isolate(machines[0])], starts, wait].concat(),
            _ => starts,
        }
    }

    async fn misconfigure(&mut self, kind: MistakeKind, at: usize) -> Checked {
        let mut affects_backup = false;
        for _ in 0..1 + self.random.below(4) / 3 {
            let Some((name, slip)) = self.draw_slip(kind, at) else { continue };
            self.journal.act(format!("on {}, {name}: {slip:?}", self.machines[at].node()));
            affects_backup |= name.starts_with("backup-");
            self.machines[at].settings.slips.insert(name, slip);
        }
        let steps = match self.random.below(6) {
            0 => runbooks::replace_member(at),
            1 => vec![Step::Kill(at), self.lose_volume(at), Step::Start(at)],
            _ => runbooks::restart(at),
        };
        self.follow([steps, vec![Step::Lead(at)]].concat()).await?;
        if self.machines[at].runs() {
            strangers::visit(self.node, &self.machines[at], &self.journal).await?;
        }
        if affects_backup {
            self.pass(2000).await?;
            self.judge_backup_progress().await?;
        }
        Ok(())
    }

    /// A setting that no member has wrong yet, and what goes wrong with it.
    fn draw_slip(&mut self, kind: MistakeKind, at: usize) -> Option<(String, Slip)> {
        let is_right =
            |name: &str| self.machines.iter().all(|machine| !machine.settings.slips.contains_key(name));
        if kind == MistakeKind::LeaveSettingOn {
            let (name, value) = self.random.pick(&LEFTOVERS).filter(|(name, _)| is_right(name))?;
            return Some(((*name).to_owned(), Slip::LeftOn((*value).to_owned())));
        }
        let settings = &self.machines[at].settings;
        let names =
            settings.meant.keys().filter(|name| is_right(name) && !NEVER_WRONG.contains(&name.as_str()));
        // The few settings of the backup would drown in the others.
        let weight = |name: &str| if name.starts_with("backup-") { 4 } else { 1 };
        let names: Vec<&String> = names.flat_map(|name| vec![name; weight(name)]).collect();
        let name = *self.random.pick(&names)?;
        let slip = match kind {
            MistakeKind::DropSetting => Slip::Dropped,
            _ => settings.garble(name, self.deployment.other_value(name), &mut self.random),
        };
        Some((name.clone(), slip))
    }

    fn lose_volume(&mut self, at: usize) -> Step {
        if self.random.below(3) == 0 { Step::Wipe(at) } else { Step::SetAside(at) }
    }

    async fn change_volumes(&mut self, at: usize, change: fn(&mut Site, usize) -> Step) -> Checked {
        let machines = self.some_members(at);
        let changes = machines.iter().flat_map(|at| [Step::Kill(*at), change(self, *at)]).collect();
        let steps = [changes, self.start_unluckily(&machines)].concat();
        self.follow(steps).await
    }

    /// Installs the members again, with the same settings and new volumes.
    async fn reinstall(&mut self) -> Checked {
        let members = self.wanted();
        let losses = members.iter().map(|at| self.lose_volume(*at)).collect();
        self.follow([vec![Step::Stop(members)], losses].concat()).await?;
        let (mut founders, mut starts) = (self.nodes(), Vec::new());
        founders.pop();
        for (at, machine) in self.machines.iter_mut().enumerate() {
            machine.is_wanted = at < founders.len();
            if machine.is_wanted {
                machine.settings.meant = self.deployment.flags(machine.node(), &founders);
                starts.push(Step::Start(at));
            }
        }
        self.follow(starts).await
    }

    /// Returns an earlier copy of a volume. Nobody can detect that unless the other members know better.
    async fn roll_back(&mut self, at: usize) -> Checked {
        let is_detectable =
            |site: &Site| site.whole_cluster().is_some_and(|all| all.len() > 2 && all.contains(&at));
        if !is_detectable(self) {
            return Ok(());
        }
        let (machine, duration_ms) = (&self.machines[at], self.random.between(500, 4000));
        let label = format!("a copy of the volume of {} at {} ms", machine.node(), self.now_ms());
        let (copy, files) = (Volume { label, service: None, ..machine.volume.clone() }, machine.files());
        self.pass(duration_ms).await?;
        self.world.sleep(QUIET).await;
        if !is_detectable(self) {
            return Ok(());
        }
        self.follow(vec![Step::Kill(at)]).await?;
        self.journal.act(format!("give {} {}", self.machines[at].node(), copy.label));
        self.mount(at, copy, &files)?;
        let steps = self.start_unluckily(&[at]);
        self.follow(steps).await
    }

    async fn restore_snapshot(&mut self, at: usize) -> Checked {
        if self.snapshot.is_none() || self.random.coin() {
            let cut_off = (self.random.below(4) == 0).then_some([Step::Isolate(at), Step::Wait { ms: 3000 }]);
            self.follow(cut_off.into_iter().flatten().chain([Step::SaveSnapshot(at)]).collect()).await?;
            self.settle().await?;
        }
        self.restore_cluster(format!("snapshot restore {}", self.console.path(SNAPSHOT))).await
    }

    /// Without a continuous backup, a snapshot takes its place.
    async fn restore_backup(&mut self, at: usize) -> Checked {
        let chosen =
            self.backup.as_ref().and_then(|backup| Some((&backup.source, self.random.pick(&backup.spans)?)));
        let Some((source, span)) = chosen else { return self.restore_snapshot(at).await };
        let point =
            if self.random.coin() { format!(" --at={}", span.revisions.end()) } else { String::new() };
        self.restore_cluster(format!("backup restore {source} --cluster-id={}{point}", span.cluster_id)).await
    }

    /// Restores once or twice. Clients use the cluster in between.
    async fn restore_cluster(&mut self, command: String) -> Checked {
        let runbook = runbooks::restore(&self.wanted(), &command);
        if self.random.coin() {
            self.follow_carelessly(runbook.clone()).await?;
            self.settle().await?;
        }
        self.follow_carelessly(runbook).await
    }

    /// Corrects the settings, and follows the manual until all members serve or a runbook has failed.
    async fn tidy_up(&mut self) -> Checked {
        self.journal.see("tidy up".to_owned());
        let (members, mut steps) = (self.wanted(), Vec::new());
        for at in members.iter().copied() {
            let was_wrong = !std::mem::take(&mut self.machines[at].settings.slips).is_empty();
            steps.extend(was_wrong.then(|| Step::Stop(vec![at])));
            steps.push(Step::Start(at));
        }
        self.follow(steps).await?;
        let began_ms = self.now_ms();
        self.pass_until(4000, |site| members.iter().all(|at| site.has_served(*at, began_ms))).await?;
        self.judge_quorums().await?;
        let service = |at: &usize| self.machines[*at].volume.service;
        let newest = members.iter().copied().filter(|at| service(at).is_some());
        match newest.max_by_key(|at| service(at).map(|it| it.acknowledged_ms)) {
            None => self.reinstall().await?,
            Some(at) if !self.has_served(at, began_ms) => {
                self.follow(runbooks::recover_quorum(&members, at, vec![at])).await?;
            }
            Some(newest) => {
                let installation = self.machines[newest].volume.installation();
                let is_astray = |at: &usize| {
                    !self.has_served(*at, began_ms)
                        || self.machines[*at].volume.installation() != installation
                };
                let steps =
                    members.iter().copied().filter(is_astray).flat_map(runbooks::replace_member).collect();
                self.follow(steps).await?;
            }
        }
        self.pass(2000).await
    }
}
