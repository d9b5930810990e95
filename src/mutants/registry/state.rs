//! The mutants of the state machine.

mutants! {
    /// The digest leaves out the values of keys.
    DigestIgnoresValues => "digest-ignores-values", "wrong-member", ["cluster:complete-digest"];
    /// The digest leaves out where the range of a permission ends.
    DigestIgnoresRangeEnds => "digest-ignores-range-ends", "wrong-member", ["cluster:complete-digest"];
    /// The keys of a due lease are deleted, but a keep-alive in the same tick still saves the lease (etcd
    /// #14758).
    KeysGoBeforeLease => "keys-go-before-lease", "leases", ["lease:stays-ended", "lease:atomic"];
    /// The first keep-alive of a new lease reports that the lease does not exist (etcd #13932).
    FreshLeaseUnknown => "fresh-lease-unknown", "leases", ["lease:stays-alive"];
    /// Operations of nested transactions need no permission (CVE-2026-33343).
    NestedTxnNotPermitted => "nested-txn-not-permitted", "users", ["auth:permissions-enforced"];
    /// A put returns the previous record to a user without read permission (CVE-2026-44283).
    PrevKvNotPermitted => "prev-kv-not-permitted", "users", ["auth:permissions-enforced"];
    /// A delete returns the deleted records to a user without read permission.
    DeletedRecordsNotPermitted => "deleted-records-not-permitted", "users", ["auth:permissions-enforced"];
    /// The compares of a transaction need no permission.
    CompareNotPermitted => "compare-not-permitted", "users", ["auth:permissions-enforced"];
    /// A user may revoke a lease whose keys it may not write.
    RevokeIgnoresKeys => "revoke-ignores-keys", "users", ["auth:permissions-enforced"];
    /// A user may attach keys to a lease whose other keys it may not write.
    LeaseKeysNotPermitted => "lease-keys-not-permitted", "users", ["auth:permissions-enforced"];
    /// The permission for a write is not checked when it is applied.
    WriteNotPermittedAtApply => "write-not-permitted-at-apply", "users", ["auth:permissions-enforced"];
    /// A write that a client repeats is applied again.
    RetryAppliedAgain => "retry-applied-again", "retries", ["kv:exactly-once"];
    /// A key that moves to another lease also stays attached to the old one. Known to break `lease:atomic`.
    KeyStaysOnOldLease => "key-stays-on-old-lease", "everything", [];
    /// A range in a transaction does not see the puts before it in the same transaction.
    /// Known to break `kv:correct-response`.
    TxnReadMissesOwnWrites => "txn-read-misses-own-writes", "everything", [];
    /// A put that keeps the lease of its key removes the key from the lease. Known to break `watch:reliable`.
    IgnoreLeaseDetaches => "ignore-lease-detaches", "everything", [];
    /// The response to a repeated delete reports 0 deleted keys. Known to break `kv:correct-response`.
    RetriedDeleteReportsNothing => "retried-delete-reports-nothing", "retries", [];
    /// A compare over a range of keys looks at the first key only. Known to break `kv:correct-revision`.
    RangeCompareChecksOneKey => "range-compare-checks-one-key", "everything", [];
    /// A user keeps a deleted role, and has its permissions again once a role of that name is added.
    DeletedRoleStaysOnUsers => "deleted-role-stays-on-users", "users", ["auth:permissions-enforced"];
    /// A full table of idempotency keys forgets the client with the newest write.
    NewestRetryClientForgotten => "newest-retry-client-forgotten", "retries", ["kv:exactly-once"];
    /// A transaction keeps its earlier changes if a put in a nested one fails.
    NestedTxnNotRolledBack => "nested-txn-not-rolled-back", "api", ["cluster:transcript"];
    /// Clients of different users that have the same ID count as one client.
    RetryIgnoresUser => "retry-ignores-user", "api", ["cluster:transcript"];
    /// The deleted records are returned in reverse order.
    DeletedRecordsReversed => "deleted-records-reversed", "calm", ["kv:correct-response"];
}
