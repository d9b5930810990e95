//! Hashes of the parts of the state.
//!
//! Members of different builds compare digests, so the order of fields must never change.

use crate::types::{
    Alarm, AlarmCause, AutoCompaction, BackupEnd, BackupHealth, BackupPolicy, ClusterSettings, Digest,
    Downgrade, Hasher, KeyValue, LeaseRecord, Member, Outcome, RetryRecord, Safeguards, SettingsRecord,
    Subject,
};

pub(in crate::state) fn record(record: &KeyValue) -> Digest {
    record.digest()
}

pub(in crate::state) fn lease(lease: &LeaseRecord) -> Digest {
    // A deadline is never 0, because it includes `LEASE_GRACE_MS`.
    of_words(
        Subject::Lease,
        [lease.id.cast_unsigned(), lease.ttl.cast_unsigned(), lease.deadline.unwrap_or(0)],
    )
}

pub(in crate::state) fn retry(record: &RetryRecord) -> Digest {
    let mut hasher = Hasher::new(Subject::Retry);
    for word in [record.user, record.client, record.sequence, record.used] {
        hasher.word(word);
    }
    hasher.number(record.revision);
    add_outcome(&mut hasher, &record.outcome);
    record.fingerprint.into_iter().for_each(|fingerprint| hasher.digest(fingerprint));
    hasher.finish()
}

/// Format 1 has the same form.
pub(super) fn add_outcome(hasher: &mut Hasher, outcome: &Outcome) {
    match outcome {
        Outcome::Put => hasher.word(1),
        Outcome::DeleteRange(deleted) => {
            hasher.word(2);
            hasher.number(*deleted);
        }
        Outcome::Txn { succeeded, deleted } => {
            hasher.word(3 + u64::from(*succeeded));
            hasher.word(deleted.len() as u64);
            deleted.iter().for_each(|deleted| hasher.number(*deleted));
        }
    }
}

pub(super) fn member(member: &Member) -> Digest {
    let mut hasher = member_of_format_1(member);
    hasher.word(member.directory);
    hasher.word(member.acknowledged);
    hasher.finish()
}

/// The fields that a member had in format 1. They come first.
pub(super) fn member_of_format_1(member: &Member) -> Hasher {
    let mut hasher = Hasher::new(Subject::Member);
    hasher.word(member.id);
    hasher.bytes(member.name.as_bytes());
    for urls in [&member.peer_urls, &member.client_urls] {
        hasher.word(urls.len() as u64);
        for url in urls {
            hasher.bytes(url.as_bytes());
        }
    }
    hasher.word(u64::from(member.is_learner));
    hasher
}

pub(super) fn removed_member(id: u64) -> Digest {
    of_words(Subject::RemovedMember, [id])
}

pub(in crate::state) fn alarm(alarm: &Alarm) -> Digest {
    let mut hasher = Hasher::new(Subject::Alarm);
    hasher.number(i64::from(alarm.kind.0));
    hasher.word(alarm.member);
    hasher.word(match alarm.cause {
        AlarmCause::Operator => 1,
        AlarmCause::Quota => 2,
        AlarmCause::Memory => 3,
        AlarmCause::Disk => 4,
    });
    hasher.finish()
}

pub(super) fn auth(enabled: bool, enabled_revision: u64, revision: u64) -> Digest {
    of_words(Subject::Auth, [enabled.into(), enabled_revision, revision])
}

pub(super) fn downgrade(Downgrade { target, newer_level }: Downgrade) -> Digest {
    of_words(Subject::Downgrade, [target.major, target.minor, newer_level.into()])
}

fn of_words<const N: usize>(subject: Subject, words: [u64; N]) -> Digest {
    let mut hasher = Hasher::new(subject);
    words.into_iter().for_each(|word| hasher.word(word));
    hasher.finish()
}

pub(super) fn safeguards(safeguards: &Safeguards) -> Digest {
    let Safeguards { settings } = safeguards;
    let mut hasher = Hasher::new(Subject::Safeguards);
    optional(&mut hasher, settings.as_ref(), add_settings);
    hasher.finish()
}

fn optional<T>(hasher: &mut Hasher, value: Option<T>, add: impl FnOnce(&mut Hasher, T)) {
    hasher.word(u64::from(value.is_some()));
    if let Some(value) = value {
        add(hasher, value);
    }
}

fn add_settings(hasher: &mut Hasher, SettingsRecord { settings, health }: &SettingsRecord) {
    let ClusterSettings {
        auto_compaction,
        auto_leader_transfer,
        downgrade_check_ms,
        max_learners,
        replace_lost_member,
        strict_reconfig_check,
        backup,
    } = settings;
    let compaction = match *auto_compaction {
        AutoCompaction::Off => [0, 0],
        AutoCompaction::Periodic(ms) => [1, ms],
        AutoCompaction::Revision(revisions) => [2, revisions.cast_unsigned()],
    };
    let switches = [*auto_leader_transfer, *replace_lost_member, *strict_reconfig_check].map(u64::from);
    for word in compaction.into_iter().chain(switches).chain([*downgrade_check_ms, *max_learners]) {
        hasher.word(word);
    }
    optional(hasher, backup.as_ref(), |hasher, BackupPolicy { url, key, interval_ms, retention_ms }| {
        hasher.bytes(url.as_bytes());
        optional(hasher, *key, |hasher, key| hasher.word(key.0));
        hasher.word(*interval_ms);
        hasher.word(*retention_ms);
    });
    optional(hasher, *health, |hasher, BackupHealth { end, complete_ms, verified_ms }| {
        optional(hasher, end, |hasher, BackupEnd { cluster_id, history, index }| {
            [cluster_id, history.into(), index].into_iter().for_each(|word| hasher.word(word));
        });
        hasher.number(complete_ms);
        hasher.number(verified_ms);
    });
}

#[cfg(test)]
mod tests {
    use super::lease;
    use crate::types::LeaseRecord;

    /// Members of different builds compare digests, so this value must never change.
    #[test]
    fn hash_is_fixed() {
        let of = |id, ttl, deadline| lease(&LeaseRecord { id, ttl, deadline });
        assert_eq!(of(1, 2, None), of(1, 2, None));
        assert_ne!(of(1, 2, None), of(2, 1, None));
        assert_ne!(of(1, 2, None), of(1, 2, Some(1)));
        assert_eq!(format!("{:032x}", of(7, 60, Some(60_050))), "57c38e2c2c5fb16f578578837fca4148");
    }
}
