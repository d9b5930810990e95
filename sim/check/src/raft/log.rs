//! Appends, truncations and purges of a member's log.

use etched::runtime::LogFingerprint;
use etched::types::LogPosition;

use super::Raft;
use crate::violation::{Checked, violation};

impl Raft {
    /// `raft:election-safety` and `raft:log-matching`.
    pub(super) fn appended(&mut self, node: u32, entries: &[LogFingerprint]) -> Checked {
        for entry in entries {
            let LogPosition { term, leader, index } = entry.position;
            self.one_leader(term, leader)?;
            let replica = self.replicas.entry(node).or_default();
            let previous = index.checked_sub(1).and_then(|index| Some((index, *replica.log.get(&index)?)));
            let previous = previous.and_then(|previous| self.chains.get(&previous).copied());
            replica.log.insert(index, term);
            if previous.is_none() && index != 0 {
                continue; // The log begins after a snapshot: its prefix is not known.
            }
            let chain = mix(mix(previous.unwrap_or(0), term), entry.hash);
            let known = *self.chains.entry((index, term)).or_insert(chain);
            if known != chain {
                violation!(
                    "raft:log-matching",
                    "n{node} appended another entry or prefix at index {index} of term {term}"
                );
            }
        }
        Ok(())
    }

    /// Whether a durable checkpoint of `node` covers `position`.
    pub(super) fn is_in_checkpoint(&self, node: u32, position: LogPosition) -> bool {
        self.replicas.get(&node).is_some_and(|replica| replica.checkpoint >= Some(position.index))
    }

    /// `raft:durable-before-reply` for log entries.
    pub(super) fn is_durable(&mut self, node: u32, position: Option<LogPosition>, action: &str) -> Checked {
        let Some(position) = position else { return Ok(()) };
        let disk = &self.replicas.entry(node).or_default().disk;
        if !disk.held(position) {
            violation!(
                "raft:durable-before-reply",
                "n{node} {action} {position:?}, but its disk holds {:?}",
                disk.last()
            );
        }
        Ok(())
    }

    /// `raft:leader-append-only` and `raft:committed-is-immutable`.
    pub(super) fn truncated(&mut self, node: u32, after: Option<LogPosition>) -> Checked {
        let first = after.map_or(0, |after| after.index + 1);
        let commit = self.commit;
        let replica = self.replicas.entry(node).or_default();
        let leads = replica.vote.is_some_and(|vote| vote.committed && vote.voted_for == replica.member);
        let removed = replica.log.split_off(&first);
        let Some((_, term)) = removed.first_key_value() else { return Ok(()) };
        if leads && replica.member.is_some() {
            violation!("raft:leader-append-only", "n{node} leads and removed its log from index {first} on");
        }
        let agreed = self.agreed.get(&first).and_then(|agreed| agreed.position);
        // The leader of an earlier term than the commit's need not have the entry, and its messages may arrive late. This
        // member was then no part of the quorum.
        let commit_term = self.commit_terms.range(..=first).next_back().map_or(0, |(_, term)| *term);
        let is_outdated = replica.vote.is_some_and(|vote| vote.term < commit_term);
        if commit.is_some_and(|commit| first <= commit.index)
            && !is_outdated
            && agreed.is_some_and(|agreed| agreed.term == *term)
        {
            violation!(
                "raft:committed-is-immutable",
                "n{node} removed its log from index {first} on, but {commit:?} is committed"
            );
        }
        Ok(())
    }

    /// `raft:purged-is-checkpointed`.
    pub(super) fn purged(&mut self, node: u32, upto: LogPosition) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        replica.log = replica.log.split_off(&(upto.index + 1));
        if replica.checkpoint < Some(upto.index) {
            violation!(
                "raft:purged-is-checkpointed",
                "n{node} purged up to {upto:?}, but its checkpoint ends at {:?}",
                replica.checkpoint
            );
        }
        Ok(())
    }
}

fn mix(hash: u64, word: u64) -> u64 {
    (hash.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
