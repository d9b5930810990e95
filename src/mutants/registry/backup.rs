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
    /// Only the newest base is kept, whatever the retention is.
    RetentionIgnored => "retention-ignored", "snapshots", ["kv:backup"];
}
