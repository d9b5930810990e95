//! The leader's part: it asks the members, records the settings, and hands over if it cannot continue the backup.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::choice::Poll;
use super::member::PROBE_TIMEOUT;
use super::{can_continue, wall_ms};
use crate::backup::continuous::Obstacle;
use crate::node::Node;
use crate::runtime::{Instant, Runtime, select, timeout};
use crate::store::codec::settings::{Question, Report, decode_report, encode_question};
use crate::types::limits::SAFEGUARDS_LEVEL;
use crate::types::{BackupHealth, BackupPolicy, ClusterSettings, Command, SettingsRecord};

/// Time between two rounds of questions.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same until the settings are known, and while their record waits for the state machine version.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);
/// Rounds of a term that may follow each other so closely.
const SHORT_ROUNDS: u64 = 20;
/// Progress of the backup after which its health is recorded again, along with the cluster's next write.
const RECORD_PERIOD_MS: u64 = 120_000;
/// Time for which uploads must fail before the others try. They keep their log for longer (`backup/continuous`).
const PATIENCE: Duration = Duration::from_secs(10);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two errors in the log about a backup that has stopped.
const ERROR_PERIOD: Duration = Duration::from_secs(60);

/// Runs until the node stops.
pub(in crate::node) async fn run<R: Runtime>(node: Node<R>) {
    let leadership = node.inner.consensus.leadership();
    let terms = async {
        loop {
            let term = leadership.elected().await;
            let leader = Leader {
                node: &node,
                term,
                rounds: 0,
                applied: None,
                next_probe: R::now(),
                next_error: R::now(),
            };
            select(leadership.deposed(term), leader.run()).await;
            node.inner.backup.set_clock_lead(None);
        }
    };
    select(node.inner.backup.backlog.closed(), terms).await;
}

struct Leader<'a, R: Runtime> {
    node: &'a Node<R>,
    term: u64,
    rounds: u64,
    /// The applied index at the last round.
    applied: Option<u64>,
    next_probe: Instant,
    next_error: Instant,
}

/// Whether `health` says enough that `recorded` does not. Mere progress does not wake an idle cluster.
fn is_news(recorded: Option<BackupHealth>, health: Option<BackupHealth>, is_idle: bool) -> bool {
    let (Some(old), Some(new)) = (recorded, health) else { return recorded != health };
    let history = |health: BackupHealth| health.end.map(|end| (end.cluster_id, end.history));
    history(old) != history(new) || !is_idle && old.complete_ms.abs_diff(new.complete_ms) >= RECORD_PERIOD_MS
}

