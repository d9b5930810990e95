//! openraft's types and settings, and conversions between openraft's types and this project's.

use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use openraft::entry::RaftPayload;
use openraft::impls::BoxedErrorSource;
use openraft::impls::leader_id_std::LeaderId;
use openraft::vote::RaftLeaderId;
use openraft::{RaftTypeConfig, SnapshotPolicy};

use super::runtime::RaftRuntime;
use crate::runtime::Runtime;
use crate::store::codec::CodecError;
use crate::store::codec::membership::{self, Membership as MembershipBytes};
use crate::types::{LogEntry, LogPosition, Payload, Vote};

/// openraft's type configuration on runtime `R`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig<R>(PhantomData<R>);

/// An encoded envelope: the payload of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal(pub Bytes);

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} B", self.0.len())
    }
}

/// The content of a log entry. Unlike openraft's own type it holds a membership together with the command that
/// changes the member list, so both take effect at the same position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryPayload {
    /// A leader's first entry.
    Blank,
    /// A command.
    Normal(Proposal),
    /// A membership, with a command in the same entry.
    Membership(Membership, Option<Proposal>),
    /// Stands for a committed payload that the state machine has yet to read from the log.
    Unread,
}

impl fmt::Display for EntryPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EntryPayload::Blank => f.write_str("blank"),
            EntryPayload::Unread => f.write_str("unread"),
            EntryPayload::Normal(proposal) => proposal.fmt(f),
            EntryPayload::Membership(membership, _) => membership.fmt(f),
        }
    }
}

impl RaftPayload for EntryPayload {
    type D = Proposal;
    type Membership = Membership;

    fn blank() -> Self {
        EntryPayload::Blank
    }

    fn with_normal(self, proposal: Proposal) -> Self {
        match self {
            EntryPayload::Membership(membership, _) => EntryPayload::Membership(membership, Some(proposal)),
            EntryPayload::Blank | EntryPayload::Normal(_) | EntryPayload::Unread => {
                EntryPayload::Normal(proposal)
            }
        }
    }

    fn with_membership(self, membership: Membership) -> Self {
        let command = match self {
            EntryPayload::Blank | EntryPayload::Unread => None,
            EntryPayload::Normal(proposal) => Some(proposal),
            EntryPayload::Membership(_, command) => command,
        };
        EntryPayload::Membership(membership, command)
    }

    fn get_membership(&self) -> Option<Membership> {
        match self {
            EntryPayload::Membership(membership, _) => Some(membership.clone()),
            EntryPayload::Blank | EntryPayload::Normal(_) | EntryPayload::Unread => None,
        }
    }
}

/// The state machine's response to openraft. It is empty: a member responds to its clients when it applies
/// their entries itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoResponse;

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no response")
    }
}

pub type CommittedLeaderId = <LeaderId<u64, u64> as RaftLeaderId>::Committed;
pub type LogId = openraft::LogId<CommittedLeaderId>;
pub type RaftVote = openraft::Vote<LeaderId<u64, u64>>;
pub type Entry = openraft::Entry<CommittedLeaderId, EntryPayload>;
pub type Membership = openraft::Membership<u64, ()>;
pub type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;
pub type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;

impl<R: Runtime> RaftTypeConfig for TypeConfig<R> {
    type D = Proposal;
    type R = NoResponse;
    type NodeId = u64;
    /// Empty: peer URLs are in the replicated state, because they change without a membership change.
    type Node = ();
    type Term = u64;
    /// One leader per term, so the term in response headers identifies a leader.
    type LeaderId = LeaderId<u64, u64>;
    type Vote = RaftVote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, ()>;
    type Payload = EntryPayload;
    type Entry = Entry;
    type AsyncRuntime = RaftRuntime<R>;
    type Responder<T>
        = openraft::impls::ProgressResponder<Self, T>
    where
        T: Send + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: Send + 'static;
    type ErrorSource = BoxedErrorSource;
}

/// openraft's longest election timeout, in percent of Etched's. It is also the length of a leader's lease.
const LEASE_PERCENT: u32 = 65;

