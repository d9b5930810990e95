//! Commands that are replicated through the Raft log.

use super::{
    AlarmChange, AuthCommand, Caller, CompactionRequest, DeleteRangeRequest, DowngradeStep, LeaseId, Member,
    MemberChange, PutRequest, Raise, RequestOp, RuleChange, SettingsRecord, TxnRequest,
};

/// Space that a put needs besides its key and value (etcd:MA4).
const PUT_BYTES: usize = 256;
/// Space that a lease needs (etcd:MA4).
const LEASE_BYTES: usize = 64;

/// Identifies one proposal uniquely over the lifetime of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    /// Id of the proposing member.
    pub member: u64,
    /// The proposing member's incarnation: counts the starts of its data directory.
    pub incarnation: u64,
    /// Counts the proposals of that incarnation, from 1.
    pub sequence: u64,
}

/// A command with its origin. Contains everything that apply depends on besides the state, so all
/// members apply it alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// Finds the pending proposal on the member that made it.
    pub request_id: RequestId,
    /// The client's user. `None` for clients without a token and for commands of members.
    pub caller: Option<Caller>,
    /// The client's id and the write's sequence number, for exactly-once retries.
    pub client: Option<(u64, u64)>,
    /// The change itself.
    pub command: Command,
}

/// A change of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// KV.Put.
    Put(PutRequest),
    /// KV.DeleteRange.
    DeleteRange(DeleteRangeRequest),
    /// KV.Txn that writes or contains a nested transaction.
    Txn(TxnRequest),
    /// KV.Compact.
    Compaction(CompactionRequest),
    /// A member publishes its name, client URLs and data directory (etcd:CL11).
    Publish(Member),
    /// Lease.LeaseGrant. The proposing member has chosen the id.
    LeaseGrant {
        /// Never 0.
        id: i64,
        /// Time to live in seconds.
        ttl: i64,
    },
    /// Lease.LeaseRevoke: removes the lease and its keys under one revision.
    LeaseRevoke {
        /// The lease.
        id: i64,
    },
    /// The leader advances the lease clock.
    LeaseTick(LeaseTick),
    /// A change of users or roles.
    Auth(AuthCommand),
    /// A change of the member list, in the same log entry as the change of Raft's membership.
    Members(MemberChange),
    /// The leader reports how far members have acknowledged the log: pairs of member id and index.
    Acknowledged(Vec<(u64, u64)>),
    /// All members support this level of the state machine, so its commands may follow.
    RaiseLevel(u32),
    /// A change of the alarms.
    Alarm(AlarmChange),
    /// A step of a downgrade of the cluster (etcd:MA13). Needs `limits::DOWNGRADE_LEVEL`.
    Downgrade(DowngradeStep),
    /// The leader records the cluster's settings and the health of its backup. Needs `limits::SAFEGUARDS_LEVEL`.
    Settings(Box<SettingsRecord>),
    /// A recovered cluster leaves behind the revisions and tokens that its clients may have. Needs
    /// `limits::SAFEGUARDS_LEVEL`.
    RaiseRevision(Raise),
    /// A change of a quota or of a user's limits. Needs `limits::SAFEGUARDS_LEVEL`.
    Rule(Box<RuleChange>),
}

impl Command {
    /// The space that the command may need, as etcd counts it (etcd:MA4). 0 for commands that are always allowed.
    pub fn space_bytes(&self) -> usize {
        match self {
            Command::Put(put) => put_bytes(put),
            Command::Txn(txn) => txn_bytes(txn),
            Command::LeaseGrant { .. } => LEASE_BYTES,
            _ => 0,
        }
    }
}

fn put_bytes(put: &PutRequest) -> usize {
    PUT_BYTES + put.key.len() + put.value.len()
}

/// The more expensive branch counts (etcd:T15).
fn txn_bytes(txn: &TxnRequest) -> usize {
    let branch = |ops: &[RequestOp]| -> usize {
        let bytes = ops.iter().map(|op| match op {
            RequestOp::Put(put) => put_bytes(put),
            RequestOp::Txn(nested) => txn_bytes(nested),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => 0,
        });
        bytes.sum()
    };
    branch(&txn.success).max(branch(&txn.failure))
}

/// One step of the replicated lease clock. Only a leader proposes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseTick {
    /// The proposing leader's term. Refused after a tick of a later term.
    pub term: u64,
    /// The clock's new value in milliseconds. A smaller value than the current one has no effect.
    pub clock_ms: u64,
    /// Leases kept alive since the last tick, at most `limits::MAX_TICK_RENEWALS`.
    ///
    /// From state machine version 4 on, the id 0, which no lease has, makes this a *delegating* tick. The leases before
    /// it are delegated to the leader. After it come the leases that the leader returns, each followed by the clock at
    /// its last renewal.
    pub renewed: Vec<LeaseId>,
}

/// The content of a delegating tick.
#[derive(Clone, Copy)]
pub(crate) struct Delegation<'a> {
    pub delegated: &'a [LeaseId],
    returned: &'a [[i64; 2]],
}

impl Delegation<'_> {
    /// The returned leases, each with the clock at its last renewal.
    pub fn returned(self) -> impl Iterator<Item = (LeaseId, u64)> {
        self.returned.iter().map(|[id, renewed_ms]| (*id, renewed_ms.cast_unsigned()))
    }
}

impl LeaseTick {
    /// Makes this tick delegate the leases that it renews, and return `returned`.
    pub(crate) fn delegate(&mut self, returned: impl Iterator<Item = (LeaseId, u64)>) {
        assert!(!self.renewed.contains(&0), "0 separates the two lists");
        self.renewed.push(0);
        self.renewed.extend(returned.flat_map(|(id, renewed_ms)| [id, renewed_ms.cast_signed()]));
    }

    /// `None` unless this is a delegating tick to a state machine of version `level`.
    pub(crate) fn delegation(&self, level: u32) -> Option<Delegation<'_>> {
        let end = self
            .renewed
            .iter()
            .position(|id| *id == 0)
            .filter(|_| level >= super::limits::DELEGATION_LEVEL)?;
        Some(Delegation { delegated: &self.renewed[..end], returned: self.renewed[end + 1..].as_chunks().0 })
    }
}

impl Command {
    /// The command's transaction, and all nested ones.
    pub(crate) fn transactions(&self) -> Vec<&TxnRequest> {
        let Command::Txn(txn) = self else { return Vec::new() };
        let (mut all, mut next) = (vec![txn], 0);
        while let Some(txn) = all.get(next).copied() {
            all.extend(
                txn.ops().filter_map(|op| if let RequestOp::Txn(nested) = op { Some(nested) } else { None }),
            );
            next += 1;
        }
        all
    }

    /// The puts of all branches.
    pub(crate) fn puts(&self) -> Vec<&PutRequest> {
        if let Command::Put(put) = self {
            return vec![put];
        }
        let ops = self.transactions().into_iter().flat_map(TxnRequest::ops);
        ops.filter_map(|op| if let RequestOp::Put(put) = op { Some(put) } else { None }).collect()
    }
}
