//! The mutants of the multi-version store.

mutants! {
    /// Compaction removes a tombstone at the compact revision (etcd #18089).
    TombstoneLostByCompaction => "tombstone-lost-by-compaction", "everything", [
        "watch:reliable", "watch:resumable", "watch:bookmarkable", "watch:atomic",
    ];
    /// A restart after a compaction moves the revision back (etcd #17780).
    RevisionBackAfterCompaction => "revision-back-after-compaction", "everything", [
        "raft:state-machine-safety", "raft:recovery-keeps-acknowledged", "kv:correct-revision",
    ];
    /// A delete without any match advances the revision.
    EmptyDeleteTakesRevision => "empty-delete-takes-revision", "calm", [
        "kv:correct-response", "kv:correct-revision",
    ];
    /// `more` is true when the number of matches equals the limit.
    MoreOffByOne => "more-off-by-one", "calm", ["kv:correct-response"];
    /// A restart loses the tombstones in the index, and thereby older versions of deleted keys (etcd
    /// #19179).
    TombstoneNotRestored => "tombstone-not-restored", "everything", [
        "kv:correct-response", "raft:state-machine-safety", "raft:snapshot-equivalence",
        "raft:recovery-keeps-acknowledged", "watch:prev-kv", "watch:reliable",
    ];
    /// A read at the compact revision itself is refused. Known to break `kv:correct-response`.
    CompactRevisionUnreadable => "compact-revision-unreadable", "everything", [];
    /// The count of a limited read ends with the last returned key. Known to break `kv:correct-response`.
    CountStopsAtLimit => "count-stops-at-limit", "everything", [];
    /// A count at an older revision includes keys that were created long after it.
    CountHasLaterKeys => "count-has-later-keys", "everything", [];
    /// A read with a sort order ends at the limit before it sorts. Known to break `kv:correct-response`.
    SortedReadStopsAtLimit => "sorted-read-stops-at-limit", "everything", [];
    /// The filter for the greatest modification revision excludes that revision.
    /// Known to break `kv:correct-response`.
    MaxRevisionExclusive => "max-revision-exclusive", "everything", [];
    /// A compaction does not examine the records at the previous compact revision again, so tombstones
    /// there are never removed (etcd #19179).
    TombstonesKeptForever => "tombstones-kept-forever", "everything", [
        "cluster:convergence", "cluster:liveness", "kv:equal-hashes", "raft:recovery-keeps-acknowledged",
        "raft:snapshot-equivalence",
    ];
    /// The first event after the compact revision has no previous record. Known to break `watch:prev-kv`.
    PrevKvLostAfterCompaction => "prev-kv-lost-after-compaction", "everything", [];
    /// The last record of a chunk is lost when compaction has left few records in the chunk.
    /// Known to break `kv:backup`.
    HistoryChunkLosesRecord => "history-chunk-loses-record", "everything", [];
    /// Records with equal sort values are in descending key order if the sort order is descending.
    /// Known to break `kv:correct-response`.
    EqualValuesReversed => "equal-values-reversed", "everything", [];
    /// The hash of a member includes compacted records that the member has not removed yet.
    HashHasCompactedRecords => "hash-has-compacted-records", "everything", ["kv:equal-hashes"];
    /// The version of a key goes on after a delete.
    VersionSurvivesDelete => "version-survives-delete", "calm", [
        "kv:correct-response", "watch:reliable", "watch:prev-kv",
    ];
    /// A put without a lease leaves the old lease in the record.
    OverwriteKeepsLease => "overwrite-keeps-lease", "leases", [
        "kv:correct-response", "watch:reliable", "lease:atomic", "kv:correct-revision",
    ];
    /// An order by create revision sorts by mod revision.
    CreateOrderByMod => "create-order-by-mod", "calm", ["kv:correct-response"];
    /// The lower bound of mod revisions is exclusive.
    MinModExclusive => "min-mod-exclusive", "calm", ["kv:correct-response"];
    /// The hash of a revision includes later revisions.
    HashIgnoresRevision => "hash-ignores-revision", "everything", ["kv:equal-hashes"];
    /// Compacted records still count for the quota.
    CompactedRecordsCount => "compacted-records-count", "calm", ["kv:store-size"];
    /// A record that has changed in memory is sent to clients.
    RecordsNotVerified => "records-not-verified", "read-of-a-flipped-bit", ["kv:correct-response", "watch:reliable", "cluster:damage-found"];
    /// The leader does not verify the records that it reads for another member. Etched had this bug.
    ForwardedReadNotVerified => "forwarded-read-not-verified", "forwarded-read-of-a-flipped-bit", ["kv:correct-response"];
}
