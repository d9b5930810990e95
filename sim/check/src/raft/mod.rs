//! Consensus and storage invariants (`raft:` in sim/data/invariants.md), checked at every observation.
//!
//! "Durable" is what [`DiskLog`] reads from the synced disk image. "Committed" is the highest position
//! that any member has reported as committed: a lower bound, so no check fires too early.

mod log;
mod membership;
mod recovery;
mod reported;
mod states;
mod votes;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use etched::runtime::{Observation, Role};
use etched::types::{LogPosition, Vote};

use super::disk_log::DiskLog;
use super::violation::{Checked, violation};
use reported::Unsynced;

/// The state of one member, as it reported it and as its disk holds it.
#[derive(Debug, Default)]
struct Replica {
    member: Option<u64>,
    incarnation: u64,
    disk: DiskLog,
    /// Without synced files: what follows in the log.
    unsynced: Unsynced,
    /// The disks that faults have replaced. The leader may still count what the member had acknowledged, even after
    /// the member's restart, because a partition can hold up the message.
    lost_disks: Vec<DiskLog>,
    /// A fault has replaced its log since its last start.
    has_lost_log: bool,
    /// Term of each entry in its log, durable or not.
    log: BTreeMap<u64, u64>,
    vote: Option<Vote>,
    committed: Option<u64>,
    applied: Option<u64>,
    /// Applied index of the newest durable checkpoint.
    checkpoint: Option<u64>,
    /// A checkpoint file was synced since the member last reported a durable checkpoint.
    checkpoint_synced: bool,
    /// Voters in the newest membership of its log, committed or not.
    voters: Vec<u64>,
    learners: Vec<u64>,
    /// The voters before its restart. It replays committed entries before it reports a membership again.
    voters_before: Vec<u64>,
    /// The last indexes at which it had applied its whole log, since it last reported a membership.
    settled: VecDeque<u64>,
    /// The term in which this process last voted for itself, and the end of its log then.
    campaign: Option<(u64, votes::LogEnd)>,
    /// The last term that it has led, and the first entry that no earlier leader could have committed by then.
    inherited: Option<(u64, u64)>,
    /// Its state differs from that of the others, because of a fault.
    has_diverged: bool,
    /// Reads in flight, each with the index that was committed when it began.
    reads: BTreeMap<u64, Option<u64>>,
}

impl Replica {
    /// Whether a leader may count it among those that have the entry.
    fn has_held(&self, position: LogPosition) -> bool {
        self.disk.holds(position)
            || self.lost_disks.iter().any(|lost| lost.holds(position))
            || self.checkpoint >= Some(position.index)
    }
}

/// The values on which all members agree at one index.
#[derive(Clone, Copy, Debug, Default)]
struct Agreed {
    position: Option<LogPosition>,
    hash: Option<u64>,
    digest: Option<u128>,
}

/// Checks the observations of all members.
#[derive(Debug, Default)]
pub struct Raft {
    replicas: BTreeMap<u32, Replica>,
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// Chained hash of the log up to (index, term).
    chains: BTreeMap<(u64, u64), u64>,
    agreed: BTreeMap<u64, Agreed>,
    /// By index: the first node that had settled there, with its voters and learners.
    memberships: BTreeMap<u64, (u32, [Vec<u64>; 2])>,
    states: states::States,
    commit: Option<LogPosition>,
    /// Index and term of the entries that were on a quorum, but not reported as committed, when their leader changed the
    /// voters.
    on_former_quorum: BTreeSet<(u64, u64)>,
    /// The first index that was committed in each term, with that term.
    commit_terms: BTreeMap<u64, u64>,
    /// The candidate that each member voted for, by node, member and term. A node may have several members in turn.
    votes: BTreeMap<(u32, Option<u64>, u64), u64>,
}

impl Raft {
    /// A cluster that begins with `voters` (node numbers) as voting members; later memberships come
    /// from [`Observation::Membership`].
    pub fn new(voters: &[u32]) -> Self {
        let replicas = voters.iter().map(|node| (*node, Replica::default())).collect();
        Raft { replicas, ..Raft::default() }
    }

    /// A file of `node` was synced and now holds `image`.
    pub fn synced(&mut self, node: u32, path: &str, image: &[u8]) {
        let replica = self.replicas.entry(node).or_default();
        replica.checkpoint_synced |= path.contains("checkpoint/");
        replica.disk.synced(path, image);
    }

    /// The synced log of `node`.
    pub fn disk_log(&self, node: u32) -> Option<&DiskLog> {
        self.replicas.get(&node).map(|replica| &replica.disk)
    }

