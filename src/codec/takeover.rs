//! The status of a member that takes over from etcd, as JSON. It is the page `/takeover` of the peer port, and the file
//! `member/takeover`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The last entry of etcd's log. A greater one is more up to date.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    pub term: u64,
    pub index: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// etcd's ids.
    pub cluster_id: u64,
    pub member_id: u64,
    pub stage: Stage,
    pub log: LogEnd,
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
    /// It takes part in neither cluster, and is free to endorse a log.
    NonVoting,
    /// The same, but it endorses none.
    Aborting,
    /// It has barred etcd, and proposes its own log. No attempt outlives its process.
    Proposing {
        attempt: u64,
    },
    /// It has barred etcd, and is bound until it hears that the attempt is over.
    Endorsing {
        proposer: u64,
        attempt: u64,
    },
    Done(Decision),
}

impl Stage {
    pub fn name(&self) -> &'static str {
        match self {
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
    /// The term of the new cluster's first state.
    pub term: u64,
    pub restored: Option<u64>,
    /// Id and peer URLs of each member.
    pub members: Vec<(u64, Vec<String>)>,
}
