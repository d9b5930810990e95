//! Raft memberships: voters, learners, the log position of the membership, and the command in the same log entry.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::Blob;
use super::frame::{self, Kind};
use super::{CodecError, decode_exact};
use crate::types::LogPosition;

const SUBJECT: &str = "membership";

/// A Raft membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// Position of the log entry that holds the membership. `None` inside that entry and before the first.
    pub log: Option<LogPosition>,
    /// Member ids of the voters. Two sets during a joint change.
    pub configs: Vec<BTreeSet<u64>>,
    /// Member ids of the learners.
    pub learners: BTreeSet<u64>,
    /// The encoded envelope of the command that the log entry also holds; empty without one.
    pub command: Bytes,
}

#[derive(Serialize, Deserialize)]
struct MembershipV1<'a> {
    log: Option<(u64, u64, u64)>,
    configs: Vec<BTreeSet<u64>>,
    learners: BTreeSet<u64>,
    #[serde(borrow)]
    command: Blob<'a>,
}

/// Encodes a membership in its frame.
pub fn encode(membership: &Membership) -> Bytes {
    let log = membership.log.map(|at| (at.term, at.leader, at.index));
    let (configs, learners) = (membership.configs.clone(), membership.learners.clone());
    let mirror = MembershipV1 { log, configs, learners, command: Blob(&membership.command) };
    frame::of(Kind::Membership, &mirror).into()
}

/// Decodes the frame that fills `bytes` exactly.
pub fn decode(bytes: &[u8]) -> Result<Membership, CodecError> {
    let payload = frame::expect(SUBJECT, Kind::Membership, bytes)?;
    let MembershipV1 { log, configs, learners, command } = decode_exact(SUBJECT, payload)?;
    let log = log.map(|(term, leader, index)| LogPosition { term, leader, index });
    Ok(Membership { log, configs, learners, command: Bytes::copy_from_slice(command.0) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let membership = Membership {
            log: Some(LogPosition { term: 3, leader: 0, index: 9 }),
            configs: vec![BTreeSet::from([1, 300])],
            learners: BTreeSet::from([7]),
            command: Bytes::from_static(b"c"),
        };
        let bytes = encode(&membership);
        let hex: String = bytes[frame::HEAD_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "01030009010201fb2c0101070163");
        assert_eq!(decode(&bytes), Ok(membership));
        assert!(decode(&bytes[1..]).is_err());
    }
}
