//! Watches the backup while it grows (`kv:backup`): retention, lag, gaps, new bases and metrics. Also makes its store fail.

use std::collections::VecDeque;
use std::time::Duration;

use etched::mutants::marks;
use sim_check::restored::{Base, Catalog};
use sim_check::{Checked, SETTLE_NS, violation};
use sim_world::{NodeId, lock};

use super::plan::LONG_RETENTION_MS;
use super::{Backup, Witness};
use crate::cluster::Cluster;
use crate::counters::Counter;
use crate::run_context::RunContext;

/// Time for an upload, or for the removal of old objects.
const UPLOAD_MS: i64 = 400;
/// Time after an outage or a change of leader in which the uploads catch up. It includes the pause before a retry.
const CATCH_UP_MS: i64 = 1200;

/// Time in which a follower hears how far the backup has got.
const REPORT_MS: i64 = 1100;

/// A leader that has led since `since_ms`, without any fault in the cluster.
struct Reign {
    node: NodeId,
    term: u64,
    since_ms: i64,
    /// When it had applied which index, for the entries that the backup lacks.
    unsaved: VecDeque<(i64, u64)>,
    /// A base that should have a successor, and since when.
    outdated: Option<(Base, i64)>,
}

struct Monitor {
    run: RunContext,
    cluster: Cluster,
    backup: Backup,
    now_ms: i64,
    catalog: Catalog,
    reign: Option<Reign>,
    /// The end of the store's last outage.
    outage_ms: i64,
}

/// Runs until it is dropped. A drill causes the outages of the store itself.
pub async fn monitor(run: RunContext, cluster: Cluster, causes_outages: bool) {
    let Some(backup) = cluster.backup().cloned() else { return };
    let (plan, mut random) = (backup.plan, run.world.stream("backup outages", 0));
    let catalog = backup.catalog();
    let mut monitor = Monitor { run, cluster, backup, now_ms: 0, catalog, reign: None, outage_ms: 0 };
    loop {
        let is_busy = plan.is_examined && !monitor.run.is_finished();
        monitor.run.world.sleep(Duration::from_millis(if is_busy { 200 } else { 1000 })).await;
        monitor.now_ms = plan.wall_ms(monitor.run.world.now_ns());
        let checked = monitor.poll();
        monitor.run.judge(checked);
        if !causes_outages {
            continue;
        }
        let may_fail = !monitor.run.is_over() && !monitor.catalog.bases.is_empty();
        if may_fail && random.below(50) == 0 {
            monitor.outage_ms = monitor.now_ms + 200 * random.between(1, 12) as i64;
            monitor.backup.set_error_ppm(if random.coin() { 1_000_000 } else { 100_000 });
        } else if monitor.now_ms >= monitor.outage_ms {
            monitor.backup.set_error_ppm(if may_fail && !plan.is_examined { 5000 } else { 0 });
        }
    }
}

impl Monitor {
    fn poll(&mut self) -> Checked {
        // A member with a wrong configuration belongs to another cluster.
        let mut members = self.cluster.members.iter().filter(|node| !self.cluster.is_misconfigured(**node));
        if let Some(open) = members.find_map(|node| self.cluster.node(*node)) {
            lock(&self.backup.known).cluster_id.get_or_insert(open.cluster_id());
        }
        let before = std::mem::replace(&mut self.catalog, self.backup.catalog());
        // The drill that has removed them judges what follows.
        if lock(&self.backup.known).has_lost_objects {
            return Ok(());
        }
        self.check_kept(&before)?;
        let is_of_newest_term = |index| {
            let term =
                self.cluster.leader().and_then(|leader| Some(self.cluster.status(leader)?.0.raft_term));
            self.run.checks().ledger().at(index).is_some_and(|entry| Some(entry.position.term) == term)
        };
        if let Some(entries) = self.catalog.skipped(is_of_newest_term) {
            violation!("kv:backup", "the log in the backup skips the entries {entries:?}");
        }
        if !self.backup.plan.is_examined {
            return Ok(());
        }
        self.check_gap(&before)?;
        let Some(mut reign) = self.follow_leader() else { return Ok(()) };
        let steady_ms = reign.since_ms.max(self.outage_ms) + CATCH_UP_MS;
        self.check_lag(&mut reign, steady_ms)?;
        self.check_metrics(&reign, steady_ms)?;
        self.check_bases(&mut reign, steady_ms)?;
        self.reign = Some(reign);
        Ok(())
    }

