//! The mutants of leases.

mutants! {
    /// A lease that is renewed without a change of its deadline never expires (etcd #10686).
    RenewalLosesTimer => "renewal-loses-timer", "leases", [
        "lease:timely-expiry", "lease:stays-alive", "raft:state-machine-safety",
        "raft:snapshot-equivalence", "raft:recovery-keeps-acknowledged",
    ];
    /// The list of leases is sorted by id instead of by expiry.
    LeasesListedById => "leases-listed-by-id", "leases", ["lease:list-order"];
}
