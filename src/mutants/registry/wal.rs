//! The mutants of the write-ahead log.

mutants! {
    /// The log reports a batch as durable before it is synced.
    AckBeforeSync => "ack-before-sync", "power-cut", [
        "raft:committed-durable-on-quorum", "raft:durable-before-reply",
        "raft:recovery-keeps-acknowledged", "kv:durable-write",
    ];
    /// The log reports what waits for space on a full disk as durable.
    FullDiskAcknowledges => "full-disk-acknowledges", "full-disks", [
        "raft:committed-durable-on-quorum", "raft:durable-before-reply",
        "raft:recovery-keeps-acknowledged", "kv:durable-write",
    ];
    /// A member whose disk was full writes nothing any more, although there is space again.
    /// Known to break `cluster:liveness`.
    FullDiskForever => "full-disk-forever", "full-disks", [];
    /// Linearizable reads at a member with a full disk wait for its log. Etched had this bug.
    ReadsWaitForFullDisk => "reads-wait-for-full-disk", "repairs", ["cluster:availability"];
    /// A member that waits for its disk fails reads and ends keep-alive streams. Etched had this bug.
    LaggingMemberServesNothing => "lagging-member-serves-nothing", "conditions", ["lease:session-kept"];
    /// A member with a full disk serves its own older data after the leader has served a read for it.
    ShownRevisionForgotten => "shown-revision-forgotten", "repairs", ["kv:monotonic-session"];
    /// A range with a negative revision fails as compacted on a member with a full disk.
    NegativeRevisionForwarded => "negative-revision-forwarded", "repairs", ["kv:correct-response"];
    /// A member replies to a vote request before its vote is durable.
    VoteNotDurable => "vote-not-durable", "power-cut", [
        "raft:monotonic-state", "raft:durable-before-reply", "raft:one-vote-per-term",
        "raft:election-safety", "raft:recovery-keeps-acknowledged",
    ];
    /// A purge also releases the segment that ends with the first entry to keep.
    /// Known to break `raft:crash-recovery`.
    PurgeReleasesOneTooMany => "purge-releases-one-too-many", "power-cut", [];
    /// A new segment does not begin with the vote, which is lost with the older segments.
    /// Known to break `raft:recovery-keeps-acknowledged`.
    SegmentForgetsVote => "segment-forgets-vote", "power-cut", [];
    /// A start leaves the stamps of a torn batch on the disk, so a later torn batch looks damaged.
    TornSectorsStay => "torn-sectors-stay", "torn-writes", ["raft:crash-recovery"];
    /// A restarted member has the incarnation of its last start, so its request ids repeat.
    /// Known to break `raft:monotonic-state`.
    IncarnationReused => "incarnation-reused", "everything", [];
    /// Segments of the log stay although all their entries are purged.
    PurgedSegmentsStay => "purged-segments-stay", "everything", ["cluster:bounded-log"];
    /// The file `newest-segment` is not updated when the log begins another segment.
    NewestSegmentNotMarked => "newest-segment-not-marked", "power-cut", ["raft:recovery-keeps-acknowledged"];
    /// A start names a segment in `newest-segment` before it has synced the segment.
    SegmentMarkedBeforeSync => "segment-marked-before-sync", "kill-then-power-cut", ["raft:crash-recovery"];
}
