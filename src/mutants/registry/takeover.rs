//! The mutants of the takeover from etcd.

mutants! {
    /// A member shows the end of etcd's log although that may be in the page cache alone.
    EtcdLogNotSynced => "etcd-log-not-synced", "takeover", ["cluster:takeover"];
    /// A member votes for a log that is less up to date than its own.
    OlderLogEndorsed => "older-log-endorsed", "takeover", ["kv:takeover", "cluster:one-system"];
    /// A member adopts a decision that is left from an earlier cluster with the same ids.
    EarlierDecisionAdopted => "earlier-decision-adopted", "takeover", ["cluster:one-system"];
}
