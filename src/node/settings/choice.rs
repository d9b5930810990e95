//! Derives the cluster's settings from the flags of its voters.

use std::cmp::Reverse;

use crate::store::codec::settings::Report;
use crate::types::{AutoCompaction, BackupPolicy, ClusterSettings};

/// The answers of the voters.
#[derive(Clone, Copy)]
pub(super) struct Poll<'a> {
    /// Not empty, because the leader answers itself.
    pub reports: &'a [Report],
    /// The number of voters, including those that have not answered.
    pub voters: usize,
}

/// Whether a member has the destination and the key of `policy`. One that was told to encrypt never writes cleartext.
pub(super) fn can_continue(member: &Report, policy: &BackupPolicy) -> bool {
    member.settings.backup.as_ref().is_some_and(|own| {
        let has_key = own.key == policy.key || policy.key.is_some_and(|key| member.other_keys.contains(&key));
        own.url == policy.url && has_key
    })
}

/// The mode that keeps more history. A time and a number of revisions cannot be compared.
fn keeping_more(one: AutoCompaction, other: AutoCompaction) -> AutoCompaction {
    match (one, other) {
        (AutoCompaction::Periodic(one), AutoCompaction::Periodic(other)) => {
            AutoCompaction::Periodic(one.max(other))
        }
        (AutoCompaction::Revision(one), AutoCompaction::Revision(other)) => {
            AutoCompaction::Revision(one.max(other))
        }
        _ => AutoCompaction::Off,
    }
}

impl<'a> Poll<'a> {
    /// The settings that follow `current`. `is_saved` says whether its backup has been written to.
    pub fn choose(self, current: Option<&ClusterSettings>, is_saved: bool) -> ClusterSettings {
        ClusterSettings {
            auto_compaction: self.value(current, |it| it.auto_compaction, keeping_more),
            auto_leader_transfer: self.value(current, |it| it.auto_leader_transfer, bool::max),
            downgrade_check_ms: self.value(current, |it| it.downgrade_check_ms, u64::max),
            max_learners: self.value(current, |it| it.max_learners, u64::min),
            replace_lost_member: self.value(current, |it| it.replace_lost_member, bool::min),
            strict_reconfig_check: self.value(current, |it| it.strict_reconfig_check, bool::max),
            backup: self.backup(current.and_then(|it| it.backup.as_ref()), is_saved),
        }
    }

    /// A majority sets a value. The default looks like a forgotten flag, so it wins only once no voter has the current
    /// value. Without a majority, the `safer` value wins.
    fn value<T: Copy + PartialEq>(
        self,
        current: Option<&ClusterSettings>,
        field: fn(&ClusterSettings) -> T,
        safer: fn(T, T) -> T,
    ) -> T {
        let values = || self.reports.iter().map(|report| field(&report.settings));
        let count = |value: T| values().filter(|other| *other == value).count();
        let majority = values().find(|value| 2 * count(*value) > self.voters);
        let held = current.map(field).filter(|value| count(*value) > 0 || self.reports.len() < self.voters);
        let deliberate = majority.filter(|value| *value != field(&ClusterSettings::default()));
        deliberate.or(held).or(majority).or(values().reduce(safer)).expect("the leader has answered")
    }

    /// One voter begins a backup or its encryption. Every other change takes all of them.
    fn backup(self, current: Option<&BackupPolicy>, is_saved: bool) -> Option<BackupPolicy> {
        let Some(current) = current else { return self.strongest(|_| true) };
        if self.all(|report| report.ends_backup) {
            return None;
        }
        let keeps_encryption = |policy: &BackupPolicy| policy.key.is_some() || current.key.is_none();
        let next = if is_saved {
            let encrypted = || self.strongest(|policy| policy.url == current.url && policy.key.is_some());
            let added_key = || Some(BackupPolicy { key: encrypted()?.key, ..current.clone() });
            // The objects that are there already must stay readable.
            let is_readable = |policy: &BackupPolicy| {
                policy.url != current.url || current.key.is_none() || self.all(|it| can_continue(it, current))
            };
            let unanimous = self.unanimous().filter(keeps_encryption).filter(is_readable);
            unanimous.or_else(|| added_key().filter(|_| current.key.is_none()))
        } else {
            self.strongest(keeps_encryption)
        };
        let mut next = next.unwrap_or_else(|| current.clone());
        if !self.all(|report| report.has_retention) {
            next.retention_ms = next.retention_ms.max(current.retention_ms);
        }
        Some(next)
    }

    fn all(self, holds: impl Fn(&Report) -> bool) -> bool {
        self.reports.len() == self.voters && self.reports.iter().all(holds)
    }