    fn follow_leader(&mut self) -> Option<Reign> {
        let (known, node) = (self.reign.take(), self.cluster.leader()?);
        let (status, _) = self.cluster.status(node)?;
        let quiet_ms = self.backup.plan.wall_ms(self.run.checks().calm_since()?.saturating_sub(SETTLE_NS));
        let new = Reign {
            node,
            term: status.raft_term,
            since_ms: self.now_ms,
            unsaved: VecDeque::new(),
            outdated: None,
        };
        let goes_on =
            |reign: &Reign| (reign.node, reign.term) == (node, status.raft_term) && quiet_ms < reign.since_ms;
        let mut reign = known.filter(goes_on).unwrap_or(new);
        reign.unsaved.push_back((self.now_ms, status.raft_applied_index.checked_sub(1)?));
        Some(reign)
    }

    /// Nothing is removed that a restore within the retention needs.
    fn check_kept(&self, before: &Catalog) -> Checked {
        let retention_ms = self.backup.plan.retention_ms;
        if !self.backup.plan.is_examined && retention_ms != LONG_RETENTION_MS {
            return Ok(());
        }
        let oldest_needed = self.catalog.base_at(self.now_ms - retention_ms);
        for base in before.bases.iter().filter(|base| Some(**base) >= oldest_needed) {
            if !self.catalog.bases.contains(base) || self.catalog.reach(*base) < before.reach(*base) {
                violation!(
                    "kv:backup",
                    "{base:?} or its log was removed within the retention of {retention_ms} ms"
                );
            }
        }
        Ok(())
    }

    /// Members keep their log for the backup, so a gap needs a cause: a snapshot, a restart, or a long backlog.
    fn check_gap(&self, before: &Catalog) -> Checked {
        if before.last_history == 0 || self.catalog.last_history == before.last_history {
            return Ok(());
        }
        // No entries are missing before an abandoned history, or before the one that replaces it.
        if self.catalog.is_abandoned || before.is_abandoned {
            return Ok(());
        }
        let (end, leader, checks) = (before.last_index, self.cluster.leader(), self.run.checks());
        let (Some(saved), Some(leader)) = (checks.ledger().at(end), leader) else { return Ok(()) };
        let has_restarted =
            self.run.world.deaths().iter().any(|it| it.node == leader && it.time_ns > saved.time_ns);
        let is_long = self.run.world.now_ns() > saved.time_ns + 10_000_000_000
            || checks.ledger().at(end + 400).is_some()
            || checks.disk_log(leader.0).is_some_and(|log| log.segments_from(end + 1) > 4);
        if !has_restarted && !is_long && checks.ledger().last_installed < end {
            violation!(
                "kv:backup",
                "the backup has a gap after entry {end}, whose successors {leader} had to keep"
            );
        }
        Ok(())
    }

    /// What the leader has applied is in the backup an interval and an upload later.
    fn check_lag(&self, reign: &mut Reign, steady_ms: i64) -> Checked {
        let interval_ms = self.backup.plan.interval_ms;
        while let Some((applied_ms, index)) = reign.unsaved.front().copied() {
            let marked_ms = applied_ms + interval_ms + 1;
            if self.now_ms < marked_ms.max(steady_ms) + UPLOAD_MS {
                break;
            }
            if self.catalog.end() < Some(index) {
                violation!(
                    "kv:backup",
                    "{} applied entry {index} {} ms ago, but the backup ends at {:?}; its interval is {interval_ms} ms",
                    reign.node,
                    self.now_ms - applied_ms,
                    self.catalog.end()
                );
            }
            let is_new = lock(&self.backup.known).witnesses.last().is_none_or(|last| last.index < index);
            let is_own =
                || self.run.checks().ledger().index_at(self.backup.plan.true_ns(steady_ms)) < Some(index);
            if is_new && is_own() {
                if self.backup.durable_catalog().last_index < index {
                    violation!(
                        "kv:backup",
                        "entry {index} is in the backup, but a power cut may still take it"
                    );
                }
                lock(&self.backup.known).witnesses.push(Witness { index, applied_ms, marked_ms });
                self.run.count(Counter::BackupLagsJudged, 1);
            }
            reign.unsaved.pop_front();
        }
        Ok(())
    }

