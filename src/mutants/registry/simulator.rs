//! Former bugs of the simulator itself, each of which raised a false alarm. Their hooks are in `sim/`.

mutants! {
    /// The simulator asks a member whether it leads by true time instead of the member's own clock.
    InspectedByTrueTime => "inspected-by-true-time", "leader-with-a-slow-clock", ["cluster:liveness"];
    /// The checks do not learn that the end of the faults has mended a cut link.
    HealNotReported => "heal-not-reported", "pre-vote-after-heal", ["raft:pre-vote"];
    /// The check of pre-votes counts a leader that refuses to start as running.
    ExitedLeaderCounts => "exited-leader-counts", "leader-refuses-to-start", ["raft:pre-vote"];
    /// The check of pre-votes demands one from the successor of a stopping leader.
    HandoverNeedsPreVote => "handover-needs-pre-vote", "handover-without-pre-vote", ["raft:pre-vote"];
    /// The check of pre-votes assumes contact with a leader whose port is closed when its connections are reset.
    ResetKeepsContact => "reset-keeps-contact", "reset-at-a-closed-port", ["raft:pre-vote"];
    /// The check of watch streams allows no timeout, even if a corrupt value cannot be fetched from a peer.
    StreamNeverTimesOut => "stream-never-times-out", "watch-of-a-corrupt-value", ["watch:no-silence"];
}
