//! Every member reports the cluster's settings and the health of its backup.

use super::member::differences;
use super::wall_ms;
use crate::metrics::Page;
use crate::node::Node;
use crate::runtime::Runtime;
use crate::types::BackupHealth;
use crate::types::limits::SAFEGUARDS_LEVEL;

impl<R: Runtime> Node<R> {
    pub(in crate::node) fn add_settings(&self, page: &mut Page) {
        let (shared, now_ms) = (&self.inner.settings, wall_ms::<R>());
        let (own, recorded) = (self.own_settings().settings, self.view().safeguards().settings.clone());
        let (settings, health) = match (shared.agreed().settings, recorded) {
            (Some(settings), _) => (settings, self.inner.backup.health.read::<R>(now_ms)),
            (None, Some(record)) => (record.settings, record.health),
            (None, None) => (own.clone(), None),
        };
        let family = page.gauge("etched_cluster_setting", "A setting of the cluster, in the label value.");
        settings
            .flags()
            .iter()
            .for_each(|(flag, value)| family.labelled(&[("flag", flag), ("value", value)], 1u64));
        let help = "The number of this member's flags that differ from the cluster's settings.";
        page.gauge("etched_cluster_settings_differing", help)
            .value(differences(&own, &settings).len() as u64);
        if settings.backup.is_some() {
            self.add_backup(page, health, now_ms);
        }
    }

    fn add_backup(&self, page: &mut Page, health: Option<BackupHealth>, now_ms: i64) {
        let (consensus, status) = (&self.inner.consensus, self.inner.consensus.status());
        // A leader of an earlier release tells nobody, and reports these itself.
        let leader = status.leader.filter(|id| *id != self.member_id());
        let is_told =
            leader.and_then(|id| consensus.newest_level_of(id)).is_none_or(|it| it >= SAFEGUARDS_LEVEL);
        let health = health.filter(|_| is_told);
        let age = |time_ms: i64| now_ms.saturating_sub(time_ms).max(0) as f64 / 1000.0;
        let is_behind = |health: &BackupHealth| health.end.map(|end| end.index) < status.applied_index;
        page.gauge("etched_backup_lag_seconds", "Age of the oldest write that the backup may lack.")
            .value(health.filter(is_behind).map_or(0.0, |health| age(health.complete_ms)));
        page.gauge(
            "etched_backup_verified_age_seconds",
            "Age of the last restore point that was replayed and matched.",
        )
        .value(health.map_or(0.0, |health| age(health.verified_ms)));
        page.counter("etched_backup_failures_total", "Failed attempts to read or write the backup.")
            .value(self.inner.backup.backlog.failures.get());
    }
}
