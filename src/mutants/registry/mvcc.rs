//! The mutants of the multi-version store.

mutants! {
    /// Compaction removes a tombstone at the compact revision (etcd #18089).
    TombstoneLostByCompaction => "tombstone-lost-by-compaction", "everything", [
        "watch:reliable", "watch:resumable", "watch:bookmarkable", "watch:atomic",
    ];
    /// A delete without any match advances the revision.
    EmptyDeleteTakesRevision => "empty-delete-takes-revision", "calm", [
        "kv:correct-response", "kv:correct-revision",
    ];
    /// `more` is true when the number of matches equals the limit.
    MoreOffByOne => "more-off-by-one", "calm", ["kv:correct-response"];
    /// The count of a limited read ends with the last returned key. Known to break `kv:correct-response`.
    CountStopsAtLimit => "count-stops-at-limit", "everything", [];
    /// A compaction does not examine the records at the previous compact revision again, so tombstones
    /// there are never removed (etcd #19179).
    TombstonesKeptForever => "tombstones-kept-forever", "everything", [
        "cluster:convergence", "cluster:liveness", "kv:equal-hashes", "raft:recovery-keeps-acknowledged",
        "raft:snapshot-equivalence",
    ];
    /// The version of a key goes on after a delete.
    VersionSurvivesDelete => "version-survives-delete", "calm", [
        "kv:correct-response", "watch:reliable", "watch:prev-kv",
    ];
    /// The hash of a revision includes later revisions.
    HashIgnoresRevision => "hash-ignores-revision", "everything", ["kv:equal-hashes"];
    /// Compacted records still count for the quota.
    CompactedRecordsCount => "compacted-records-count", "calm", ["kv:store-size"];
    /// A record that has changed in memory is sent to clients.
    RecordsNotVerified => "records-not-verified", "read-of-a-flipped-bit", ["kv:correct-response", "watch:reliable", "cluster:damage-found"];
    /// The leader does not verify the records that it reads for another member. Etched had this bug.
    ForwardedReadNotVerified => "forwarded-read-not-verified", "forwarded-read-of-a-flipped-bit", ["kv:correct-response"];
}
