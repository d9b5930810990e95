//! The mutants of the takeover from etcd.

mutants! {
    /// The entries of etcd's log behind its commit index are not replayed.
    EtcdTailDropped => "etcd-tail-dropped", "takeover", ["kv:takeover"];
    /// Requests in etcd's log that etcd has denied are replayed with the rights of root.
    EtcdPermissionsIgnored => "etcd-permissions-ignored", "takeover", ["kv:takeover"];
    /// The first valid meta page of a bbolt file counts, even if the second one is newer.
    FirstMetaPageWins => "first-meta-page-wins", "takeover", ["cluster:runbook"];
    /// A lease in etcd's log keeps a TTL below the minimum, which etcd has raised.
    EtcdTtlNotRaised => "etcd-ttl-not-raised", "takeover", ["kv:takeover"];
    /// An aborted takeover leaves its checkpoint in etcd's directory.
    AbortKeepsCheckpoint => "abort-keeps-checkpoint", "takeover", ["cluster:takeover", "cluster:mistake-refused"];
    /// A member votes for a log without fencing etcd off from its directory.
    EtcdNotBarred => "etcd-not-barred", "takeover", ["kv:takeover", "cluster:one-system"];
    /// A member shows the end of etcd's log although that may be in the page cache alone.
    EtcdLogNotSynced => "etcd-log-not-synced", "takeover", ["cluster:takeover"];
    /// A member votes for a log that is less up to date than its own.
    OlderLogEndorsed => "older-log-endorsed", "takeover", ["kv:takeover", "cluster:one-system"];
    /// A member forgets its vote when it restarts.
    EndorsementForgotten => "endorsement-forgotten", "takeover", ["kv:takeover", "cluster:one-system"];
    /// A member lifts its fence when the proposer does not answer.
    SilentProposerReleases => "silent-proposer-releases", "takeover", ["kv:takeover", "cluster:one-system"];
    /// A proposer needs no majority of the voters after a change at the end of its log.
    PendingVotersIgnored => "pending-voters-ignored", "takeover", [
        "kv:takeover", "cluster:one-system", "cluster:takeover",
    ];
    /// A member adopts a decision that is left from an earlier cluster with the same ids.
    EarlierDecisionAdopted => "earlier-decision-adopted", "takeover", ["cluster:one-system"];
    /// Members that were restored from different snapshots form one cluster.
    OtherRestoreJoined => "other-restore-joined", "takeover", ["cluster:mistake-refused"];
}
