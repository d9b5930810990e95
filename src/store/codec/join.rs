//! The question of a process that joins an existing cluster, and the answer of a member.

use serde::{Deserialize, Serialize};

use super::frame::{self, Kind};
use super::mirror::{Mirror, mirror};
use super::wire_types::MemberV1;
use super::{CodecError, decode_exact};
use crate::types::Member;

/// The question of a process that joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The peer URLs of the process. A member that has not started yet must have them.
    pub peer_urls: Vec<String>,
    /// The id of the new member that replaces the one with these URLs, which has lost its data. `None` if the process
    /// does not ask for that.
    pub replacement: Option<u64>,
}

/// The cluster, for a process that joins it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The cluster's id.
    pub cluster_id: u64,
    /// All members. Only ids, names, peer URLs and kinds are sent.
    pub members: Vec<Member>,
}

mirror! {
    struct ClusterV1 for Cluster {
        cluster_id: u64,
        members: Vec<MemberV1>,
    }
}

/// Encodes the question.
pub fn encode_question(question: &Question) -> Vec<u8> {
    frame::of(Kind::JoinQuestion, question)
}

/// Decodes the payload of a question's frame.
pub fn decode_question(payload: &[u8]) -> Result<Question, CodecError> {
    decode_exact("join question", payload)
}

/// Encodes the answer: the cluster, or the reason why the process cannot join it.
pub fn encode_answer(answer: &Result<Cluster, String>) -> Vec<u8> {
    let member = |member: &Member| {
        let Member { id, name, peer_urls, is_learner, .. } = member.clone();
        MemberV1::of(&Member { id, name, peer_urls, is_learner, ..Member::default() })
    };
    let mirror = answer.as_ref().map(|cluster| ClusterV1 {
        cluster_id: cluster.cluster_id,
        members: cluster.members.iter().map(member).collect(),
    });
    frame::of(Kind::JoinAnswer, &mirror)
}

/// Decodes the payload of an answer's frame.
pub fn decode_answer(payload: &[u8]) -> Result<Result<Cluster, String>, CodecError> {
    let mirror: Result<ClusterV1, String> = decode_exact("join answer", payload)?;
    Ok(mirror.map(Mirror::restore))
}
