//! The members of a cluster of etcd, from the files of one of them.
//!
//! The database has their names and URLs, but cannot be trusted alone: a restore of etcd 3.4 leaves the members of the
//! old cluster in it for good, and writes the new ones to the log only. Raft's snapshots and log have the true ids.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use super::{buckets, members};
use crate::bbolt::{FileError, Reader, Source};
use crate::types::Member;

/// The type of a change that removes a member.
const REMOVE: i32 = 1;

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

#[derive(Clone, PartialEq, Message)]
struct ConfState {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    learners: Vec<u64>,
}

/// A file `*.snap`, and the snapshot in it: each has the next message in its second field.
#[derive(Clone, PartialEq, Message)]
struct Wrapper {
    #[prost(bytes = "vec", tag = "2")]
    inner: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct SnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    state: Option<ConfState>,
}

/// A snapshot as the log notes it. It has the members from etcd 3.5 on.
#[derive(Clone, PartialEq, Message)]
struct LoggedSnapshot {
    #[prost(message, optional, tag = "3")]
    state: Option<ConfState>,
}

#[derive(Clone, PartialEq, Message)]
struct LogMetadata {
    #[prost(uint64, tag = "1")]
    member_id: u64,
}

/// What etcd's log and snapshots say of its members.
#[derive(Debug, Default)]
pub(crate) struct EtcdCluster {
    /// Id of the member that has written the log.
    pub owner: Option<u64>,
    /// The first members that were not removed, if the log goes back that far.
    founders: BTreeMap<u64, Member>,
    /// Ids that Raft has known at some time.
    ids: BTreeSet<u64>,
    /// Whether `ids` began with a whole membership.
    has_base: bool,
}

impl EtcdCluster {
    pub(super) fn note_metadata(&mut self, record: &[u8]) {
        self.owner = LogMetadata::decode(record).ok().map(|metadata| metadata.member_id);
    }

    pub(super) fn note_change(&mut self, term: u64, change: &[u8]) {
        let Ok(ConfChange { kind, id, context }) = ConfChange::decode(change) else { return };
        if kind == REMOVE {
            self.founders.remove(&id);
            return;
        }
        self.ids.insert(id);
        // Term 1 has no leader. Its entries add the first members.
        if term == 1 {
            self.founders.extend(members::parse(&context).map(|member| (id, member)));
            self.has_base = true;
        }
    }

    pub(super) fn note_logged_snapshot(&mut self, record: &[u8]) {
        self.note_state(LoggedSnapshot::decode(record).ok().and_then(|snapshot| snapshot.state));
    }

    /// Notes a file `member/snap/*.snap`.
    pub fn note_snapshot_file(&mut self, file: &[u8]) {
        let unwrap = |bytes: &[u8]| Wrapper::decode(bytes).unwrap_or_default().inner;
        self.note_state(SnapshotMetadata::decode(&unwrap(&unwrap(file))[..]).ok().and_then(|it| it.state));
    }

    fn note_state(&mut self, state: Option<ConfState>) {
        let ConfState { voters, learners } = state.unwrap_or_default();
        self.has_base |= !voters.is_empty();
        self.ids.extend(voters.into_iter().chain(learners));
    }

    /// The members, by id. Unless the whole log was noted, none in the database is doubted: too many members cost
    /// availability, but too few could split the cluster.
    pub fn members<S: Source + ?Sized>(
        &self,
        database: &S,
        is_log_whole: bool,
    ) -> Result<Vec<Member>, FileError> {
        let (reader, mut found) = (Reader::open(database)?, self.founders.clone());
        if let Some((_, bucket)) =
            reader.buckets()?.iter().find(|(name, _)| name == buckets::MEMBERS.as_bytes())
        {
            reader.for_each(bucket, |key, value| {
                let unreadable =
                    || FileError::Damaged(format!("the member {} cannot be read", key.escape_ascii()));
                let member = members::parse(value).ok_or_else(unreadable)?;
                found.insert(member.id, member);
                Ok(())
            })?;
        }
        found.retain(|id, _| self.ids.contains(id) || !(is_log_whole && self.has_base));
        Ok(found.into_values().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::id::member_id;

    #[test]
    fn a_snapshot_file_of_etcd_has_the_ids() {
        let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/runbooks/etcd-3.4.tar.gz");
        let name = "d0/member/snap/0000000000000001-0000000000000003.snap";
        let file =
            std::process::Command::new("tar").args(["xzOf", archive, name]).output().expect("tar runs");
        let mut cluster = EtcdCluster::default();
        cluster.note_snapshot_file(&file.stdout);
        let id = |port| member_id(&[format!("http://127.0.0.1:{port}")], "etcd-cluster");
        assert_eq!(cluster.ids, (9380..=9382).map(id).collect());
    }
}
