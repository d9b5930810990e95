//! The mutants of the member list.

mutants! {
    /// The cluster accepts one learner more than `--max-learners`.
    OneLearnerTooMany => "one-learner-too-many", "replicas", ["cluster:reconfiguration"];
    /// A member that publishes new URLs keeps the old ones in the member list.
    RepublishIgnored => "republish-ignored", "everything", ["cluster:liveness"];
    /// Members count the votes and acknowledgements of a member that returns with an emptied data directory.
    /// Known to break `raft:leader-completeness`.
    EmptiedDirectoryAccepted => "emptied-directory-accepted", "wiped-member", [];
    /// Members count the votes and acknowledgements of a member that returns with an old copy of its directory.
    /// Known to break `watch:progress`.
    OldDirectoryAccepted => "old-directory-accepted", "old-copy", [];
    /// The leader does not record what members have acknowledged.
    AcknowledgedNotRecorded => "acknowledged-not-recorded", "old-copy", ["cluster:liveness"];
    /// The leader raises the state machine version although a member of an older version runs.
    LevelRaisedEarly => "level-raised-early", "everything", ["raft:crash-recovery"];
    /// The leader raises the state machine version during a downgrade.
    LevelRaisedInDowngrade => "level-raised-in-downgrade", "downgrades", ["raft:crash-recovery"];
    /// A member's data counts as ready for the previous version before there is a checkpoint at the lower
    /// state machine version.
    LoweredLevelNotSaved => "lowered-level-not-saved", "downgrades", ["raft:crash-recovery"];
    /// A member that has missed a downgrade refuses the members that run the previous version.
    StaleLevelRequired => "stale-level-required", "missed-downgrade", ["cluster:availability"];
    /// A learner that was promoted stays a learner in the member list.
    PromotionForgotten => "promotion-forgotten", "members", ["cluster:liveness", "watch:progress"];
    /// The addresses of new members are known only once their log entries are applied.
    AddressesKnownLate => "addresses-known-late", "members", ["cluster:liveness"];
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
    /// A new voter is never promoted inside Raft.
    NewVoterStaysLearner => "new-voter-stays-learner", "members", ["cluster:liveness"];
    /// A linearizable MemberList does not wait for a read index.
    StaleMemberList => "stale-member-list", "members", ["cluster:member-list"];
    /// The quorum of started members that an addition needs is computed without the new voter.
    NewVoterNotInQuorum => "new-voter-not-in-quorum", "reconfiguration", ["cluster:reconfiguration"];
    /// A member is added only if all voters are connected, although a quorum would do.
    AdditionNeedsAllVoters => "addition-needs-all-voters", "reconfiguration", ["cluster:reconfiguration"];
    /// A connected voter is removed although the connected rest is no quorum.
    RemovalIgnoresHealth => "removal-ignores-health", "reconfiguration", ["cluster:reconfiguration"];
    /// A learner is promoted however much of the log it lacks.
    LaggingLearnerPromoted => "lagging-learner-promoted", "reconfiguration", ["cluster:reconfiguration"];
    /// MoveLeader succeeds when any other member leads.
    AnySuccessorCounts => "any-successor-counts", "reconfiguration", ["cluster:reconfiguration"];
    /// A peer URL may have a path or a space before its port.
    PathInPeerUrl => "path-in-peer-url", "reconfiguration", ["cluster:reconfiguration"];
    /// A downgrade may lead to any version.
    AnyDowngradeTarget => "any-downgrade-target", "downgrades", ["cluster:version"];
    /// The leader does not end a downgrade that is complete.
    DowngradeNeverEnds => "downgrade-never-ends", "versions", ["cluster:version"];
}
