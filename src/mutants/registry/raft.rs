//! The mutants of the consensus.

mutants! {
    /// A read index is returned without a quorum round (etcd #20418).
    ReadIndexWithoutRound => "read-index-without-round", "partitions", [
        "kv:no-stale-read", "raft:linearizable-read",
    ];
    /// Two members that have granted each other's pre-votes both campaign. If they are distant, they split the vote
    /// for many terms in a row.
    CrossingPreVotesBothWin => "crossing-pre-votes-both-win", "crossing-pre-votes", ["cluster:script-expectation"];
    /// A new election begins while slow disks still save the votes of the last one.
    ElectionsOvertakeSlowDisks => "elections-overtake-slow-disks", "election-on-slow-disks", [
        "cluster:liveness", "cluster:availability", "cluster:response-time",
    ];
    /// A leader without a quorum keeps sending heartbeats, so the members that it reaches report a leader.
    HeartbeatsWithoutQuorum => "heartbeats-without-quorum", "leader-without-replies", ["cluster:no-leader"];
    /// The log is purged before the checkpoint is durable.
    PurgeBeforeCheckpoint => "purge-before-checkpoint", "power-cut", [
        "raft:purged-is-checkpointed", "raft:recovery-keeps-acknowledged", "raft:crash-recovery",
    ];
    /// Neither pings nor the other member's restart end the requests on a connection that it has lost.
    HalfOpenLink => "half-open-link", "half-open-snapshot-connection", ["cluster:liveness", "watch:progress"];
    /// A proposal whose entry was replaced by that of another leader counts as refused and is proposed
    /// again.
    DiscardedEntryRetried => "discarded-entry-retried", "deposed-write-committed", ["kv:at-most-once"];
    /// A follower whose request for a read index gets no reply reads its own state at once.
    /// Known to break `raft:linearizable-read`.
    FailedReadIndexCountsAsEmptyLog => "failed-read-index-counts-as-empty-log", "everything", [];
    /// A read of the log that takes several steps leaves out an entry between them.
    LogReadSkipsEntry => "log-read-skips-entry", "everything", [
        "cluster:no-panic", "cluster:liveness", "raft:log-matching", "raft:state-machine-safety",
    ];
    /// A snapshot is installed in a checkpoint whose save a stop has cancelled, and the member exits with an error.
    CommitAfterCancelledSave => "commit-after-cancelled-save", "stop-while-a-snapshot-waits", ["cluster:repair-cause"];
    /// A connection of a member that has restarted stays open.
    PeerConnectionStays => "peer-connection-stays", "connections-of-a-lost-machine", ["cluster:no-leak"];
    /// A proposal that was lost with its leader is not sent to the next one.
    LostProposalWaits => "lost-proposal-waits", "write-lost-with-the-leader", ["cluster:definite-answer"];
    /// A proposal that was lost with a connection is not sent again.
    ResetProposalWaits => "reset-proposal-waits", "write-lost-with-the-connection", ["cluster:definite-answer"];
    /// A proposal is sent again although a snapshot may hold it.
    SkippedProposalSentAgain => "skipped-proposal-sent-again", "write-inside-a-snapshot", ["kv:at-most-once"];
    /// A leader appends a forwarded proposal whose ticket is void.
    VoidTicketAdmitted => "void-ticket-admitted", "replicas", ["raft:peer-protocol"];
    /// A link waits for the handshake of a process that has been replaced. Etched had this bug.
    HandshakeOutlivesPeer => "handshake-outlives-peer", "power-cut-in-a-handshake", ["cluster:failover"];
    /// A long request waits on the connection to a process that has been replaced. Etched had this bug.
    ConnectionOutlivesPeer => "connection-outlives-peer", "power-cut-between-parts", ["cluster:liveness"];
    /// A write goes on waiting after its connection has ended. Etched had this bug.
    WriteOutlivesConnection => "write-outlives-connection", "exit-between-parts", ["cluster:liveness"];
    /// A leader that cannot commit keeps sending heartbeats, so no other is elected. Etched had this bug.
    UnableLeaderStays => "unable-leader-stays", "leader-with-late-replies", ["cluster:availability", "cluster:hung-disk"];
    /// A leader keeps its role although another voter would be much faster.
    SlowLeaderStays => "slow-leader-stays", "conditions", ["cluster:placement"];
    /// A leader that was removed and has stepped down still takes itself for the leader. Etched had this bug.
    RemovedLeaderStillLeads => "removed-leader-still-leads", "reconfiguration", ["raft:election-safety"];
    /// Large writes enter the log as fast as clients send them.
    WritesUnbounded => "writes-unbounded", "conditions", ["cluster:pace"];
    /// A member that restarts right after a rebuild from a peer campaigns without a pre-vote. Etched had this bug.
    RebuiltMemberCampaigns => "rebuilt-member-campaigns", "storage", ["raft:pre-vote"];
    /// A peer that has failed to send a value is asked again only when a silent one has timed out. Etched had this bug.
    SilentPeerDelaysRepair => "silent-peer-delays-repair", "repair-beside-a-silent-peer", ["cluster:script-expectation"];
    /// A link waits for a SYN that was lost, although the peer has restarted and connected. Etched had this bug.
    DialOutlivesPeer => "dial-outlives-peer", "dial-during-a-reboot", ["cluster:script-expectation"];
}