/// openraft's settings for heartbeats every `heartbeat_ms` and an election timeout T of `election_ms`.
///
/// openraft's leader lease lasts `election_timeout_max`, and a follower campaigns after the lease plus its
/// own random timeout. With random timeouts of 0.45–0.65 T, that is 1.1–1.3 T after the last message of its
/// leader: behind the turns of `leadership/following`, which begin at T.
pub fn raft_config(heartbeat_ms: u64, election_ms: u64) -> openraft::Config {
    openraft::Config {
        cluster_name: "etched".to_string(),
        heartbeat_interval: heartbeat_ms,
        election_timeout_min: election_ms * 45 / 100,
        election_timeout_max: election_ms * u64::from(LEASE_PERCENT) / 100,
        max_payload_entries: 1024,
        max_append_entries: Some(4096),
        snapshot_policy: SnapshotPolicy::Never,
        // The checkpoint task purges the log, only behind the durable checkpoint.
        max_in_snapshot_log_to_keep: u64::MAX / 4,
        purge_batch_size: 1,
        replication_lag_threshold: u64::MAX / 4,
        // Each commit takes a place until it is applied, and a full queue stops the heartbeats.
        state_machine_channel_size: Some(32_768),
        // The default grows to a second, and a member that returns waits for it twice: before its first append, and
        // before the next one in the pipeline.
        backoff: Some("200ms 200ms 200ms".to_owned()),
        enable_pre_vote: Some(true),
        // A restarted leader must win an election again: its commit index is not durable.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        ..openraft::Config::default()
    }
}

/// A position as openraft's log id. `leader` is left out: the term identifies the leader.
pub fn log_id(position: LogPosition) -> LogId {
    LogId::new(CommittedLeaderId::new(position.term), position.index)
}

/// openraft's log id as a position.
pub fn position(log_id: &LogId) -> LogPosition {
    LogPosition { term: log_id.leader_id.term, leader: 0, index: log_id.index }
}

/// A vote as openraft's type. `None` without a candidate, which openraft cannot represent.
pub fn raft_vote(vote: Vote) -> Option<RaftVote> {
    let leader_id = LeaderId::new(vote.term, vote.voted_for?);
    Some(RaftVote { leader_id, committed: vote.committed })
}

/// openraft's vote as this project's type.
pub fn vote(vote: &RaftVote) -> Vote {
    let LeaderId { term, voted_for } = vote.leader_id;
    Vote { term, voted_for: Some(voted_for), committed: vote.committed }
}

/// openraft's entry as an entry of the write-ahead log.
pub fn log_entry(entry: Entry) -> LogEntry {
    let payload = match entry.payload {
        EntryPayload::Unread => unreachable!("only the state machine gets unread entries"),
        EntryPayload::Blank => Payload::Blank,
        EntryPayload::Normal(proposal) => Payload::Command(proposal.0),
        EntryPayload::Membership(membership, command) => {
            let command = command.map_or_else(Bytes::new, |proposal| proposal.0);
            Payload::Membership(encode_membership(&membership, command))
        }
    };
    LogEntry { position: position(&entry.log_id), payload }
}

/// An entry of the write-ahead log as openraft's.
pub fn raft_entry(entry: LogEntry) -> Result<Entry, CodecError> {
    let payload = match entry.payload {
        Payload::Blank => EntryPayload::Blank,
        Payload::Command(bytes) => EntryPayload::Normal(Proposal(bytes)),
        Payload::Membership(bytes) => {
            let decoded = membership::decode(&bytes)?;
            let command = Some(decoded.command.clone()).filter(|command| !command.is_empty());
            EntryPayload::Membership(membership_of(decoded), command.map(Proposal))
        }
    };
    Ok(Entry { log_id: log_id(entry.position), payload })
}

/// Encodes a membership and a command (empty: none) for a log entry.
pub fn encode_membership(membership: &Membership, command: Bytes) -> Bytes {
    let configs = membership.get_joint_config().clone();
    let learners = membership.non_write_voter_ids().collect();
    membership::encode(&MembershipBytes { log: None, configs, learners, command })
}

/// Encodes a membership and the position of its entry, for checkpoints and snapshots.
pub fn encode_stored(stored: &StoredMembership) -> Bytes {
    let membership = stored.membership();
    let configs = membership.get_joint_config().clone();
    let learners = membership.non_write_voter_ids().collect();
    let log = stored.log_id().as_ref().map(position);
    membership::encode(&MembershipBytes { log, configs, learners, command: Bytes::new() })
}

/// Decodes the membership of a checkpoint or snapshot.
pub fn decode_stored(bytes: &[u8]) -> Result<StoredMembership, CodecError> {
    let decoded = membership::decode(bytes)?;
    let log_id = decoded.log.map(log_id);
    Ok(StoredMembership::new(log_id, membership_of(decoded)))
}

fn membership_of(decoded: MembershipBytes) -> Membership {
    let nodes: Vec<u64> = decoded.configs.iter().flatten().chain(&decoded.learners).copied().collect();
    Membership::new_with_defaults(decoded.configs, nodes)
}
