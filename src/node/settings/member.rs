//! Each member's part: it reports its flags, and follows the cluster's settings.

use std::time::Duration;

use bytes::Bytes;

use super::{Agreed, can_continue, wall_ms};
use crate::backup::archive::BackupKey;
use crate::backup::continuous::Duty;
use crate::node::Node;
use crate::raft::ChangeRules;
use crate::runtime::{Runtime, SideJob, timeout};
use crate::state::insight::pb::Setting;
use crate::store::codec::settings::{Question, Report, encode_report};
use crate::types::{BackupPolicy, ClusterSettings};

/// Maximum time for a trial write to the backup.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The flags in which `own` differs from `cluster`, with the two values.
pub(super) fn differences(
    own: &ClusterSettings,
    cluster: &ClusterSettings,
) -> Vec<(&'static str, String, String)> {
    let pairs = own.flags().into_iter().zip(cluster.flags());
    pairs
        .filter(|(own, cluster)| own != cluster)
        .map(|((flag, own), (_, cluster))| (flag, own, cluster))
        .collect()
}

impl<R: Runtime> Node<R> {
    /// What this member's flags ask for.
    pub(super) fn own_settings(&self) -> Report {
        let (config, backup) = (self.config(), self.config().backup.as_ref());
        let settings = ClusterSettings {
            auto_compaction: config.auto_compaction,
            auto_leader_transfer: config.auto_leader_transfer,
            downgrade_check_ms: config.downgrade_check_ms,
            max_learners: config.max_learners as u64,
            replace_lost_member: config.replace_lost_member,
            strict_reconfig_check: config.strict_reconfig_check,
            backup: backup.map(|backup| BackupPolicy {
                url: backup.url.clone(),
                key: backup.key.as_ref().map(BackupKey::id),
                interval_ms: backup.interval_ms,
                retention_ms: backup.retention_ms,
            }),
        };
        Report {
            settings,
            other_keys: backup.iter().flat_map(|it| &it.other_keys).flatten().map(BackupKey::id).collect(),
            has_retention: backup.is_some_and(|backup| backup.has_retention),
            ends_backup: config.ends_backup,
            has_probed: false,
            now_ms: wall_ms::<R>(),
        }
    }

    /// The flags that should be the same on all members: those of the cluster's settings, and those by which clients would
    /// notice which member they talk to, or which one leads.
    pub(in crate::node) fn shared_flags(&self) -> Vec<Setting> {
        let (config, own) = (self.config(), self.own_settings().settings);
        let overruled = self.inner.settings.agreed().settings.map(|cluster| differences(&own, &cluster));
        let token = config.jwt.as_ref().map(|jwt| format!("jwt with ttl={}s", jwt.ttl_seconds));
        let local = [
            ("auth-token", token.unwrap_or_else(|| "simple".to_owned())),
            ("auth-token-ttl", (config.auth_token_ttl_ms / 1000).to_string()),
            ("election-timeout", config.election_timeout_ms.to_string()),
            ("enable-v2", self.inner.v2.is_some().to_string()),
            ("heartbeat-interval", config.heartbeat_interval_ms.to_string()),
            ("max-request-bytes", config.max_request_bytes.to_string()),
            ("max-txn-ops", config.max_txn_ops.to_string()),
            ("quota-backend-bytes", config.quota_bytes.to_string()),
            ("unsafe-no-fsync", (!config.sync).to_string()),
        ];
        let setting = |(flag, value): (&str, String)| {
            let cluster = overruled.iter().flatten().find(|(other, ..)| *other == flag);
            let cluster_value = cluster.map(|(.., value)| value.clone()).unwrap_or_default();
            Setting { flag: flag.to_owned(), value, cluster_value }
        };
        own.flags().into_iter().chain(local).map(setting).collect()
    }

    /// Follows `settings` from now on. `term` is this member's if it leads.
    pub(super) fn adopt_settings(&self, settings: &ClusterSettings, term: Option<u64>) {
        let shared = &self.inner.settings;
        let before = shared.agreed().settings;
        if before.as_ref() != Some(settings) {
            self.log_settings(before.as_ref(), settings);
            let rules = ChangeRules {
                strict: settings.strict_reconfig_check,
                max_learners: usize::try_from(settings.max_learners).unwrap_or(usize::MAX),
                replaces_lost: settings.replace_lost_member,
            };
            self.inner.consensus.set_change_rules(rules);
            self.inner.consensus.set_automatic_transfer(settings.auto_leader_transfer);
        }
        let is_able =
            settings.backup.as_ref().is_some_and(|policy| can_continue(&self.own_settings(), policy));
        self.inner.backup.assign(Duty { policy: settings.backup.clone(), is_able, term });
        let next = Agreed { settings: Some(settings.clone()), term };
        shared.agreed.send_if_modified(|agreed| std::mem::replace(agreed, next.clone()) != next);
    }

    fn log_settings(&self, before: Option<&ClusterSettings>, settings: &ClusterSettings) {
        for (flag, was, value) in differences(before.unwrap_or(settings), settings) {
            tracing::info!(flag, was, value, "a cluster setting has changed");
        }
        for (flag, own, cluster) in differences(&self.own_settings().settings, settings) {
            tracing::warn!(
                flag,
                own,
                cluster,
                "this member's flag differs from the cluster's setting, which applies instead \
                 (docs/operate/configure.md, \"Cluster settings\")"
            );
        }
    }

    /// Learns from the leader's `question`, and returns the answer.
    pub(in crate::node) async fn answer_settings(&self, question: Question) -> Bytes {
        let (leadership, mut report) = (self.inner.consensus.leadership(), self.own_settings());
        if let Some(record) = question.record.filter(|_| question.term >= leadership.term()) {
            self.adopt_settings(&record.settings, None);
            if let Some(health) = record.health {
                self.inner.backup.health.learn::<R>(health, question.now_ms, question.is_end_checked);
            }
            let is_able = record.settings.backup.is_some_and(|policy| can_continue(&report, &policy));
            if is_able && question.wants_probe {
                let probe =
                    timeout::<R, _>(PROBE_TIMEOUT, SideJob::Backup.attempt(self.inner.backup.probe()));
                report.has_probed = matches!(probe.await, Some(Ok(true)));
            }
        }
        encode_report(&report)
    }
}
