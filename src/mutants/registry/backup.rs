//! The mutants of snapshot files and continuous backups.

mutants! {
    /// A snapshot has no tombstones, so a restore brings deleted keys back.
    SnapshotWithoutTombstones => "snapshot-without-tombstones", "snapshots", ["kv:snapshot"];
    /// The keys in a snapshot have lost their leases, so they stay for good after a restore.
    SnapshotDetachesLeases => "snapshot-detaches-leases", "snapshots", ["kv:snapshot"];
    /// A new leader continues the backup with the next entry that it applies, instead of where the backup ends. What the
    /// old leader had not uploaded is missing.
    BackupSkipsEntries => "backup-skips-entries", "snapshots", ["kv:backup"];
    /// The log that belongs to a base begins after the upload of the base, so writes during the upload are missing.
    BackupLogAfterBase => "backup-log-after-base", "snapshots", ["kv:backup"];
    /// A deposed leader begins a history, which hides the one that its successor continues. Etched had this bug.
    DeposedLeaderBeginsHistory => "deposed-leader-begins-history", "deposed-leader-hides-backup", ["kv:backup"];
    /// Only the newest base is kept, whatever the retention is.
    RetentionIgnored => "retention-ignored", "restores", ["kv:backup"];
    /// Nothing is ever removed from the backup.
    OldBasesStay => "old-bases-stay", "restores", ["kv:backup"];
    /// The log is uploaded in every fourth interval only.
    BackupLags => "backup-lags", "restores", ["kv:backup"];
    /// Objects that are missing from the backup are not saved again.
    BackupNotRepaired => "backup-not-repaired", "repairs", ["kv:backup"];
    /// All objects of an encrypted backup have the same salt, and so the same key and nonce.
    BackupSaltRepeats => "backup-salt-repeats", "restores", ["kv:backup"];
    /// The list of a bucket ends after its first names.
    BucketListsOnePage => "bucket-lists-one-page", "restores", ["kv:backup", "kv:restore", "cluster:runbook"];
    /// Uploads to a bucket have no checksum.
    BucketChecksumOmitted => "bucket-checksum-omitted", "restores", ["kv:backup"];
    /// `etched util backup status` ignores a section whose last piece has no timestamp. Etched had this bug.
    StatusNeedsLastMark => "status-needs-last-mark", "restored-users", ["cluster:runbook"];
    /// The restore of a time includes the writes up to the next timestamp.
    RestoreOvershootsTime => "restore-overshoots-time", "restores", ["kv:restore", "kv:backup"];
    /// A restore gives each lease its whole TTL again.
    RestoreRenewsLeases => "restore-renews-leases", "restores", ["kv:restore", "kv:backup"];
    /// A snapshot file says that authentication is disabled.
    SnapshotDisablesAuth => "snapshot-disables-auth", "restored-users", ["kv:snapshot"];
    /// The hash of a snapshot file is not compared with its data.
    SnapshotHashIgnored => "snapshot-hash-ignored", "restores", ["cluster:mistake-refused"];
    /// The id of a restored cluster does not depend on its data, so members from different snapshots form one.
    RestoredIdIgnoresData => "restored-id-ignores-data", "restores", ["cluster:mistake-refused", "cluster:no-panic"];
    /// `etched util recover` goes on with the member that lags most.
    RecoverTakesOldestLog => "recover-takes-oldest-log", "quorum-loss", ["cluster:runbook"];
    /// `--force-new-cluster` gives the revisions of lost writes to new ones. Etched had this bug.
    ForcedClusterKeepsRevision => "forced-cluster-keeps-revision", "quorum-loss", ["kv:new-revisions"];
    /// A migration from format 1 completes before the new names of its files are durable.
    MigrationSwitchNotSynced => "migration-switch-not-synced", "format-1", ["kv:restore", "cluster:runbook"];
}
