//! The cluster's settings on the wire, and the leader's question about a member's own. The question and its answer
//! travel like a [read](super::read).

use bytes::Bytes;

use super::mirror::{Mirror, convert, mirror};
use super::{decode_exact, encoded};
use crate::types::{
    AutoCompaction, BackupEnd, BackupHealth, BackupPolicy, ClusterSettings, KeyId, SettingsRecord,
};

/// No read begins with this byte, so a release that does not know the question declines it.
const QUESTION: u8 = 20;

/// What the leader tells a member, which answers with a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The leader's term.
    pub term: u64,
    /// `None` until the leader knows the cluster's settings.
    pub record: Option<SettingsRecord>,
    /// The leader's clock, to which the times of the record refer.
    pub now_ms: i64,
    /// Whether a leader has found the record's end in the backup, as opposed to reading it from the state.
    pub is_end_checked: bool,
    /// Whether the member is to try writing to the backup.
    pub wants_probe: bool,
}

/// What a member's flags ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub settings: ClusterSettings,
    /// The backup keys that it has besides the one in `settings`.
    pub other_keys: Vec<KeyId>,
    /// Whether `--backup-retention` was given.
    pub has_retention: bool,
    /// Whether it has `--backup-url=none`.
    pub ends_backup: bool,
    /// Whether it was asked to write to the backup, and could.
    pub has_probed: bool,
    /// Its clock.
    pub now_ms: i64,
}

mirror! {
    enum CompactionV1 for AutoCompaction {
        Off,
        Periodic(ms: u64),
        Revision(revisions: i64),
    }
}

mirror! {
    struct SettingsV1 for ClusterSettings {
        auto_compaction: CompactionV1,
        auto_leader_transfer: bool,
        downgrade_check_ms: u64,
        max_learners: u64,
        replace_lost_member: bool,
        strict_reconfig_check: bool,
        backup: Option<PolicyV1>,
    }
}

convert!(u64 as KeyId: |key| key.0, |number| KeyId(number));

mirror! {
    struct PolicyV1 for BackupPolicy {
        url: String,
        key: Option<u64>,
        interval_ms: u64,
        retention_ms: u64,
    }
}

mirror! {
    struct EndV1 for BackupEnd {
        cluster_id: u64,
        history: u32,
        index: u64,
    }
}

mirror! {
    struct HealthV1 for BackupHealth {
        end: Option<EndV1>,
        complete_ms: i64,
        verified_ms: i64,
    }
}

mirror! {
    pub(super) struct RecordV1 for SettingsRecord {
        settings: SettingsV1,
        health: Option<HealthV1>,
    }
}

mirror! {
    struct QuestionV1 for Question {
        term: u64,
        record: Option<RecordV1>,
        now_ms: i64,
        is_end_checked: bool,
        wants_probe: bool,
    }
}

mirror! {
    struct ReportV1 for Report {
        settings: SettingsV1,
        other_keys: Vec<u64>,
        has_retention: bool,
        ends_backup: bool,
        has_probed: bool,
        now_ms: i64,
    }
}

pub fn encode_question(question: &Question) -> Bytes {
    encoded(&(QUESTION, QuestionV1::of(question))).into()
}

/// `None` if `input` is something else.
pub fn decode_question(input: &[u8]) -> Option<Question> {
    decode_exact("question about settings", input.strip_prefix(&[QUESTION])?).ok().map(QuestionV1::restore)
}

pub fn encode_report(report: &Report) -> Bytes {
    encoded(&ReportV1::of(report)).into()
}

pub fn decode_report(input: &[u8]) -> Option<Report> {
    decode_exact("report of settings", input).ok().map(ReportV1::restore)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let policy = BackupPolicy { url: "u".into(), key: Some(KeyId(7)), interval_ms: 8, retention_ms: 9 };
        let settings = ClusterSettings {
            auto_compaction: AutoCompaction::Revision(2),
            downgrade_check_ms: 5,
            backup: Some(policy),
            ..ClusterSettings::default()
        };
        let end = Some(BackupEnd { cluster_id: 10, history: 11, index: 12 });
        let health = Some(BackupHealth { end, complete_ms: 3, verified_ms: 2 });
        let record = Some(SettingsRecord { settings: settings.clone(), health });
        let question = Question { term: 3, record, now_ms: 4, is_end_checked: true, wants_probe: false };
        let bytes = encode_question(&question);
        assert_eq!(
            bytes[..],
            [20, 3, 1, 2, 4, 1, 5, 1, 0, 1, 1, 1, b'u', 1, 7, 8, 9, 1, 1, 10, 11, 12, 6, 4, 8, 1, 0]
        );
        assert_eq!(decode_question(&bytes), Some(question));
        assert!(crate::store::codec::read::decode(&bytes).is_err(), "earlier releases decline it");
        let report =
            Report { settings, other_keys: vec![KeyId(1)], has_retention: true, ..Report::default() };
        assert_eq!(decode_report(&encode_report(&report)), Some(report));
    }
}
