//! The mutants of the member list.

mutants! {
    /// Members count the votes and acknowledgements of a member that returns with an emptied data directory.
    /// Known to break `raft:leader-completeness`.
    EmptiedDirectoryAccepted => "emptied-directory-accepted", "lost-data", [];
    /// A member that has missed a downgrade refuses the members that run the previous version.
    StaleLevelRequired => "stale-level-required", "missed-downgrade", ["cluster:availability"];
    /// A member ends when another one answers a hello that is older than its newest entries.
    OldHelloCounts => "old-hello-counts", "old-hello-after-a-pause", ["raft:crash-recovery"];
    /// A replacement that loses its data again is not replaced.
    SecondLossNotReplaced => "second-loss-not-replaced", "second-loss-not-replaced", ["cluster:liveness"];
    /// A majority of the initial members begins a cluster, although all of them may have been wiped. Etched had this bug.
    MajorityFoundsCluster => "majority-founds-cluster", "startup", ["cluster:mistake-refused"];
    /// The refusal of one member ends another that a quorum accepts. Etched had this bug.
    OneRefusalEnds => "one-refusal-ends", "startup", ["cluster:mistake-refused"];
    /// Any refused member is replaced, and its data is erased. Etched had this bug.
    ReplacedDataErased => "replaced-data-erased", "startup", ["cluster:mistake-refused"];
    /// `--force-new-cluster` removes the other members at each start. Etched had this bug.
    ForcedAtEveryStart => "forced-at-every-start", "startup", ["cluster:mistake-refused"];
    /// A linearizable MemberList does not wait for a read index.
    StaleMemberList => "stale-member-list", "members", ["cluster:member-list"];
    /// A connected voter is removed although the connected rest is no quorum.
    RemovalIgnoresHealth => "removal-ignores-health", "reconfiguration", ["cluster:reconfiguration"];
    /// A downgrade may lead to any version.
    AnyDowngradeTarget => "any-downgrade-target", "downgrades", ["cluster:version"];
}
