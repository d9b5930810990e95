//! The mutants of the API layer.

mutants! {
    /// The error for a compacted revision has the code InvalidArgument instead of OutOfRange.
    CompactedIsInvalidArgument => "compacted-is-invalid-argument", "everything", [
        "cluster:error-code", "kv:correct-response",
    ];
    /// The last fragment of a watch response announces another one. Known to break `watch:fragments`.
    LastFragmentMarked => "last-fragment-marked", "everything", [];
    /// The response to a lock request has the revision of the transaction instead of the fencing token.
    /// Known to break `lock:fencing`.
    LockTokenFromHeader => "lock-token-from-header", "leases", [];
    /// The gateway writes 64-bit numbers without quotes.
    GatewayNumbersUnquoted => "gateway-numbers-unquoted", "gateway", ["cluster:gateway"];
    /// `/readyz` passes without a linearizable read.
    ReadyWithoutQuorum => "ready-without-quorum", "monitoring", ["cluster:health"];
    /// The metrics count a keep-alive of an unknown lease as a renewal.
    FailedRenewalsCounted => "failed-renewals-counted", "monitoring", ["cluster:metrics"];
    /// A member without a leader also refuses clients that do not require one.
    LeaderAlwaysRequired => "leader-always-required", "monitoring", ["cluster:refusal-cause"];
    /// A gRPC message of exactly the largest size is refused.
    LargestMessageRefused => "largest-message-refused", "protocol", ["cluster:limits"];
    /// A `grpc-timeout` may have nine digits.
    LongTimeoutAccepted => "long-timeout-accepted", "protocol", ["cluster:protocol"];
    /// A watch gets the next free ID although its client has chosen one.
    ChosenWatchIdIgnored => "chosen-watch-id-ignored", "watchers", ["watch:created"];
    /// The span of a call has the status Error although the client is at fault.
    ClientErrorFailsSpan => "client-error-fails-span", "protocol", ["cluster:spans"];
    /// The header of a read has the revision that was read, not the current one.
    HeaderOfReadRevision => "header-of-read-revision", "calm", [
        "kv:no-stale-read", "kv:monotonic-session", "cluster:response-header",
    ];
    /// The time for which a member was suspended counts against a client that it has just pinged. Etched had this bug.
    PauseUsesUpPingTimeout => "pause-uses-up-ping-timeout", "clock-jumps-during-a-ping", ["watch:no-silence"];
}
