//! A snapshot of etcd's Raft: its record in the log, and its file.

use bytes::Bytes;
use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(super) struct ConfState {
    #[prost(uint64, repeated, tag = "1")]
    pub voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    pub learners: Vec<u64>,
}

/// A file `*.snap`, and the snapshot in it: each has the next message in its second field.
#[derive(Clone, PartialEq, Message)]
struct Wrapper {
    #[prost(bytes = "bytes", tag = "2")]
    inner: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct SnapshotData {
    #[prost(bytes = "bytes", tag = "1")]
    v2_store: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct SnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    state: Option<ConfState>,
}

/// A snapshot as the log notes it. Each log begins with one at index 0.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RaftSnapshot {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// etcd 3.4 has it in the snapshot's file alone.
    #[prost(message, optional, tag = "3")]
    pub(super) state: Option<ConfState>,
}

impl RaftSnapshot {
    /// The name of its file in `member/snap`.
    pub fn file_name(&self) -> String {
        format!("{:016x}-{:016x}.snap", self.term, self.index)
    }

    /// Takes the members from its file. Returns the JSON of the v2 store.
    pub fn complete(&mut self, file: Bytes) -> Bytes {
        let unwrap = |bytes: Bytes| Wrapper::decode(bytes).unwrap_or_default().inner;
        let snapshot = unwrap(file);
        let state = SnapshotMetadata::decode(unwrap(snapshot.clone())).ok().and_then(|it| it.state);
        self.state = self.state.take().or(state);
        SnapshotData::decode(snapshot).unwrap_or_default().v2_store
    }

    /// Raft's members, if they are known.
    pub(super) fn members(&self) -> Option<ConfState> {
        self.state
            .clone()
            .filter(|state| !state.voters.is_empty())
            .or((self.index == 0).then(ConfState::default))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::state::members::id::member_id;

    #[test]
    fn a_snapshot_file_of_etcd_has_the_ids() {
        let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/runbooks/etcd-3.4.tar.gz");
        let mut snapshot = RaftSnapshot { index: 3, term: 1, state: None };
        let name = format!("d0/member/snap/{}", snapshot.file_name());
        let file =
            std::process::Command::new("tar").args(["xzOf", archive, &name]).output().expect("tar runs");
        assert!(snapshot.complete(file.stdout.into()).starts_with(b"{\"Root\""));
        let id = |port| member_id(&[format!("http://127.0.0.1:{port}")], "etcd-cluster");
        let voters: BTreeSet<u64> = snapshot.members().expect("known").voters.into_iter().collect();
        assert_eq!(voters, (9380..=9382).map(id).collect());
    }
}