    /// The disk of `node` was replaced by one with `files`: the member can remember no more than they hold.
    pub fn disk_replaced(&mut self, node: u32, files: &[(String, Vec<u8>)]) {
        let replica = self.replicas.entry(node).or_default();
        let has_lost_log = replica.disk.last().is_some();
        let mut lost_disks = std::mem::take(&mut replica.lost_disks);
        lost_disks.push(std::mem::take(&mut replica.disk));
        *replica = Replica { member: replica.member, lost_disks, has_lost_log, ..Replica::default() };
        files.iter().for_each(|(path, image)| replica.disk.synced(path, image));
        replica.log = replica.disk.terms().collect();
    }

    /// The state of `node` differs from that of the others until its disk is replaced.
    pub fn diverged(&mut self, node: u32) {
        self.replicas.entry(node).or_default().has_diverged = true;
    }

    /// Checks one observation of `node`.
    pub fn observe(&mut self, node: u32, observation: &Observation) -> Checked {
        match observation {
            Observation::Recovered { member, incarnation, applied, digest, last_log, vote } => {
                self.recovered(node, (*member, *incarnation), *applied, *digest, (*last_log, *vote))
            }
            Observation::Replaced => {
                self.disk_replaced(node, &[]);
                Ok(())
            }
            Observation::Appended(entries) => self.appended(node, entries),
            Observation::Synced(last) => self.is_durable(node, *last, "reported as synced"),
            // An installed snapshot is as durable as the log.
            Observation::AppendAcknowledged(last) if self.is_in_checkpoint(node, *last) => Ok(()),
            Observation::AppendAcknowledged(last) => self.is_durable(node, Some(*last), "acknowledged"),
            Observation::Truncated(after) => self.truncated(node, *after),
            Observation::Purged(upto) => self.purged(node, *upto),
            Observation::VoteSaved(vote) => self.vote_saved(node, *vote),
            Observation::VoteGranted { term, candidate } => self.vote_granted(node, *term, *candidate),
            Observation::RoleChanged { term, role: Role::Leader, .. } => self.leads(node, *term),
            Observation::RoleChanged { term, leader: Some(leader), .. } => self.follows(node, *term, *leader),
            Observation::Membership(members) => {
                self.note_former_quorum(node);
                self.replicas.entry(node).or_default().adopt(members);
                Ok(())
            }
            Observation::Committed(position) => self.committed(node, *position),
            Observation::Previewed { position, .. } => self.is_committed(node, *position),
            Observation::Applied { position, hash, digest, .. } => {
                self.applied(node, *position, *hash, *digest)?;
                self.membership_follows_log(node, position.index)
            }
            Observation::SnapshotInstalled { position, digest } => {
                self.checkpointed(node, *position, *digest)?;
                let replica = self.replicas.entry(node).or_default();
                replica.applied = replica.applied.max(Some(position.index));
                Ok(())
            }
            Observation::Checkpointed { position, digest } => self.checkpointed(node, *position, *digest),
            Observation::ReadBegan { read } => {
                let committed = index(self.commit);
                self.replicas.entry(node).or_default().reads.insert(*read, committed);
                Ok(())
            }
            Observation::ReadIndex { read, index } => self.read_index(node, *read, *index),
            Observation::WaitEnded { index } => self.wait_ended(node, *index),
            _ => Ok(()),
        }
    }

    /// `raft:linearizable-read`.
    fn read_index(&mut self, node: u32, read: u64, index: Option<u64>) -> Checked {
        let committed = self.replicas.entry(node).or_default().reads.remove(&read).flatten();
        if index < committed {
            violation!(
                "raft:linearizable-read",
                "n{node} reads at index {index:?}, but {committed:?} was committed when the read began"
            );
        }
        Ok(())
    }

    /// `raft:linearizable-read`: a read continues only after its index is applied.
    fn wait_ended(&mut self, node: u32, index: u64) -> Checked {
        let applied = self.replicas.entry(node).or_default().applied;
        if applied < Some(index) {
            violation!(
                "raft:linearizable-read",
                "node {node} continues a read at index {index}, but has applied {applied:?}"
            );
        }
        Ok(())
    }

