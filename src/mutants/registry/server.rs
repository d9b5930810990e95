//! The mutants of the API layer.

mutants! {
    /// A stopping member waits for idle streams of keep-alives.
    KeepAlivesDelayStop => "keep-alives-delay-stop", "graceful-stops", ["cluster:graceful-stop"];
    /// The refusal of a watch has watch id 0, so the client closes the wrong watch (etcd #14562).
    RefusalNamesWatchZero => "refusal-names-watch-zero", "calm", ["watch:cancel"];
    /// The delete of a range returns no previous records. Known to break `kv:correct-response`.
    RangeDeleteWithoutPrevKv => "range-delete-without-prev-kv", "everything", [];
    /// The filter for the greatest create revision of a read is ignored.
    /// Known to break `kv:correct-response`.
    MaxCreateRevisionIgnored => "max-create-revision-ignored", "everything", [];
    /// The error for a compacted revision has the code InvalidArgument instead of OutOfRange.
    CompactedIsInvalidArgument => "compacted-is-invalid-argument", "everything", [
        "cluster:error-code", "kv:correct-response",
    ];
    /// The remaining TTL of a missing lease is 0 instead of -1. Known to break `lease:stays-ended`.
    MissingLeaseHasNoTtl => "missing-lease-has-no-ttl", "everything", [];
    /// All responses of a stream of keep-alives have the header of the first one.
    /// Known to break `kv:monotonic-session`.
    KeepAliveHeaderStale => "keep-alive-header-stale", "leases", [];
    /// A watch stream ends when the client closes its side. Known to break `watch:no-silence`.
    HalfCloseEndsWatches => "half-close-ends-watches", "watchers", [];
    /// The last fragment of a watch response announces another one. Known to break `watch:fragments`.
    LastFragmentMarked => "last-fragment-marked", "everything", [];
    /// A transaction may put a key twice if the compares fail. Known to break `kv:correct-revision`.
    DuplicateKeysInFailureBranch => "duplicate-keys-in-failure-branch", "everything", [];
    /// The response to a lock request has the revision of the transaction instead of the fencing token.
    /// Known to break `lock:fencing`.
    LockTokenFromHeader => "lock-token-from-header", "leases", [];
    /// A transaction may have one operation more than the limit.
    TxnLimitOffByOne => "txn-limit-off-by-one", "everything", ["kv:correct-response", "kv:correct-revision"];
    /// A value of more than 32 KiB is cut to that length. Known to break `kv:request-limit`.
    LongValueCut => "long-value-cut", "everything", [];
    /// RangeStream leaves out the tenth record, which completes the first chunk.
    StreamSkipsTenthRecord => "stream-skips-tenth-record", "everything", ["kv:correct-response"];
    /// The read budget of a large response is not released.
    ReadBudgetLost => "read-budget-lost", "everything", ["cluster:no-leak"];
    /// The gateway writes 64-bit numbers without quotes.
    GatewayNumbersUnquoted => "gateway-numbers-unquoted", "gateway", ["cluster:gateway"];
    /// The metrics count the successful calls of the gateway as canceled.
    GatewayCallsCountAsCanceled => "gateway-calls-count-as-canceled", "protocol", ["cluster:metrics"];
    /// A watch of the gateway stays after its HTTP/1.1 client has disconnected.
    GatewayWatchOutlivesClient => "gateway-watch-outlives-client", "gateway", ["cluster:no-leak"];
    /// RoleGrantPermission checks its argument before the deadline, the leader and the token.
    PermissionBeforeMetadata => "permission-before-metadata", "outages", ["cluster:health"];
    /// The lag of a new cluster's backup counts from the first sample, not from the first write.
    FirstBackupLagTooShort => "first-backup-lag-too-short", "outages", ["cluster:metrics"];
    /// With both alarms, a put fails with NoSpace instead of Corrupt.
    NoSpaceHidesCorrupt => "no-space-hides-corrupt", "alarms", ["kv:correct-response", "cluster:alarms"];
    /// Health.Check answers a client that requires a leader, although there is none.
    HealthIgnoresRequiredLeader => "health-ignores-required-leader", "outages", ["cluster:health"];
    /// `/livez?exclude=NAME` runs the check nevertheless.
    LivezIgnoresExclude => "livez-ignores-exclude", "protocol", ["cluster:health"];
    /// `/readyz` passes without a linearizable read.
    ReadyWithoutQuorum => "ready-without-quorum", "monitoring", ["cluster:health"];
    /// The metrics count a keep-alive of an unknown lease as a renewal.
    FailedRenewalsCounted => "failed-renewals-counted", "monitoring", ["cluster:metrics"];
    /// A member without a leader also refuses clients that do not require one.
    LeaderAlwaysRequired => "leader-always-required", "monitoring", ["cluster:refusal-cause"];
    /// A stream of Health.Watch that requires a leader stays open without one.
    HealthWatchOutlivesLeader => "health-watch-outlives-leader", "outages", ["cluster:health"];
    /// A gRPC message of exactly the largest size is refused.
    LargestMessageRefused => "largest-message-refused", "protocol", ["cluster:limits"];
    /// A `grpc-timeout` may have nine digits.
    LongTimeoutAccepted => "long-timeout-accepted", "protocol", ["cluster:protocol"];
    /// A watch gets the next free ID although its client has chosen one.
    ChosenWatchIdIgnored => "chosen-watch-id-ignored", "watchers", ["watch:created"];
    /// A compressed message that expands to exactly the largest size is refused.
    LargestGzipMessageRefused => "largest-gzip-message-refused", "protocol", ["cluster:limits"];
    /// The token in the subprotocols of a WebSocket is lost.
    WebSocketTokenIgnored => "websocket-token-ignored", "protocol", ["cluster:gateway"];
    /// The span of a call has the status Error although the client is at fault.
    ClientErrorFailsSpan => "client-error-fails-span", "protocol", ["cluster:spans"];
    /// The GOAWAY for too many pings is sent in the middle of another frame.
    GoAwayInsideFrame => "go-away-inside-frame", "limits", ["cluster:limits"];
    /// A client's third ping strike is tolerated.
    ThirdStrikeTolerated => "third-strike-tolerated", "limits", ["cluster:limits"];
    /// A full disk of one member stops the writes of all.
    OneFullDiskStopsWrites => "one-full-disk-stops-writes", "alarms", ["cluster:alarms"];
    /// Records without values lose their leases.
    KeysOnlyDropsLease => "keys-only-drops-lease", "leases", ["kv:correct-response"];
    /// The header of a read has the revision that was read, not the current one.
    HeaderOfReadRevision => "header-of-read-revision", "calm", [
        "kv:no-stale-read", "kv:monotonic-session", "cluster:response-header",
    ];
    /// An unknown filter of a watch counts as NOPUT.
    UnknownFilterDropsPuts => "unknown-filter-drops-puts", "api", ["cluster:transcript"];
    /// Keep-alives get no response once the client has closed its side of the stream.
    HalfCloseDropsKeepAlives => "half-close-drops-keep-alives", "silence", ["lease:keep-alive-answered"];
    /// The time for which a member was suspended counts against a client that it has just pinged. Etched had this bug.
    PauseUsesUpPingTimeout => "pause-uses-up-ping-timeout", "clock-jumps-during-a-ping", ["watch:no-silence"];
}
