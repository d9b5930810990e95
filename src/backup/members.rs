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

/// Reads the id, name, peer URLs and kind of a member.
pub(super) fn parse(json: &[u8]) -> Option<Member> {
    let json: Value = serde_json::from_slice(json).ok()?;
    let urls = json["peerURLs"].as_array()?.iter().map(|url| url.as_str().map(str::to_owned));
    Some(Member {
        id: json["id"].as_u64()?,
        name: json["name"].as_str().unwrap_or_default().to_owned(),
        peer_urls: urls.collect::<Option<_>>()?,
        is_learner: json["isLearner"] == true,
        ..Member::default()
    })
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
