//! The mutants of the checkpoint.

mutants! {
    /// The checkpoint saves the applied index before the data (etcd #13766).
    AppliedIndexApart => "applied-index-apart", "power-cut", [
        "raft:state-machine-safety", "raft:recovery-keeps-acknowledged",
    ];
    /// A start loads a renamed checkpoint without a sync of the folder.
    RenameTrusted => "rename-trusted", "disk-faults", ["raft:crash-recovery"];
    /// A start loads a checkpoint whose last sync failed, without copying it first.
    FailedSyncTrusted => "failed-sync-trusted", "disk-faults", ["raft:crash-recovery"];
    /// A checkpoint leaves out all but the first change of the first revision after the previous one.
    /// Known to break `watch:atomic`.
    LargeTxnSavedInPart => "large-txn-saved-in-part", "everything", [];
    /// A checkpoint with a damaged header is taken for a failing disk.
    DamagedHeaderIsIoError => "damaged-header-is-io-error", "rotten-checkpoint-header", [
        "cluster:liveness", "watch:progress",
    ];
    /// A start does not verify the pages of redb's own bookkeeping, and its panics on them are not caught.
    FreePagesTrusted => "free-pages-trusted", "damaged-free-pages", ["cluster:no-panic"];
    /// A checkpoint keeps leases that have ended. Known to break `raft:crash-recovery`.
    EndedLeaseSaved => "ended-lease-saved", "everything", [];
    /// The new name of a complete checkpoint is not synced before the log is purged.
    /// Known to break `raft:recovery-keeps-acknowledged`.
    ReplacedCheckpointNotDurable => "replaced-checkpoint-not-durable", "power-cut", [];
    /// A save that finds an unreadable sector ends the member, which cannot start again. Etched had this bug.
    UnreadableCheckpointEndsSave => "unreadable-checkpoint-ends-save", "replicas", ["cluster:damage-found"];
    /// The save after one that found the disk full leaves out the leases that changed before that one.
    UnsavedLeasesForgotten => "unsaved-leases-forgotten", "replicas", [
        "raft:crash-recovery", "raft:state-machine-safety",
    ];
}