impl<R: Runtime> Leader<'_, R> {
    /// Never returns.
    async fn run(mut self) {
        while !self.has_applied_log().await {
            R::sleep(SHORT_INTERVAL).await;
        }
        let (node, shared) = (self.node, &self.node.inner.settings);
        let recorded = self.recorded();
        if let Some(settings) = recorded.as_ref().map(|it| it.settings.clone()).or(shared.agreed().settings) {
            node.adopt_settings(&settings, Some(self.term));
        }
        if let Some(health) =
            recorded.and_then(|it| it.health).filter(|_| node.inner.backup.health.end().is_none())
        {
            node.inner.backup.health.learn::<R>(health, wall_ms::<R>(), false);
        }
        loop {
            let is_settled = self.round().await;
            self.rounds += 1;
            R::sleep(if is_settled || self.rounds > SHORT_ROUNDS { INTERVAL } else { SHORT_INTERVAL }).await;
        }
    }

    /// Whether the state has all records of earlier leaders.
    async fn has_applied_log(&self) -> bool {
        let consensus = &self.node.inner.consensus;
        let Ok(Some(committed)) = consensus.read_index_here().await else { return false };
        consensus.wait_applied(committed, R::now() + INTERVAL).await.is_ok()
    }

    fn recorded(&self) -> Option<SettingsRecord> {
        self.node.view().safeguards().settings.clone()
    }

    /// Returns whether the settings are known and recorded.
    async fn round(&mut self) -> bool {
        let (node, consensus, shared) = (self.node, &self.node.inner.consensus, &self.node.inner.settings);
        let members = node.view().members();
        let voters: Vec<u64> = members.iter().map(|it| it.id).filter(|id| consensus.is_voter(*id)).collect();
        let (own, mut answers) = (node.own_settings(), self.ask(members.iter().map(|it| it.id)).await);
        answers.retain(|id, _| voters.contains(id));
        let common_level = |id: u64| Some(consensus.newest_level_of(id)?.min(node.config().newest_level));
        let is_older = |id: &u64| common_level(*id).is_some_and(|level| level < SAFEGUARDS_LEVEL);
        let is_silent = |id: &u64| *id != node.member_id() && !answers.contains_key(id);
        let older: Vec<u64> = voters.iter().copied().filter(is_silent).filter(is_older).collect();
        let reports: Vec<Report> = answers.values().cloned().chain([own.clone()]).collect();
        let mut clocks: Vec<i64> = reports.iter().map(|report| report.now_ms).collect();
        clocks.sort_unstable_by(|a, b| b.cmp(a));
        let lead_ms = clocks.get(voters.len() / 2).map(|common| own.now_ms.saturating_sub(*common).max(0));
        node.inner.backup.set_clock_lead(lead_ms);
        if 2 * (reports.len() + older.len()) <= voters.len() || !voters.contains(&node.member_id()) {
            return false;
        }
        // What a leader chose beside voters of an earlier release was only its own flags, so it binds nobody.
        let is_anybody_down = reports.len() + older.len() < voters.len();
        let unrecorded = shared.agreed().settings.filter(|_| is_anybody_down);
        let current = self.recorded().map(|record| record.settings).or(unrecorded);
        let poll = Poll { reports: &reports, voters: voters.len() };
        let settings = poll.choose(current.as_ref(), node.inner.backup.health.end().is_some());
        let is_recorded = self.establish(&settings).await;
        let policy = shared.agreed().settings.and_then(|settings| settings.backup);
        let is_able = |report: &Report| policy.as_ref().is_none_or(|policy| can_continue(report, policy));
        let unable = answers.iter().filter(|(_, report)| is_able(&own) && !is_able(report));
        consensus.avoid_successors(unable.map(|(id, _)| *id).collect());
        if let Some(policy) = policy.filter(|_| !node.is_stopping()) {
            self.keep_backup_going(&policy, &own, &answers, &older).await;
        }
        is_recorded
    }

    /// The reports of the other members, by id.
    async fn ask(&mut self, members: impl Iterator<Item = u64>) -> BTreeMap<u64, Report> {
        let (node, shared, now_ms) = (self.node, &self.node.inner.settings, wall_ms::<R>());
        let wants_probe =
            node.inner.backup.health.is_stuck(R::now(), PATIENCE) && R::now() >= self.next_probe;
        let mut limit = Duration::from_millis(node.config().election_timeout_ms);
        if wants_probe {
            (self.next_probe, limit) = (R::now() + PATIENCE, limit + PROBE_TIMEOUT);
        }
        let health = node.inner.backup.health.read::<R>(now_ms);
        let record = shared.agreed().settings.map(|settings| SettingsRecord { settings, health });
        let is_end_checked = node.inner.backup.health.checked_end().is_some();
        let question =
            &encode_question(&Question { term: self.term, record, now_ms, is_end_checked, wants_probe });
        let ask = |id: u64| async move {
            Some((id, decode_report(&node.inner.consensus.ask(id, question.clone(), limit).await?)?))
        };
        join_all(members.filter(|id| *id != node.member_id()).map(ask)).await.into_iter().flatten().collect()
    }

    /// Puts `settings` into effect, through the log if the state machine version allows it. Returns whether the state
    /// has them.
    async fn establish(&mut self, settings: &ClusterSettings) -> bool {
        let (node, shared, now_ms) = (self.node, &self.node.inner.settings, wall_ms::<R>());
        let new = BackupHealth { end: None, complete_ms: now_ms, verified_ms: now_ms };
        let known = shared.agreed().settings.and_then(|settings| settings.backup);
        let health = settings.backup.as_ref().map(|policy| {
            let health = node.inner.backup.health.read::<R>(now_ms).unwrap_or(new);
            let stays = known.is_some_and(|known| known.url == policy.url);
            BackupHealth { end: health.end.filter(|_| stays), ..health }
        });
        let applied = node.inner.consensus.status().applied_index;
        let is_idle = std::mem::replace(&mut self.applied, applied) == applied;
        let recorded = self.recorded();
        let had_record = recorded.is_some();
        let recorded = recorded.unwrap_or_default();
        let mut is_recorded = recorded.settings == *settings;
        if (!is_recorded || is_news(recorded.health, health, is_idle))
            && node.view().usable_level() >= SAFEGUARDS_LEVEL
        {
            let record = Box::new(SettingsRecord { settings: settings.clone(), health });
            is_recorded |= node.propose_as_leader(Command::Settings(record)).await.is_ok();
        }
        if is_recorded || !had_record {
            node.adopt_settings(settings, Some(self.term));
            if settings.backup.is_some() && node.inner.backup.health.read::<R>(now_ms).is_none() {
                node.inner.backup.health.learn::<R>(new, wall_ms::<R>(), false);
            }
        }
        is_recorded
    }

    /// Hands over if this member cannot continue the backup and another one can. `older` are the voters that run an
    /// earlier release, and say nothing about their flags.
    async fn keep_backup_going(
        &mut self,
        policy: &BackupPolicy,
        own: &Report,
        answers: &BTreeMap<u64, Report>,
        older: &[u64],
    ) {
        let able = answers.iter().filter(|(_, report)| can_continue(report, policy));
        let (reason, successors): (_, Vec<u64>) = match self.node.inner.backup.health.obstacle() {
            _ if !can_continue(own, policy) => {
                ("it lacks the cluster's --backup-url or key", able.map(|(id, _)| *id).collect())
            }
            Some(Obstacle::Locked) => ("it lacks the key of the objects that are there", older.to_vec()),
            Some(Obstacle::Unreachable(_)) if answers.values().any(|report| report.has_probed) => {
                let probed = able.filter(|(_, report)| report.has_probed);
                ("it cannot write to the destination", probed.map(|(id, _)| *id).collect())
            }
            _ => return,
        };
        let successor =
            successors.iter().cycle().nth((self.term + self.rounds) as usize % successors.len().max(1));
        if R::now() >= self.next_error {
            self.next_error = R::now() + ERROR_PERIOD;
            let outcome = match successor {
                Some(_) => "transferring leadership",
                None => {
                    "nothing is backed up until a member can (docs/operate/backup.md, \"Change or end the backup\")"
                }
            };
            let (url, key) = (&policy.url, policy.key.map(|key| key.to_string()));
            tracing::error!(url, key, "this member cannot continue the backup, because {reason}; {outcome}");
        }
        if let Some(successor) = successor {
            sometimes!("a leader that cannot continue the backup hands over");
            // The next round tries again.
            timeout::<R, _>(TRANSFER_TIMEOUT, self.node.inner.consensus.transfer_leadership_to(*successor))
                .await;
        }
    }
}
