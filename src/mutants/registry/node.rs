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
    /// Periodic compaction keeps only half of the retention period.
    HalfPeriodRetained => "half-period-retained", "replicas", ["kv:retention"];
    /// A put loses its lease, or has key and value swapped, before it is proposed.
    RequestMistranslated => "request-mistranslated", "calm", [
        "kv:correct-response", "kv:correct-revision", "watch:reliable",
    ];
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
    /// A new leader reports the remaining TTL before its lease clock runs (etcd #17642).
    TtlWithoutClock => "ttl-without-clock", "leases", ["lease:ttl-countdown"];
    /// The remaining TTL subtracts the time since the last tick twice.
    TtlElapsedTwice => "ttl-elapsed-twice", "leases", ["lease:ttl-countdown"];
    /// The remaining TTL is computed with a clock reading from before the last renewal.
    TtlFromOlderMoment => "ttl-from-older-moment", "leases", ["lease:ttl-countdown"];
    /// The lease clock follows the time of day (etcd #12291, #6700).
    LeaseWallClock => "lease-wall-clock", "leases", [
        "lease:no-early-expiry", "lease:clock-handover", "lease:timely-expiry",
    ];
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
    /// Proclaim without a lease detaches the key of the leader from its lease.
    ProclaimDetachesLease => "proclaim-detaches-lease", "api", ["cluster:transcript"];
    /// Resigning deletes the key even if it belongs to a new leadership by now.
    ResignWithoutGuard => "resign-without-guard", "leases", [
        "kv:correct-revision", "kv:correct-response", "lease:atomic",
    ];
    /// A watch of all keys from a key on needs permission for that key only (GHSA-xg4h-6gfc-h4m8).
    WatchFromKeyNotPermitted => "watch-from-key-not-permitted", "users", ["auth:permissions-enforced"];
    /// The remaining time of a lease comes with its keys, whether the user may read them or not.
    TtlShowsKeysToAll => "ttl-shows-keys-to-all", "users", ["auth:permissions-enforced"];
    /// Tokens that were not used for long stay valid.
    ExpiredTokenCounts => "expired-token-counts", "users", ["auth:permissions-enforced"];
    /// The permission for a read is checked before its quorum round.
    PermissionFromOldView => "permission-from-old-view", "replicas", ["auth:permissions-enforced"];
    /// A member repeats a proposal whose outcome is unknown (etcd #14890).
    ProposalSentAgain => "proposal-sent-again", "retries", ["kv:at-most-once"];
    /// A user may renew a lease whose keys it may not write (etcd #15814).
    KeepAliveNotPermitted => "keep-alive-not-permitted", "users", ["auth:permissions-enforced"];
    /// The key of a client that stops waiting for a lock stays in the queue until its lease ends.
    QueueKeyLeftBehind => "queue-key-left-behind", "silence", ["lock:queue-left"];
    /// The lease that the server granted for a cancelled lock request is not revoked.
    /// Known to break `cluster:liveness`.
    SessionLeaseLeftBehind => "session-lease-left-behind", "leases", [];
    /// The use of a token does not extend its life.
    TokenExpiresInUse => "token-expires-in-use", "users", ["auth:permissions-enforced"];
    /// A grant does not wake the lease keeper, so the first lease after a pause never starts.
    /// Known to break `lease:steady-clock`.
    GrantWakesNobody => "grant-wakes-nobody", "idle", [];
    /// A member whose first attempt to publish its URLs fails stays unknown in the member list.
    PublishTriedOnce => "publish-tried-once", "late-first-leader", ["cluster:liveness", "watch:progress"];
    /// A read-only transaction needs no read index if one of its ranges is serializable.
    /// Known to break `kv:no-stale-read`.
    MixedTxnReadsStale => "mixed-txn-reads-stale", "everything", [];
    /// The header of a read-only transaction has the revision at its end, which may be newer than the
    /// records.
    TxnHeaderNewerThanRead => "txn-header-newer-than-read", "everything", [];
    /// Forwarded keep-alives that share a message get the TTLs in reverse order.
    /// Known to break `lease:stays-alive`.
    KeepAliveTtlsReversed => "keep-alive-ttls-reversed", "leases", [];
    /// Every keep-alive waits for a commit.
    RenewalsWaitForLog => "renewals-wait-for-log", "session-on-slow-disks", ["lease:session-kept"];
    /// A member that stops does not end its idle watch streams.
    StopWakesNoWatch => "stop-wakes-no-watch", "everything", ["cluster:graceful-stop"];
    /// A write that arrives just after a stopping member has drained its proposals waits for its timeout.
    LateWriteOutlastsStop => "late-write-outlasts-stop", "graceful-stops", ["cluster:graceful-stop"];
    /// A stopping member fails the requests that its clients have sent before they learn of the stop.
    LateWriteFails => "late-write-fails", "graceful-stops", ["cluster:graceful-stop"];
    /// A client that requires a leader is refused while a killed leader's successor is elected.
    FailoverRefusesClients => "failover-refuses-clients", "leader-required-during-failover", ["cluster:failover"];
    /// A stopping member does not wait for its pending proposals.
    StopSkipsDrain => "stop-skips-drain", "graceful-stops", ["cluster:graceful-stop"];
    /// A stopping member leaves the keys of its waiting clients in the queues of locks.
    StopLeavesQueueKeys => "stop-leaves-queue-keys", "graceful-stops", ["cluster:graceful-stop"];
    /// A client gets a lock although its own key was deleted while it waited (etcd #11456).
    /// Known to break `lock:mutual-exclusion`.
    LockGrantedAfterExpiry => "lock-granted-after-expiry", "leases", [];
    /// The size limit of requests does not apply to writes.
    LargeWriteAccepted => "large-write-accepted", "everything", ["kv:request-limit"];
    /// Automatic compaction keeps one revision less than configured.
    RetentionOffByOne => "retention-off-by-one", "everything", ["kv:retention"];
    /// The keep-alive of a lease that does not exist gets no response.
    UnknownLeaseUnanswered => "unknown-lease-unanswered", "silence", ["lease:keep-alive-answered"];
    /// A client whose key is deleted from a queue gets its error only once all older keys are gone.
    OwnKeyNotWatched => "own-key-not-watched", "leases", ["lock:handed-on"];
    /// Some clients are not told when the key before theirs in a lock's queue is deleted.
    LockClientNotWoken => "lock-client-not-woken", "silence", ["lock:handed-on"];
    /// An observer that saw an election without a leader never learns of the next one.
    ObserverMissesNextLeader => "observer-misses-next-leader", "silence", ["election:observers-informed"];
    /// The client is told that its write was refused, although it may be in the log.
    AppendedWriteRefused => "appended-write-refused", "silence", [
        "kv:definite-refusal", "cluster:refusal-cause",
    ];
    /// A request waits for longer than its deadline.
    DeadlineIgnored => "deadline-ignored", "write-at-an-isolated-leader", ["cluster:deadline"];
    /// The notifier of a watch stream stays after its end.
    WatchNotifierStays => "watch-notifier-stays", "calm", ["cluster:no-leak"];
    /// A proposal that its client has given up stays pending.
    AbandonedProposalStays => "abandoned-proposal-stays", "leader-crash", ["cluster:no-leak"];
    /// A client that has left the queue of a lock still counts.
    LockClientStays => "lock-client-stays", "leases", ["cluster:no-leak"];
    /// A header names the leader instead of the member that responds.
    HeaderNamesLeader => "header-names-leader", "calm", ["cluster:response-header"];
    /// The term in the headers of a follower is one behind.
    HeaderTermBehind => "header-term-behind", "calm", ["cluster:response-header"];
    /// A serializable read returns the state of two revisions before.
    SerializableReadLags => "serializable-read-lags", "calm", [
        "kv:monotonic-session", "cluster:response-header",
    ];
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
    /// `InitialCorruptCheck` has no effect.
    InitialCheckSkipped => "initial-check-skipped", "wrong-member", ["cluster:divergence-ends"];
    /// A member that was excluded for its data takes part again after a restart.
    WrongDataReturns => "wrong-data-returns", "wrong-member", ["cluster:divergence-ends"];
    /// A member whose data differs from that of the others refuses clients, but still votes.
    DivergedMemberVotes => "diverged-member-votes", "wrong-member", ["cluster:divergence-ends"];
    /// A member waits for the outcome of a write that a snapshot has covered.
    CoveredWriteWaits => "covered-write-waits", "graceful-stops", ["cluster:graceful-stop"];
    /// The free space of a separate disk for the log is ignored.
    LogDiskIgnored => "log-disk-ignored", "replicas", ["cluster:alarms"];
    /// While space is low, a member compacts before it has run for one retention period.
    LowSpaceShortensRetention => "low-space-shortens-retention", "startup", ["kv:retention"];
}
