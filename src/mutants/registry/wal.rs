//! The mutants of the write-ahead log.

mutants! {
    /// The log reports a batch as durable before it is synced.
    AckBeforeSync => "ack-before-sync", "power-cut", [
        "raft:committed-durable-on-quorum", "raft:durable-before-reply",
        "raft:recovery-keeps-acknowledged", "kv:durable-write",
    ];
    /// Linearizable reads at a member with a full disk wait for its log. Etched had this bug.
    ReadsWaitForFullDisk => "reads-wait-for-full-disk", "repairs", ["cluster:availability"];
    /// A member that waits for its disk fails reads and ends keep-alive streams. Etched had this bug.
    LaggingMemberServesNothing => "lagging-member-serves-nothing", "conditions", ["lease:session-kept"];
    /// The writes of a member that has fallen behind take effect, but time out. Etched had this bug.
    LaggingMemberAnswersNoWrite => "lagging-member-answers-no-write", "conditions", ["cluster:pace"];
    /// A member replies to a vote request before its vote is durable.
    VoteNotDurable => "vote-not-durable", "power-cut", [
        "raft:monotonic-state", "raft:durable-before-reply", "raft:one-vote-per-term",
        "raft:election-safety", "raft:recovery-keeps-acknowledged",
    ];
    /// A restarted member has the incarnation of its last start, so its request ids repeat.
    /// Known to break `raft:monotonic-state`.
    IncarnationReused => "incarnation-reused", "everything", [];
}
