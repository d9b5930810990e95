//! The mutants of leases.

mutants! {
    /// Leases with negative ids are not restored (etcd #12535, #13676).
    NegativeLeaseLost => "negative-lease-lost", "leases", [
        "raft:crash-recovery", "raft:snapshot-equivalence", "raft:recovery-keeps-acknowledged",
        "raft:state-machine-safety",
    ];
    /// A lease that is renewed without a change of its deadline never expires (etcd #10686).
    RenewalLosesTimer => "renewal-loses-timer", "leases", [
        "lease:timely-expiry", "lease:stays-alive", "raft:state-machine-safety",
        "raft:snapshot-equivalence", "raft:recovery-keeps-acknowledged",
    ];
    /// A lease expires at its old deadline if its last renewal moved the deadline by less than two seconds.
    /// Known to break `lease:no-early-expiry`.
    LateRenewalIgnored => "late-renewal-ignored", "leases", [];
    /// The list of leases is sorted by id instead of by expiry.
    LeasesListedById => "leases-listed-by-id", "leases", ["lease:list-order"];
    /// A deleted key stays attached to a lease without other keys. The end of the lease deletes the key
    /// again, even if it belongs to nobody by then. Known to break `lease:atomic`.
    DeletedKeyStaysOnLease => "deleted-key-stays-on-lease", "everything", [];
}
