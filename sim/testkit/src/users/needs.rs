//! The table of what each RPC needs while authentication is enabled (etcd:A4, etcd:A8–A10, etcd:C6, etcd:T14,
//! etcd:MA14).

use std::collections::{BTreeMap, BTreeSet};

use etched_proto::etcdserverpb as pb;
use pb::request_op::Request as Op;

use super::Range;
use crate::Request;

/// The keys that are attached to each lease. A lease without keys may be missing.
pub type LeaseKeys = BTreeMap<i64, BTreeSet<Vec<u8>>>;

/// A condition for an RPC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// A valid token.
    Token,
    /// The same, of a user that exists. A certificate can name one that does not.
    User,
    /// The role root.
    Root,
    /// To be this user, or the role root.
    SameUser(String),
    /// This role, or the role root.
    OwnRole(String),
    /// Read access to all keys of a range.
    Read(Range),
    /// Write access to all keys of a range.
    Write(Range),
}
use Need::{OwnRole, Read, Root, SameUser, Token, User, Write};

/// An RPC that is no [`Request`], with the part of its message that decides about permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rpc {
    /// Watch, one create request.
    Watch(Range),
    /// Election.Leader, by name.
    Leader(Vec<u8>),
    /// Election.Observe, by name.
    Observe(Vec<u8>),
    /// One message of LeaseKeepAlive.
    LeaseKeepAlive(i64),
    /// LeaseTimeToLive, with or without keys.
    LeaseTimeToLive(i64, bool),
    /// LeaseLeases.
    LeaseLeases,
    /// AuthStatus.
    AuthStatus,
    /// UserGet.
    UserGet(String),
    /// UserList.
    UserList,
    /// RoleGet.
    RoleGet(String),
    /// RoleList.
    RoleList,
    /// MemberList, linearizable or not.
    MemberList(bool),
    /// MemberAdd.
    MemberAdd,
    /// MemberRemove.
    MemberRemove,
    /// MemberUpdate.
    MemberUpdate,
    /// MemberPromote.
    MemberPromote,
    /// Status.
    Status,
    /// Alarm with action GET.
    AlarmGet,
    /// Alarm with action ACTIVATE or DEACTIVATE.
    AlarmChange,
    /// Defragment.
    Defragment,
    /// Hash.
    Hash,
    /// HashKV.
    HashKv,
    /// Snapshot.
    Snapshot,
    /// MoveLeader.
    MoveLeader,
    /// Downgrade.
    Downgrade,
}

impl Rpc {
    /// All conditions for the RPC. None: it is open to everyone.
    pub fn needs(&self, leases: &LeaseKeys) -> Vec<Need> {
        match self {
            Rpc::AuthStatus => Vec::new(),
            Rpc::Status | Rpc::AlarmGet | Rpc::MemberList(_) => vec![Token],
            Rpc::LeaseTimeToLive(_, false) => vec![User],
            Rpc::LeaseKeepAlive(id) => with_user(keys_of(leases, *id).map(Write)),
            Rpc::LeaseTimeToLive(id, true) => with_user(keys_of(leases, *id).map(Read)),
            Rpc::LeaseLeases => with_user(leases.keys().flat_map(|id| keys_of(leases, *id)).map(Read)),
            Rpc::Watch((key, end)) => {
                vec![Read((if key.is_empty() { vec![0] } else { key.clone() }, end.clone()))]
            }
            Rpc::Leader(name) | Rpc::Observe(name) => vec![Read(queue(name))],
            Rpc::UserGet(name) => vec![SameUser(name.clone())],
            Rpc::RoleGet(name) => vec![OwnRole(name.clone())],
            Rpc::UserList | Rpc::RoleList => vec![Root],
            Rpc::MemberAdd | Rpc::MemberRemove | Rpc::MemberUpdate | Rpc::MemberPromote => vec![Root],
            Rpc::AlarmChange | Rpc::Defragment | Rpc::Hash | Rpc::HashKv => vec![Root],
            Rpc::Snapshot | Rpc::MoveLeader | Rpc::Downgrade => vec![Root],
        }
    }

    /// Whether the response reflects everything that was committed before the request.
    pub fn is_linearizable(&self) -> bool {
        matches!(
            self,
            Rpc::AuthStatus
                | Rpc::UserGet(_)
                | Rpc::UserList
                | Rpc::RoleGet(_)
                | Rpc::RoleList
                | Rpc::Leader(_)
                | Rpc::Observe(_)
        )
    }
}

impl Request {
    /// All conditions for the request.
    pub fn needs(&self, leases: &LeaseKeys) -> Vec<Need> {
        match self {
            Request::Range(range) => vec![Read(range_of(&range.key, &range.range_end))],
            Request::Put(put) => needs_of_put(put, leases),
            Request::DeleteRange(delete) => needs_of_delete(delete),
            Request::Txn(txn) => needs_of_txn(txn, leases),
            Request::Compact(_) => vec![Root],
            Request::LeaseGrant(_) => vec![User],
            Request::LeaseRevoke(revoke) => with_user(keys_of(leases, revoke.id).map(Write)),
        }
    }
}

/// The keys of all clients that queue for a lock or an election.
pub fn queue(name: &[u8]) -> Range {
    ([name, b"/"].concat(), [name, b"0"].concat())
}

fn with_user(needs: impl Iterator<Item = Need>) -> Vec<Need> {
    std::iter::once(User).chain(needs).collect()
}

fn range_of(key: &[u8], end: &[u8]) -> Range {
    (key.to_vec(), end.to_vec())
}

fn keys_of(leases: &LeaseKeys, id: i64) -> impl Iterator<Item = Range> {
    leases.get(&id).into_iter().flatten().map(|key| (key.clone(), Vec::new()))
}

fn needs_of_put(put: &pb::PutRequest, leases: &LeaseKeys) -> Vec<Need> {
    let key = range_of(&put.key, b"");
    let mut needs = vec![Write(key.clone())];
    needs.extend(keys_of(leases, put.lease).map(Write));
    needs.extend(put.prev_kv.then_some(Read(key)));
    needs
}

fn needs_of_delete(delete: &pb::DeleteRangeRequest) -> Vec<Need> {
    let range = range_of(&delete.key, &delete.range_end);
    if delete.prev_kv { vec![Write(range.clone()), Read(range)] } else { vec![Write(range)] }
}

/// Both branches count, whichever runs.
fn needs_of_txn(txn: &pb::TxnRequest, leases: &LeaseKeys) -> Vec<Need> {
    let compares = txn.compare.iter().map(|compare| Read(range_of(&compare.key, &compare.range_end)));
    let mut needs: Vec<Need> = compares.collect();
    for op in txn.success.iter().chain(&txn.failure) {
        match &op.request {
            Some(Op::RequestRange(range)) => needs.push(Read(range_of(&range.key, &range.range_end))),
            Some(Op::RequestPut(put)) => needs.extend(needs_of_put(put, leases)),
            Some(Op::RequestDeleteRange(delete)) => needs.extend(needs_of_delete(delete)),
            Some(Op::RequestTxn(nested)) => needs.extend(needs_of_txn(nested, leases)),
            None => {}
        }
    }
    needs
}
