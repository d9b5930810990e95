//! The status of a member that takes over from etcd, as JSON. It is the page `/takeover` of the peer port, and the file
//! `member/takeover`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The file in `member/` with an endorsement or the decision.
pub const RECORD: &str = "takeover";

/// The last entry of etcd's log. A greater one is more up to date.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    pub term: u64,
    pub index: u64,
}

/// Checksums of some committed requests in etcd's log, by index. A cluster that is restored or created again has the
/// same ids, and reuses terms and indexes, but not requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample(pub BTreeMap<u64, u32>);

impl Sample {
    /// Whether both logs belong to one history. `None` if the samples share no index.
    pub fn agrees_with(&self, other: &Sample) -> Option<bool> {
        let shared = self.0.iter().filter_map(|(index, own)| Some(other.0.get(index)? == own));
        shared.reduce(|all, one| all && one)
    }
}

/// Release 0.1.2 ignores the fields that have a default, and does not write them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// etcd's ids.
    pub cluster_id: u64,
    pub member_id: u64,
    pub stage: Stage,
    /// The proposer has not finished its import, or the endorser has not heard that it has. Such an endorsement may be
    /// taken back, so no decision rests on it.
    #[serde(default)]
    pub is_provisional: bool,
    pub log: LogEnd,
    /// The entries up to here are known to be committed.
    #[serde(default)]
    pub commit: u64,
    #[serde(default)]
    pub sample: Sample,
    /// A hash of the data, if the directory was restored and has not been used since.
    pub restored: Option<u64>,
    /// The voters at the commit index of the log, and after each later change.
    pub voters: Vec<BTreeSet<u64>>,
    /// Of all members that this one has heard of.
    pub peer_urls: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// It runs etcd, so its log may be longer than it says. It is ready once it agrees to the switch.
    Hosting {
        is_ready: bool,
    },
    /// It takes part in neither cluster, and is free to endorse a log.
    NonVoting,
    /// The same, but it endorses none.
    Aborting,
    /// It has barred etcd, and proposes its own log. No attempt outlives its process.
    Proposing {
        attempt: u64,
    },
    /// It has barred etcd. Unless that is provisional, it is bound until it learns that the attempt is over.
    Endorsing {
        proposer: u64,
        attempt: u64,
    },
    Done(Decision),
}

impl Stage {
    pub fn decision(&self) -> Option<&Decision> {
        match self {
            Stage::Done(decision) => Some(decision),
            _ => None,
        }
    }

    pub fn name(&self) -> &'static str {
        match self {
            Stage::Hosting { .. } => "hosting",
            Stage::NonVoting => "non_voting",
            Stage::Aborting => "aborting",
            Stage::Proposing { .. } => "proposing",
            Stage::Endorsing { .. } => "endorsing",
            Stage::Done(_) => "done",
        }
    }
}

/// The log that was chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The member that had it.
    pub proposer: u64,
    /// The id by which the members know their new cluster. Clients see etcd's.
    pub attempt: u64,
    pub log: LogEnd,
    #[serde(default)]
    pub sample: Sample,
    /// The term of the new cluster's first state.
    pub term: u64,
    pub restored: Option<u64>,
    /// Id and peer URLs of each member.
    pub members: Vec<(u64, Vec<String>)>,
}