    /// `etched_backup_lag_seconds` shows an outage on every member, and nothing else.
    fn check_metrics(&self, reign: &Reign, steady_ms: i64) -> Checked {
        if self.now_ms < reign.since_ms + CATCH_UP_MS || self.now_ms / 200 % 3 > 0 {
            return Ok(());
        }
        let interval_ms = self.backup.plan.interval_ms;
        let oldest = reign.unsaved.iter().find(|(_, index)| *index > self.catalog.last_index);
        let age_ms = oldest.map_or(0, |(applied_ms, _)| self.now_ms - applied_ms);
        let least_ms = if age_ms > interval_ms + 1 { age_ms - 1 } else { 0 };
        let most_ms =
            if self.now_ms > steady_ms + interval_ms { 2 * interval_ms + UPLOAD_MS } else { i64::MAX };
        // An excluded member hears no leader, so its lag rightly grows.
        let follows =
            |node: &NodeId| *node != reign.node && !self.run.checks().divergence().is_excluded(node.0);
        // A leader of the earlier release tells nobody.
        let tells = !self.cluster.has_started_older(reign.node);
        let follower = self.cluster.members.iter().copied().find(follows).filter(|_| tells);
        let told = (least_ms - UPLOAD_MS).max(0)..=most_ms.saturating_add(REPORT_MS);
        let told =
            if self.now_ms > steady_ms + interval_ms + REPORT_MS { told } else { *told.start()..=i64::MAX };
        for (node, right) in [(reign.node, least_ms..=most_ms)].into_iter().chain(follower.zip(Some(told))) {
            let Some(open) = self.cluster.node(node) else { continue };
            let page = self.run.world.look(node, || open.inspect_settings_page().text());
            let value = |name| page.lines().find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok());
            let lag_ms =
                value("etched_backup_lag_seconds ").map_or(-1, |seconds| (seconds * 1000.0).ceil() as i64);
            if !right.contains(&lag_ms) {
                violation!("kv:backup", "{node} reports a backup lag of {lag_ms} ms, not one in {right:?}");
            }
            let failures = value("etched_backup_failures_total ").map_or(0, |count| count as u64);
            // What a leader with wrong data has uploaded fails its successor's verification. `cluster:repair-cause` judges that.
            let repairs = marks::hits().get("the backup has lost objects").copied().unwrap_or(0);
            let must_have_failed =
                node == reign.node && *right.start() > interval_ms + UPLOAD_MS + CATCH_UP_MS;
            if failures > repairs && self.outage_ms == 0 || must_have_failed && failures == 0 {
                violation!(
                    "kv:backup",
                    "the backup failures that {node} counts do not match the store's outages"
                );
            }
        }
        Ok(())
    }

    /// A long or old log gets a new base, after which all that is older than the retention is removed.
    fn check_bases(&self, reign: &mut Reign, steady_ms: i64) -> Checked {
        let (plan, catalog) = (self.backup.plan, &self.catalog);
        let (Some(oldest), Some(newest)) = (catalog.bases.first(), catalog.bases.last().copied()) else {
            return Ok(());
        };
        let pieces = catalog.pieces_after(newest).count();
        let is_due = pieces >= plan.bases.pieces
            || pieces > 0 && self.now_ms - newest.time_ms > plan.bases.age_ms as i64;
        let known = reign.outdated.filter(|(base, _)| *base == newest);
        reign.outdated =
            (is_due && newest.time_ms >= steady_ms).then(|| known.unwrap_or((newest, self.now_ms)));
        if reign.outdated.is_some_and(|(_, since_ms)| self.now_ms > since_ms + plan.interval_ms + UPLOAD_MS) {
            violation!(
                "kv:backup",
                "no base follows {newest:?} after {pieces} uploads, with {:?}",
                plan.bases
            );
        }
        // Nothing expires until a majority has confirmed the time, which earlier releases cannot.
        if self.run.checks().has_older_members() {
            return Ok(());
        }
        let settled = catalog.base_at(self.now_ms - UPLOAD_MS).filter(|base| base.time_ms >= steady_ms);
        if settled.and_then(|base| catalog.base_at(base.time_ms - plan.retention_ms)) > Some(*oldest) {
            violation!(
                "kv:backup",
                "{oldest:?} is still there, beyond the retention of {} ms",
                plan.retention_ms
            );
        }
        Ok(())
    }
}