    fn policies(self) -> impl Iterator<Item = &'a BackupPolicy> {
        self.reports.iter().filter_map(|report| report.settings.backup.as_ref())
    }

    fn unanimous(self) -> Option<BackupPolicy> {
        let first = self.policies().next()?;
        self.all(|report| report.settings.backup.as_ref() == Some(first)).then(|| first.clone())
    }

    /// An encrypted backup if there is one, which most voters can continue, with the best of their other settings.
    fn strongest(self, is_allowed: impl Fn(&BackupPolicy) -> bool) -> Option<BackupPolicy> {
        let able = |policy: &BackupPolicy| self.reports.iter().filter(|it| can_continue(it, policy)).count();
        let allowed = self.policies().filter(|policy| is_allowed(policy));
        let best = allowed.max_by_key(|it| (it.key.is_some(), able(it), Reverse((&it.url, it.key))))?;
        Some(self.policies().filter(|other| other.url == best.url).fold(best.clone(), |best, other| {
            BackupPolicy {
                interval_ms: best.interval_ms.min(other.interval_ms),
                retention_ms: best.retention_ms.max(other.retention_ms),
                ..best
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::KeyId;

    /// The retention that three voters choose. 0 is the default, and the voters beyond `flags` do not answer.
    fn hours(current: Option<u64>, flags: &[u64]) -> u64 {
        let settings = |hours: u64| ClusterSettings {
            auto_compaction: if hours == 0 { AutoCompaction::Off } else { AutoCompaction::Periodic(hours) },
            ..ClusterSettings::default()
        };
        let report = |hours: &u64| Report { settings: settings(*hours), ..Report::default() };
        let poll = Poll { reports: &Vec::from_iter(flags.iter().map(report)), voters: 3 };
        match poll.choose(current.map(settings).as_ref(), false).auto_compaction {
            AutoCompaction::Periodic(hours) => hours,
            _ => 0,
        }
    }

    #[test]
    fn one_flag_neither_stops_compaction_nor_shortens_its_retention() {
        for current in [None, Some(0), Some(8)] {
            assert_eq!([hours(current, &[0, 8, 8]), hours(current, &[1, 8, 8])], [8, 8], "{current:?}");
            assert_eq!(hours(current, &[1, 0, 0]), 0, "{current:?}");
        }
        assert_eq!([hours(Some(8), &[1, 8]), hours(Some(8), &[0, 0]), hours(Some(8), &[0, 0, 8])], [8; 3]);
        assert_eq!([hours(None, &[1, 8]), hours(Some(1), &[2, 8, 3])], [8, 8], "no majority");
        assert_eq!([hours(Some(8), &[1, 1]), hours(Some(8), &[0, 0, 0])], [1, 0], "changes");
    }

    /// Flags as in "a 2,1 7": the URL, the keys, and the retention, whose default is 5.
    fn report(flags: &str) -> Report {
        let words: Vec<&str> = flags.split(' ').collect();
        let keys = words.get(1).unwrap_or(&"").split(',');
        let keys: Vec<KeyId> = keys.filter_map(|key| key.parse().ok().map(KeyId)).collect();
        let retention = words.get(2).map(|word| word.parse().expect("a number"));
        let backup = (!["", "none"].contains(&words[0])).then(|| BackupPolicy {
            url: words[0].to_owned(),
            key: keys.first().copied(),
            interval_ms: 1,
            retention_ms: retention.unwrap_or(5),
        });
        Report {
            settings: ClusterSettings { backup, ..ClusterSettings::default() },
            other_keys: keys.into_iter().skip(1).collect(),
            has_retention: retention.is_some(),
            ends_backup: flags == "none",
            ..Report::default()
        }
    }

    #[track_caller]
    fn assert_backup((current, is_saved): (&str, bool), flags: &[&str], expected: &str) {
        let poll = Poll { reports: &Vec::from_iter(flags.iter().copied().map(report)), voters: 3 };
        let chosen = poll.choose(Some(&report(current).settings), is_saved);
        assert_eq!(chosen.backup, report(expected).settings.backup, "{flags:?}");
    }

    #[test]
    fn a_backup_begins_with_the_strongest_flags() {
        assert_backup(("", false), &["", "a", ""], "a");
        assert_backup(("", false), &["a - 9", "a 1 2", "a"], "a 1 9");
        assert_backup(("", false), &["b 1", "a 2", "a 2"], "a 2");
        assert_backup(("b 1", false), &["b 1", "a 2", "a 2"], "a 2");
        assert_backup(("b 1", false), &["a", "a", "a"], "b 1");
        assert_backup(("a", true), &["a", "a 1"], "a 1");
    }

    #[test]
    fn no_forgotten_or_odd_flag_weakens_a_backup() {
        for odd in ["", "none", "a", "a 2 7", "a 2,1 7", "b 1 7", "a 1 1", "a 1"] {
            assert_backup(("a 1 7", true), &[odd, odd, "a 1 7"], "a 1 7");
            assert_backup(("a 1 7", true), &[odd, odd], "a 1 7");
        }
        for odd in ["", "a - 7", "b - 7", "a 2 7", "a 1"] {
            assert_backup(("a 1 7", true), &[odd; 3], "a 1 7");
        }
    }

    #[test]
    fn all_voters_change_or_end_a_backup() {
        for flags in ["none", "a 2,1 7", "b 2 7", "a 1 1", "a 1 9"] {
            assert_backup(("a 1 7", true), &[flags; 3], flags);
        }
    }
}
