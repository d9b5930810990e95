//! The mutants of users and roles.

mutants! {
    /// Permissions are missing after a restart or a snapshot (etcd #14571).
    GrantsNotRestored => "grants-not-restored", "users", [
        "raft:snapshot-equivalence", "raft:recovery-keeps-acknowledged", "raft:state-machine-safety",
        "auth:permissions-enforced",
    ];
    /// Tokens stay valid after the user gets a new password.
    VoidedTokensCount => "voided-tokens-count", "users", ["auth:permissions-enforced"];
    /// The cached permissions of users are not updated when a role loses one (etcd #14355).
    RevokedPermissionStays => "revoked-permission-stays", "users", ["auth:permissions-enforced"];
    /// A token from before authentication was disabled is valid again once it is enabled.
    TokenSurvivesDisable => "token-survives-disable", "users", ["auth:permissions-enforced"];
    /// A user with several roles has the permissions of the first one only.
    OnlyFirstRoleCounts => "only-first-role-counts", "users", ["auth:permissions-enforced"];
    /// Access to all keys from a key on needs permission for that key only (GHSA-xg4h-6gfc-h4m8).
    OpenRangeIsOneKey => "open-range-is-one-key", "users", ["auth:permissions-enforced"];
    /// A range is denied if it takes two adjacent permissions to cover it.
    TouchingRangesNotMerged => "touching-ranges-not-merged", "api", ["cluster:transcript"];
    /// A write is applied although users have changed since its token was checked.
    OldRevisionPermitted => "old-revision-permitted", "users", ["auth:permissions-enforced"];
    /// The token of a deleted user is still valid, although it permits no keys.
    TokenOutlivesUser => "token-outlives-user", "users", ["auth:permissions-enforced"];
    /// Requests that need any valid token are served without one.
    TokenNotNeeded => "token-not-needed", "users", ["auth:permissions-enforced"];
    /// A signed token is valid for a second after its expiry.
    SignedTokenLastsLonger => "signed-token-lasts-longer", "users", ["auth:signed-tokens"];
    /// A signed token stays valid after its user gets a new password.
    SignedRevisionIgnored => "signed-revision-ignored", "users", ["auth:permissions-enforced"];
    /// The common name of a certificate is a user even without `--client-cert-auth`.
    CertificateAlwaysNamesUser => "certificate-always-names-user", "users", ["auth:permissions-enforced"];
    /// A password of more than 72 bytes is accepted, and its end is ignored.
    LongPasswordTruncated => "long-password-truncated", "protocol", ["cluster:limits"];
    /// A watcher keeps receiving events after its user has lost the permission. Etched had this bug.
    WatchOutlivesPermission => "watch-outlives-permission", "users", ["auth:permissions-enforced"];
    /// MemberPromote needs no permission.
    AnyUserPromotes => "any-user-promotes", "users", ["auth:permissions-enforced"];
}
