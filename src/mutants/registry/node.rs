//! The mutants of the node.

mutants! {
    /// The lease clock runs on while its leader has no quorum or is paused. Etched had this bug.
    OutageCounts => "outage-counts", "lease-without-a-quorum", ["lease:outage"];
    /// The leader appends the tick that ends a lease before it knows that it has a quorum. Etched had this bug.
    ExpiryWithoutRound => "expiry-without-round", "lease-due-in-an-outage", ["cluster:script-expectation"];
    /// A restarted member serves clients as soon as it knows a leader. Etched had this bug.
    ReadyBeforeReadIndex => "ready-before-read-index", "serializable-read-after-restart", ["kv:monotonic-session", "auth:permissions-enforced"];
    /// Puts take no memory in the account, so they outrun its readings. Etched had this bug.
    PutsOutrunReadings => "puts-outrun-readings", "memory", ["cluster:memory-limit"];
    /// Deletes take no memory in the account, although their tombstones do. Etched had this bug.
    TombstonesNotCounted => "tombstones-not-counted", "memory", ["cluster:memory-limit"];
    /// The response to a write is sent before this member has applied the entry.
    AnswerBeforeApply => "answer-before-apply", "everything", [
        "kv:durable-write", "kv:correct-response", "kv:correct-revision", "kv:no-stale-read",
    ];
    /// A former leader still advances the lease clock, and its ticks are accepted (etcd #15247, #12528).
    DeposedLeaderTicks => "deposed-leader-ticks", "leases", [
        "lease:clock-handover", "lease:no-early-expiry",
    ];
    /// The lease clock is logged only when leases change. A new leader then extends leases by all the
    /// time since (etcd #13491).
    NoIdleTicks => "no-idle-ticks", "idle", ["lease:steady-clock"];
    /// A member's lease clock runs on while another member leads, until it leads again (etcd #14087).
    ClockRunsOn => "clock-runs-on", "leases", ["lease:clock-handover", "lease:no-early-expiry"];
    /// A new leader renews all leases (etcd #13491, #13508).
    NewLeaderRenewsAll => "new-leader-renews-all", "leases", ["lease:timely-expiry"];
    /// The remaining TTL is computed with a clock reading from before the last renewal.
    TtlFromOlderMoment => "ttl-from-older-moment", "leases", ["lease:ttl-countdown"];
    /// A lock client waits only for the client before it in the queue, which may leave before it holds
    /// the lock.
    LockWaitsForOne => "lock-waits-for-one", "leases", ["lock:mutual-exclusion"];
    /// An election observer starts one revision too late.
    ObserverStartsLate => "observer-starts-late", "leases", ["election:observe"];
    /// A repeated campaign with the same lease does not update the proclaimed value.
    CampaignKeepsValue => "campaign-keeps-value", "leases", [
        "election:campaign-value", "kv:correct-revision", "kv:correct-response",
    ];
    /// The leader of an election is read from an old view.
    LeaderFromOldView => "leader-from-old-view", "leases", [
        "election:current-leader", "election:observe", "lock:mutual-exclusion",
    ];
    /// The key of a client that stops waiting for a lock stays in the queue until its lease ends.
    QueueKeyLeftBehind => "queue-key-left-behind", "everything", ["lock:queue-left"];
    /// A member whose first attempt to publish its URLs fails stays unknown in the member list.
    PublishTriedOnce => "publish-tried-once", "late-first-leader", ["cluster:liveness", "watch:progress"];
    /// The header of a read-only transaction has the revision at its end, which may be newer than the
    /// records.
    TxnHeaderNewerThanRead => "txn-header-newer-than-read", "everything", [];
    /// Every keep-alive waits for a commit.
    RenewalsWaitForLog => "renewals-wait-for-log", "session-on-slow-disks", ["lease:session-kept"];
    /// A client that requires a leader is refused while a killed leader's successor is elected.
    FailoverRefusesClients => "failover-refuses-clients", "leader-required-during-failover", ["cluster:failover"];
    /// The size limit of requests does not apply to writes.
    LargeWriteAccepted => "large-write-accepted", "everything", ["kv:request-limit"];
    /// Automatic compaction keeps one revision less than configured.
    RetentionOffByOne => "retention-off-by-one", "everything", ["kv:retention"];
    /// The keep-alive of a lease that does not exist gets no response.
    UnknownLeaseUnanswered => "unknown-lease-unanswered", "everything", ["lease:keep-alive-answered"];
    /// A client whose key is deleted from a queue gets its error only once all older keys are gone.
    OwnKeyNotWatched => "own-key-not-watched", "leases", ["lock:handed-on"];
    /// An observer that saw an election without a leader never learns of the next one.
    ObserverMissesNextLeader => "observer-misses-next-leader", "everything", ["election:observers-informed"];
    /// The client is told that its write was refused, although it may be in the log.
    AppendedWriteRefused => "appended-write-refused", "everything", [
        "kv:definite-refusal", "cluster:refusal-cause",
    ];
    /// A request waits for longer than its deadline.
    DeadlineIgnored => "deadline-ignored", "write-at-an-isolated-leader", ["cluster:deadline"];
    /// A header names the leader instead of the member that responds.
    HeaderNamesLeader => "header-names-leader", "calm", ["cluster:response-header"];
    /// The status has the last index of the log, committed or not.
    StatusOfUncommitted => "status-of-uncommitted", "partitions", ["cluster:status"];
    /// The quota does not limit the store.
    QuotaIgnored => "quota-ignored", "quota", ["kv:quota"];
    /// A lagging member refuses a write for which a compaction has already freed space.
    StaleSizeRefusesWrite => "stale-size-refuses-write", "put-after-compaction-on-lagging-member", ["kv:correct-response"];
    /// A member never ends the alarm that it raised because of its quota.
    AlarmNeverEnds => "alarm-never-ends", "quota", ["kv:space-released", "cluster:liveness"];
    /// Members do not compare the digests of their states.
    DigestsNotCompared => "digests-not-compared", "wrong-member", ["cluster:divergence-ends"];
    /// Writes go on although no majority has the same data.
    CorruptAlarmNotRaised => "corrupt-alarm-not-raised", "split-data", ["cluster:corrupt-alarm"];
    /// A member waits for the outcome of a write that a snapshot has covered.
    CoveredWriteWaits => "covered-write-waits", "graceful-stops", ["cluster:graceful-stop"];
    /// The free space of a separate disk for the log is ignored.
    LogDiskIgnored => "log-disk-ignored", "replicas", ["cluster:alarms"];
}
