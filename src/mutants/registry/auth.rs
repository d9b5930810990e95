//! The mutants of users and roles.

mutants! {
    /// Permissions are missing after a restart or a snapshot (etcd #14571).
    GrantsNotRestored => "grants-not-restored", "users", [
        "raft:snapshot-equivalence", "raft:recovery-keeps-acknowledged", "raft:state-machine-safety",
        "auth:permissions-enforced",
    ];
    /// Tokens stay valid after the user gets a new password.
    VoidedTokensCount => "voided-tokens-count", "users", ["auth:permissions-enforced"];
    /// A signed token is valid for a second after its expiry.
    SignedTokenLastsLonger => "signed-token-lasts-longer", "users", ["auth:signed-tokens"];
    /// A watcher keeps receiving events after its user has lost the permission. Etched had this bug.
    WatchOutlivesPermission => "watch-outlives-permission", "users", ["auth:permissions-enforced"];
}
