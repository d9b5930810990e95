//! The members of a cluster of etcd, from the files of one of them.
//!
//! The database has their names and URLs, but cannot be trusted alone: a restore of etcd 3.4 leaves the members of the
//! old cluster in it for good, and etcd 3.5 before 3.5.20 does not store promotions there. Raft's snapshots and log have
//! the true ids and kinds.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use super::database::EtcdDatabase;
use super::log::EtcdEntry;
use super::snapshot::RaftSnapshot;
use crate::backup::bbolt::FileError;
use crate::backup::snapshot::members;
use crate::state::Members;
use crate::types::{Member, MemberChange};

#[derive(Clone, PartialEq, Message)]
struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    id: u64,
    /// The member as JSON.
    #[prost(bytes = "vec", tag = "4")]
    context: Vec<u8>,
}

/// The members after the whole log.
#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdCluster {
    pub members: Members,
    /// The voters at the commit index, and after each later change.
    pub voters: Vec<BTreeSet<u64>>,
    /// The peer URLs of all of these.
    pub peer_urls: BTreeSet<String>,
}

impl EtcdCluster {
    /// Without a `snapshot` no member in the database is doubted: too many members cost availability, but too few could
    /// split the cluster.
    pub fn of(
        database: &EtcdDatabase,
        snapshot: Option<&RaftSnapshot>,
        entries: &[EtcdEntry],
        commit: u64,
    ) -> Result<EtcdCluster, FileError> {
        let changes = entries.iter().filter(|entry| !entry.is_request());
        let changes: Vec<_> =
            changes.map(|entry| Ok((entry, change_in(entry)?))).collect::<Result<_, FileError>>()?;
        let listed = applied_members(database, snapshot, &changes)?;
        let removed: BTreeSet<u64> =
            database.removed.iter().copied().filter(|id| !listed.contains_key(id)).collect();
        let members = Members::restore(listed.into_values().collect(), removed.into_iter().collect());
        let mut cluster =
            EtcdCluster { members: members.expect("no id is repeated"), ..EtcdCluster::default() };
        cluster.note(true);
        for (entry, change) in changes.iter().filter(|(entry, _)| entry.index > database.applied) {
            // etcd refuses the same changes when it applies them.
            if cluster.members.change(change).is_ok() {
                cluster.note(entry.index <= commit);
            }
        }
        // The database of etcd 3.4 may be ahead of its index, and know that a member has started since it was added.
        for started in database.members.iter().filter(|member| !member.client_urls.is_empty()) {
            cluster.members.publish(started);
        }
        Ok(cluster)
    }

    fn note(&mut self, is_committed: bool) {
        if is_committed {
            (self.voters, self.peer_urls) = Default::default();
        }
        self.voters.push(self.members.iter().filter(|it| !it.is_learner).map(|it| it.id).collect());
        self.peer_urls.extend(self.members.iter().flat_map(|member| member.peer_urls.clone()));
    }
}

pub(crate) fn change_in(entry: &EtcdEntry) -> Result<MemberChange, FileError> {
    let read = || {
        let ConfChange { kind, id, context } = ConfChange::decode(entry.data.clone()).ok()?;
        Some(match kind {
            1 => MemberChange::Remove(id),
            2 => MemberChange::Update { id, peer_urls: members::parse(&context)?.peer_urls },
            0 if members::is_promotion(&context) => MemberChange::Promote(id),
            0 | 3 => MemberChange::Add(Member { is_learner: kind == 3, ..members::parse(&context)? }),
            _ => return None,
        })
    };
    let unknown = || FileError::Damaged(format!("entry {} is an unknown membership change", entry.index));
    read().filter(|_| entry.kind == 1).ok_or_else(unknown)
}

/// The members after the entries that the database holds, by id.
fn applied_members(
    database: &EtcdDatabase,
    snapshot: Option<&RaftSnapshot>,
    changes: &[(&EtcdEntry, MemberChange)],
) -> Result<BTreeMap<u64, Member>, FileError> {
    let is_removed = |id: &u64| {
        let removes = |(entry, change): &(&EtcdEntry, _)| {
            entry.index <= database.applied && *change == MemberChange::Remove(*id)
        };
        changes.iter().any(removes) || database.removed.contains(id)
    };
    // Term 1 has no leader. Its entries add the first members.
    let founders = changes.iter().filter_map(|(entry, change)| match change {
        MemberChange::Add(member) if entry.term == 1 => Some(member),
        _ => None,
    });
    let founders = founders.filter(|member| !is_removed(&member.id));
    let mut members: BTreeMap<u64, Member> =
        founders.chain(&database.members).map(|it| (it.id, it.clone())).collect();
    let Some((index, state)) = snapshot.and_then(|it| Some((it.index, it.members()?))) else {
        return Ok(members);
    };
    let mut voters: BTreeSet<u64> = state.voters.into_iter().collect();
    let mut ids: BTreeSet<u64> = voters.iter().copied().chain(state.learners).collect();
    if let Some(id) = ids.iter().find(|id| !members.contains_key(id) && !is_removed(id)) {
        return Err(FileError::Damaged(format!("the URLs of member {id:x} are unknown; start or remove it")));
    }
    for (_, change) in changes.iter().filter(|(it, _)| index < it.index && it.index <= database.applied) {
        match change {
            MemberChange::Add(member) => ids.insert(member.id),
            MemberChange::Remove(id) => ids.remove(id),
            MemberChange::Promote(id) => voters.insert(*id),
            _ => continue,
        };
    }
    members.retain(|id, _| ids.contains(id));
    members.values_mut().for_each(|member| member.is_learner &= !voters.contains(&member.id));
    Ok(members)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::files::snapshot::ConfState;

    #[test]
    fn raft_decides_who_votes() {
        let member = |id: u64, is_learner| Member {
            id,
            peer_urls: vec![id.to_string()],
            is_learner,
            ..Member::default()
        };
        // 2 was promoted, and 9 was removed long ago.
        let members = vec![member(1, false), member(2, true), member(3, true), member(9, false)];
        let database = EtcdDatabase { applied: 10, members, ..EtcdDatabase::default() };
        let state = ConfState { voters: vec![1, 2], learners: vec![3] };
        let snapshot = RaftSnapshot { index: 5, term: 2, state: Some(state) };
        let change = |index, kind, id: u64, json: &str| {
            let data = ConfChange { kind, id, context: json.into() }.encode_to_vec().into();
            EtcdEntry { kind: 1, term: 2, index, data }
        };
        let entries = [
            change(7, 0, 3, r#"{"id":3,"peerURLs":null,"isPromote":true}"#),
            // etcd refuses a URL that is in use.
            change(11, 0, 4, r#"{"id":4,"peerURLs":["1"]}"#),
            change(12, 0, 5, r#"{"id":5,"peerURLs":["5"]}"#),
            change(13, 1, 1, ""),
        ];
        let cluster = EtcdCluster::of(&database, Some(&snapshot), &entries, 12).expect("valid");
        assert_eq!(cluster.voters, [BTreeSet::from([1, 2, 3, 5]), BTreeSet::from([2, 3, 5])]);
        assert!(cluster.peer_urls.iter().eq(["1", "2", "3", "5"]));
    }
}
