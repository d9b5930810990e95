//! The mutants of snapshot files and continuous backups.

mutants! {
    /// A snapshot has no tombstones, so a restore brings deleted keys back.
    SnapshotWithoutTombstones => "snapshot-without-tombstones", "snapshots", ["kv:snapshot"];
    /// A deposed leader begins a history, which hides the one that its successor continues. Etched had this bug.
    DeposedLeaderBeginsHistory => "deposed-leader-begins-history", "deposed-leader-hides-backup", ["kv:backup"];
    /// `etched util backup status` ignores a section whose last piece has no timestamp. Etched had this bug.
    StatusNeedsLastMark => "status-needs-last-mark", "restored-users", ["cluster:runbook"];
    /// `--force-new-cluster` gives the revisions of lost writes to new ones. Etched had this bug.
    ForcedClusterKeepsRevision => "forced-cluster-keeps-revision", "quorum-loss", ["kv:new-revisions"];
    /// A migration from format 1 completes before the new names of its files are durable.
    MigrationSwitchNotSynced => "migration-switch-not-synced", "format-1", ["kv:restore", "cluster:runbook"];
}
