//! The mutants of the state machine.

mutants! {
    /// The digest leaves out the values of keys.
    DigestIgnoresValues => "digest-ignores-values", "wrong-member", ["cluster:complete-digest"];
    /// The keys of a due lease are deleted, but a keep-alive in the same tick still saves the lease (etcd
    /// #14758).
    KeysGoBeforeLease => "keys-go-before-lease", "leases", ["lease:stays-ended", "lease:atomic"];
    /// The first keep-alive of a new lease reports that the lease does not exist (etcd #13932).
    FreshLeaseUnknown => "fresh-lease-unknown", "leases", ["lease:stays-alive"];
    /// A write that a client repeats is applied again.
    RetryAppliedAgain => "retry-applied-again", "failover", ["kv:exactly-once"];
    /// A range in a transaction does not see the puts before it in the same transaction.
    /// Known to break `kv:correct-response`.
    TxnReadMissesOwnWrites => "txn-read-misses-own-writes", "everything", [];
    /// A transaction keeps its earlier changes if a put in a nested one fails.
    NestedTxnNotRolledBack => "nested-txn-not-rolled-back", "api", ["cluster:transcript"];
}
