//! The mutants of the configuration.

mutants! {
    /// An empty `ETCD_` variable counts as set.
    EmptyVariableCounts => "empty-variable-counts", "discovery", ["cluster:configuration"];
    /// The members in a discovery registry get their places in the order of their keys, not of their arrival.
    RegistryPlacesByKey => "registry-places-by-key", "startup", ["cluster:discovery"];
    /// `--discovery-password` appears among the settings in the log.
    PasswordInSettings => "password-in-settings", "startup", ["cluster:configuration", "cluster:log"];
    /// A lost connection to the registry counts as a refusal, and ends the start.
    LostRegistryRefuses => "lost-registry-refuses", "startup", ["cluster:discovery"];
}
