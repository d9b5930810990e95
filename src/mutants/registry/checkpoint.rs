//! The mutants of the checkpoint.

mutants! {
    /// Any clone of a compacted record keeps its table on the disk. Etched had this bug.
    RecordKeepsTable => "record-keeps-table", "tables-of-compacted-records", ["cluster:bounded-log"];
    /// The checkpoint saves the applied index before the data (etcd #13766).
    AppliedIndexApart => "applied-index-apart", "power-cut", [
        "raft:state-machine-safety", "raft:recovery-keeps-acknowledged",
    ];
    /// A start loads a renamed checkpoint without a sync of the folder.
    RenameTrusted => "rename-trusted", "disk-faults", ["raft:crash-recovery"];
    /// A checkpoint leaves out all but the first change of the first revision after the previous one.
    /// Known to break `watch:atomic`.
    LargeTxnSavedInPart => "large-txn-saved-in-part", "everything", [];
    /// A checkpoint with a damaged header is taken for a failing disk.
    DamagedHeaderIsIoError => "damaged-header-is-io-error", "rotten-checkpoint-header", [
        "cluster:liveness", "watch:progress",
    ];
    /// A member keeps all values of a snapshot in memory until it is complete, and does not count them. Etched had this
    /// bug.
    SnapshotHeldInMemory => "snapshot-held-in-memory", "memory", ["cluster:memory-limit"];
}
