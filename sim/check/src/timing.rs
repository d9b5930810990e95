//! The time limits that follow from the timers and delays of a run.

/// Time between the end of the last fault and the first expectation: restart, an election, and the transfer of a
/// snapshot to members that lag.
pub const SETTLE_NS: u64 = 5_000_000_000;
/// Syncs in a row that a request may wait for: of earlier batches, a new segment and a purge, on leader and follower.
const SYNCS: u64 = 16;
/// Messages in a row that a request may wait for, handshakes and a change of leader included.
const MESSAGES: u64 = 24;
/// Minimum election timeout of a member with a slow disk, in syncs (docs/operate/members.md).
const SYNCS_PER_ELECTION: u64 = 6;

/// The timers of the members, and the delays that a run has even without faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// `--election-timeout`.
    pub election_ns: u64,
    /// A slow sync.
    pub sync_ns: u64,
    /// A slow message.
    pub latency_ns: u64,
    /// Time in which a link carries what may be queued ahead of a request.
    pub backlog_ns: u64,
    /// Time in which a client sends or receives the large values that may be ahead of a response.
    pub transfer_ns: u64,
    /// One record's share of the pause between two batches of a compaction.
    pub removal_ns: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            election_ns: 1_000_000_000,
            sync_ns: 0,
            latency_ns: 0,
            backlog_ns: 0,
            transfer_ns: 0,
            removal_ns: 0,
        }
    }
}

impl Timing {
    /// What disks and links add to a request.
    pub fn delay_ns(self) -> u64 {
        SYNCS * self.sync_ns + MESSAGES * self.latency_ns + self.backlog_ns
    }

    /// The same for a request of any size.
    pub fn large_delay_ns(self) -> u64 {
        self.delay_ns() + self.transfer_ns
    }

    /// The election timeout that members use.
    fn effective_election_ns(self) -> u64 {
        self.election_ns.max(SYNCS_PER_ELECTION * self.sync_ns)
    }

    /// A member's time limit for a request without a deadline (etcd:N5).
    pub fn request_ns(self) -> u64 {
        5_000_000_000 + 2 * self.election_ns
    }

    /// The shortest TTL of a lease: one and a half election timeouts, rounded up (etcd:L3).
    pub fn shortest_ttl_s(self) -> i64 {
        (3 * self.election_ns).div_ceil(2_000_000_000).cast_signed()
    }

    /// [`SETTLE_NS`] for this run.
    pub fn settle_ns(self) -> u64 {
        SETTLE_NS.max(5 * self.effective_election_ns()) + self.backlog_ns
    }

    /// Longest request while a member stops gracefully. No election timeout is part of it, only a few pauses between
    /// retries.
    pub fn handover_ns(self) -> u64 {
        80_000_000 + self.delay_ns()
    }

    /// Time in which a member exits after the signal, in a cluster without faults. A leader stays for one heartbeat
    /// interval, which is a fifth of the election timeout at most.
    pub fn exit_ns(self) -> u64 {
        self.handover_ns() + self.election_ns / 5 + self.delay_ns()
    }

    /// Time after a fault in which members connect again, and agree on a leader.
    pub fn reconnect_ns(self) -> u64 {
        1_000_000_000 + 2 * self.effective_election_ns() + self.delay_ns()
    }

    /// Time in which a killed leader has a successor: two heartbeat intervals, each a fifth of the election timeout at most.
    pub fn failover_ns(self) -> u64 {
        2 * self.election_ns / 5 + self.delay_ns()
    }

    /// Time in which a healthy majority serves a write: a second for clients to ask again, one election timeout for a
    /// leader to notice that it has no quorum, one for its followers, and three for split votes.
    pub fn availability_ns(self) -> u64 {
        1_000_000_000 + 5 * self.effective_election_ns() + self.delay_ns()
    }
}
