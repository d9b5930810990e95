//! The mutants of the configuration.

mutants! {
    /// An empty `ETCD_` variable counts as set.
    EmptyVariableCounts => "empty-variable-counts", "discovery", ["cluster:configuration"];
}