    /// `raft:monotonic-state`, `raft:committed-is-immutable` and `raft:committed-durable-on-quorum`.
    fn committed(&mut self, node: u32, position: LogPosition) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        if replica.committed > Some(position.index) {
            violation!(
                "raft:monotonic-state",
                "n{node} went back from commit index {:?} to {position:?}",
                replica.committed
            );
        }
        replica.committed = Some(position.index);
        self.is_committed(node, position)
    }

    /// `node` relies on the entry at `position`.
    fn is_committed(&mut self, node: u32, position: LogPosition) -> Checked {
        let agreed = self.agreed.entry(position.index).or_default();
        let known = *agreed.position.get_or_insert(position);
        if known != position {
            violation!("raft:committed-is-immutable", "n{node} has {position:?} committed, others {known:?}");
        }
        if index(self.commit) >= Some(position.index) {
            return Ok(());
        }
        if self.commit.is_some_and(|commit| commit.term > position.term) {
            violation!(
                "raft:committed-is-immutable",
                "n{node} has {position:?} committed after {:?}",
                self.commit
            );
        }
        let term = self.replicas.get(&node).and_then(|replica| replica.vote).map_or(0, |vote| vote.term);
        if self.commit_terms.last_key_value().is_none_or(|(_, last)| *last != term) {
            self.commit_terms.insert(self.commit.map_or(0, |at| at.index + 1), term);
        }
        self.commit = Some(position);
        self.is_on_quorum(node, position)?;
        self.commits_in_its_term(node, position)?;
        self.outlasts_elections(node, position)
    }

    /// Whether the entry at `index` in the log of `node` is durable on a quorum.
    pub fn has_on_quorum(&self, node: u32, index: u64) -> bool {
        let term = self.replicas.get(&node).and_then(|replica| replica.log.get(&index));
        let mut synced = self.replicas.values().filter_map(|replica| replica.disk.position(index));
        synced.any(|position| Some(&position.term) == term && self.is_on_quorum(node, position).is_ok())
    }

    /// `raft:committed-durable-on-quorum`, by the membership of the member that has committed the entry. The leader need
    /// not be in the quorum.
    fn is_on_quorum(&self, node: u32, position: LogPosition) -> Checked {
        let voters = self.replicas[&node].last_voters();
        let votes = |replica: &Replica| {
            voters.is_empty() || replica.member.is_some_and(|member| voters.contains(&member))
        };
        let total = if voters.is_empty() { self.replicas.len() } else { voters.len() };
        let held =
            self.replicas.values().filter(|replica| votes(replica) && replica.has_held(position)).count();
        if held * 2 <= total && !self.on_former_quorum.contains(&(position.index, position.term)) {
            violation!(
                "raft:committed-durable-on-quorum",
                "{position:?} is committed, but durable on {held} of {total} voters only"
            );
        }
        Ok(())
    }

    /// `raft:state-machine-safety` and `raft:monotonic-state`.
    fn applied(&mut self, node: u32, position: LogPosition, hash: u64, digest: Option<u128>) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        let expected = replica.applied.map_or(0, |applied| applied + 1);
        if position.index != expected {
            let invariant = match position.index < expected {
                true => "raft:monotonic-state",
                false => "raft:state-machine-safety",
            };
            violation!(invariant, "n{node} applied {position:?} after index {:?}", replica.applied);
        }
        replica.applied = Some(position.index);
        if index(self.commit) < Some(position.index) {
            violation!(
                "raft:state-machine-safety",
                "n{node} applied {position:?}, but only {:?} is committed",
                self.commit
            );
        }
        self.agree("raft:state-machine-safety", node, position, Some(hash), digest)
    }

    /// `raft:durable-before-reply` and `raft:snapshot-equivalence`.
    fn checkpointed(&mut self, node: u32, position: LogPosition, digest: u128) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        if replica.checkpoint < Some(position.index) {
            if !std::mem::take(&mut replica.checkpoint_synced) {
                violation!(
                    "raft:durable-before-reply",
                    "n{node} reported its checkpoint at {position:?} as durable, but nothing was synced"
                );
            }
            replica.checkpoint = Some(position.index);
        }
        self.agree("raft:snapshot-equivalence", node, position, None, Some(digest))
    }

    /// Compares a member's entry and state at an index with those of the other members.
    fn agree(
        &mut self,
        invariant: &'static str,
        node: u32,
        position: LogPosition,
        hash: Option<u64>,
        digest: Option<u128>,
    ) -> Checked {
        let digest = digest.filter(|_| !self.replicas.get(&node).is_some_and(|replica| replica.has_diverged));
        let agreed = self.agreed.entry(position.index).or_default();
        let known = *agreed.position.get_or_insert(position);
        if known != position {
            violation!(invariant, "n{node} has {position:?} where others have {known:?}");
        }
        if let Some(hash) = hash
            && *agreed.hash.get_or_insert(hash) != hash
        {
            violation!(invariant, "n{node} applied another command at {position:?} than others");
        }
        if let Some(digest) = digest
            && let Some((other, what)) = self.states.compare(node, position.index, digest, hash.is_none())
        {
            violation!(
                invariant,
                "n{node} has another state after index {} than n{other} had: {what}",
                position.index
            );
        }
        if let Some(digest) = digest
            && *agreed.digest.get_or_insert(digest) != digest
        {
            violation!(invariant, "n{node} has another state after {position:?} than others: {digest:032x}");
        }
        Ok(())
    }
}

fn index(position: Option<LogPosition>) -> Option<u64> {
    position.map(|position| position.index)
}
