//! Observations: typed events that a node reports for the simulator's checks and for logs of slow requests.
//!
//! The simulator adds node, incarnation and true time to each observation.

use crate::types::{Error, LeaseId, LogPosition, Member, RequestId, Vote};

/// Raft role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Receives entries, but does not vote.
    Learner,
    /// Follows a leader, or has none.
    Follower,
    /// Runs for leader, in a pre-vote or a vote.
    Candidate,
    /// Leads the cluster in its term.
    Leader,
}

/// Position and hash of a log entry, by which checks compare entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LogFingerprint {
    /// Term, leader and index.
    pub position: LogPosition,
    /// Hash of kind and payload bytes.
    pub hash: u64,
}

/// An event on this node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Observation {
    /// Recovery ended, and the node starts to serve.
    Recovered {
        /// This member's id.
        member: u64,
        /// Number of starts of this data directory.
        incarnation: u64,
        /// Last applied position of the checkpoint.
        applied: Option<LogPosition>,
        /// Digest of the recovered state at `applied`.
        digest: u128,
        /// Last position in the recovered log.
        last_log: Option<LogPosition>,
        /// The recovered vote.
        vote: Option<Vote>,
    },
    /// Entries were appended to the log, but are not durable yet.
    Appended(Vec<LogFingerprint>),
    /// The log is durable up to this position, and so are all its earlier operations.
    Synced(Option<LogPosition>),
    /// Entries after this position were removed (`None`: all).
    Truncated(Option<LogPosition>),
    /// Entries up to this position were purged.
    Purged(LogPosition),
    /// The vote is durable.
    VoteSaved(Vote),
    /// The member's role, term or known leader changed.
    RoleChanged {
        /// Current term.
        term: u64,
        /// Own role.
        role: Role,
        /// Known leader's member id.
        leader: Option<u64>,
    },
    /// A vote was granted. The reply is not sent yet.
    VoteGranted {
        /// The candidate's term.
        term: u64,
        /// The candidate's member id.
        candidate: u64,
    },
    /// Entries up to this position are durable. The reply to the leader is not sent yet.
    AppendAcknowledged(LogPosition),
    /// The data directory belongs to a new member from the next start on.
    Replaced,
    /// The member's data differs from that of the others. It serves no clients any more and has left the consensus.
    Diverged {
        /// The log index at which the digests differ.
        index: u64,
    },
    /// The current membership.
    Membership(Vec<Member>),
    /// The member accepts clients from now on.
    Serving,
    /// The commit position known to this member.
    Committed(LogPosition),
    /// One entry was applied.
    Applied {
        /// The entry's position in the log.
        position: LogPosition,
        /// Hash of kind and payload bytes, as in [`LogFingerprint`].
        hash: u64,
        /// The id of the request, if the entry holds one.
        request_id: Option<RequestId>,
        /// The store's revision after the entry.
        revision: i64,
        /// Digest of the state after the last entry of a batch; `None` for the others.
        digest: Option<u128>,
    },
    /// A new view was published to readers and watchers.
    Published {
        /// The store's revision.
        revision: i64,
    },
    /// A write of this member's client is complete. The response is not sent yet.
    Answered {
        /// The request.
        request_id: RequestId,
    },
    /// A linearizable read got its read index from a quorum round.
    ReadIndex {
        /// Number of the read, as in [`Observation::ReadBegan`].
        read: u64,
        /// The log index that must be applied before the read; `None` for an empty log.
        index: Option<u64>,
    },
    /// A request of a client got its id. It is not proposed yet.
    Proposed {
        /// The id.
        request_id: RequestId,
        /// Value of the request metadata `etched-trace`, if the client sent one.
        trace: Option<u64>,
    },
    /// A snapshot replaced the state.
    SnapshotInstalled {
        /// The last applied position.
        position: LogPosition,
        /// Digest of the installed state.
        digest: u128,
    },
    /// A checkpoint is durable.
    Checkpointed {
        /// The last applied position.
        position: LogPosition,
        /// Digest of its state.
        digest: u128,
    },
    /// A compaction was applied. Records may still be removed later. Comes before the
    /// [`Observation::Applied`] of the entry.
    Compacted {
        /// The entry's index in the log.
        index: u64,
        /// The new compact revision.
        revision: i64,
    },
    /// The writes that alarms refuse have changed. Comes before the [`Observation::Applied`] of the entry.
    AlarmsChanged {
        /// The entry's index in the log.
        index: u64,
        /// Whether writes that need space are refused.
        no_space: bool,
        /// Whether all writes are refused.
        corrupt: bool,
    },
    /// A lease was granted. Comes before the [`Observation::Applied`] of the entry.
    LeaseGranted {
        /// The entry's index in the log.
        index: u64,
        /// The lease's id, which the client or the member chose.
        id: LeaseId,
    },
    /// An entry was refused with an error that a caller without permission gets. Comes before the
    /// [`Observation::Applied`] of the entry.
    CallerRefused {
        /// The entry's index in the log.
        index: u64,
        /// UserEmpty, UserNotFound, PermissionDenied or AuthOldRevision.
        error: Error,
    },
    /// A tick of the lease clock was applied. Comes before the [`Observation::Applied`] of the entry.
    LeaseTicked {
        /// The entry's index in the log.
        index: u64,
        /// The term of the leader that proposed the tick.
        term: u64,
        /// The lease clock after the tick, in milliseconds.
        clock_ms: u64,
        /// The renewed leases. In a delegating tick, the rest of [`crate::types::LeaseTick::renewed`] follows.
        renewed: Vec<LeaseId>,
        /// The expired leases, in order.
        expired: Vec<LeaseId>,
    },
    /// A linearizable read begins. It must see everything that is committed now.
    ReadBegan {
        /// Number of the read since the member's start.
        read: u64,
    },
    /// A read that waited for this log index continues. It takes its view after this observation.
    WaitEnded {
        /// The log index that must be applied.
        index: u64,
    },
    /// A committed entry is visible to reads before it is applied.
    #[cfg(mutants)]
    Previewed {
        /// Its position.
        position: LogPosition,
        /// Its request.
        request_id: RequestId,
        /// The revision after it.
        revision: i64,
    },
    /// The leader begins to hand over.
    #[cfg(mutants)]
    TransferBegan {
        /// The id of the member that is to lead.
        successor: u64,
    },
    /// An entry has raised the revision after a recovery. Comes before its [`Observation::Applied`].
    #[cfg(mutants)]
    RevisionRaised {
        /// The entry's index in the log.
        index: u64,
        /// The new revision.
        revision: i64,
        /// The new auth revision.
        auth_revision: u64,
    },
    /// The quorum round before a tick that may end a lease is over, with or without a quorum.
    #[cfg(mutants)]
    ExpiryRoundEnded {
        /// How long it has taken by the leader's clock, in milliseconds.
        took_ms: u64,
    },
    /// The leader answers a keep-alive.
    #[cfg(mutants)]
    KeepAliveAnswered {
        /// The lease.
        id: LeaseId,
        /// 0 for an unknown lease.
        ttl: i64,
    },
}
