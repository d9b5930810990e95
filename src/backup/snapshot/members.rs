//! The member list as JSON, and Raft's members.

use serde_json::{Value, json};

use super::buckets::Records;
use crate::types::Member;

/// Records of the bucket `members`, by id in hexadecimal.
pub(super) fn members(members: &[Member]) -> Records {
    sorted(members.iter().map(|member| (member.id, json_of(member).to_string())))
}

/// Records of the bucket `members_removed`.
pub(super) fn removed(ids: &[u64]) -> Records {
    sorted(ids.iter().map(|id| (*id, "removed".to_owned())))
}

fn sorted(records: impl Iterator<Item = (u64, String)>) -> Records {
    let mut records: Records =
        records.map(|(id, value)| (format!("{id:x}").into_bytes(), value.into_bytes())).collect();
    records.sort();
    records
}

/// As in etcd, empty fields are left out.
pub(crate) fn json_of(member: &Member) -> Value {
    let mut json = json!({ "id": member.id, "peerURLs": member.peer_urls });
    if member.is_learner {
        json["isLearner"] = true.into();
    }
    if member.is_started() {
        json["name"] = member.name.clone().into();
    }
    if !member.client_urls.is_empty() {
        json["clientURLs"] = member.client_urls.clone().into();
    }
    json
}

pub(crate) fn parse(json: &[u8]) -> Option<Member> {
    from_json(&serde_json::from_slice(json).ok()?)
}

/// Reads the page `/members` of a peer port.
pub(crate) fn parse_list(json: &[u8]) -> Option<Vec<Member>> {
    serde_json::from_slice::<Value>(json).ok()?.as_array()?.iter().map(from_json).collect()
}

fn from_json(json: &Value) -> Option<Member> {
    let urls = |urls: &Value| {
        urls.as_array()?.iter().map(|url| url.as_str().map(str::to_owned)).collect::<Option<Vec<_>>>()
    };
    Some(Member {
        id: json["id"].as_u64()?,
        name: json["name"].as_str().unwrap_or_default().to_owned(),
        peer_urls: urls(&json["peerURLs"])?,
        client_urls: urls(&json["clientURLs"]).unwrap_or_default(),
        is_learner: json["isLearner"] == true,
        ..Member::default()
    })
}

/// Whether the context of a change in etcd's log promotes a learner.
pub(crate) fn is_promotion(json: &[u8]) -> bool {
    serde_json::from_slice::<Value>(json).is_ok_and(|json| json["isPromote"] == true)
}

/// Raft's voters and learners.
pub(super) fn raft_members(members: &[Member]) -> String {
    let ids = |learners: bool| {
        let ids = members.iter().filter(|member| member.is_learner == learners).map(|member| member.id);
        ids.collect::<Vec<u64>>()
    };
    let mut json = json!({ "voters": ids(false), "auto_leave": false });
    if members.iter().any(|member| member.is_learner) {
        json["learners"] = ids(true).into();
    }
    json.to_string()
}
