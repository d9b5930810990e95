//! The mutants of the configuration.

mutants! {
    /// An empty `ETCD_` variable counts as set.
    EmptyVariableCounts => "empty-variable-counts", "discovery", ["cluster:configuration"];
    /// The members in a discovery registry get their places in the order of their keys, not of their arrival.
    RegistryPlacesByKey => "registry-places-by-key", "startup", ["cluster:discovery"];
}
