//! Log entries and state as JSON values. Byte strings are text if they are UTF-8, else `{"hex": ...}`.
//! Ids of members are hexadecimal, as etcd prints them.

pub mod auth;
pub mod command;
pub mod v2;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::store::codec::membership::Membership;
use crate::types::{Alarm, LogPosition, Member, Vote};

pub fn bytes(bytes: &[u8]) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => json!({ "hex": data_encoding::HEXLOWER.encode(bytes) }),
    }
}

pub fn position(at: LogPosition) -> Value {
    json!({ "index": at.index, "term": at.term, "leader": format!("{:x}", at.leader) })
}

pub fn vote(vote: &Vote) -> Value {
    let candidate = vote.voted_for.map(|id| format!("{id:x}"));
    json!({ "term": vote.term, "voted_for": candidate, "committed": vote.committed })
}

pub fn member(member: &Member) -> Value {
    json!({
        "id": format!("{:x}", member.id),
        "name": member.name,
        "peer_urls": member.peer_urls,
        "client_urls": member.client_urls,
        "is_learner": member.is_learner,
    })
}

pub fn alarm(alarm: &Alarm) -> Value {
    json!({
        "alarm": alarm.kind.to_string(),
        "member": format!("{:x}", alarm.member),
        "cause": format!("{:?}", alarm.cause),
    })
}

pub fn membership(membership: &Membership) -> Value {
    let ids =
        |ids: &BTreeSet<u64>| -> Value { ids.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().into() };
    let voters: Vec<Value> = membership.configs.iter().map(ids).collect();
    json!({ "voters": voters, "learners": ids(&membership.learners) })
}
