//! The status of the consensus.

use openraft::async_runtime::watch::WatchReceiver;

use super::Consensus;
use super::core_watchdog::CoreStatus;
use super::view::role;
use crate::runtime::{Role, Runtime};
#[cfg(any(test, mutants))]
use crate::state::State;

/// A member's Raft status, as reported to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsensusStatus {
    /// Term of the current vote.
    pub term: u64,
    /// This member's role.
    pub role: Role,
    /// The leader, if it was active within the last election timeout.
    pub leader: Option<u64>,
    /// Last index of the log.
    pub last_index: Option<u64>,
    /// Last committed index that this member knows.
    pub committed_index: Option<u64>,
    /// Last applied index.
    pub applied_index: Option<u64>,
}

impl<R: Runtime> Consensus<R> {
    /// The last entry whose outcome a client may have learned from a preview, unless it is applied.
    pub(crate) fn unapplied_preview(&self) -> Option<u64> {
        self.member.store.unapplied_preview()
    }

    /// The current status.
    pub fn status(&self) -> ConsensusStatus {
        let leadership = &self.member.leadership;
        let (term, role) = {
            let server = leadership.server.borrow_watched();
            (server.vote.leader_id.term, role(server.state))
        };
        let (last_index, committed_index) = {
            let data = leadership.data.borrow_watched();
            (data.last_log.map(|at| at.index), data.local_committed.map(|at| at.index))
        };
        let applied_index = self.member.store.applied.get();
        // openraft reports its positions a moment after the state machine has acted on them.
        let (last_index, committed_index) =
            (last_index.max(applied_index), committed_index.max(applied_index));
        let leader = leadership.active_leader();
        ConsensusStatus { term, role, leader, last_index, committed_index, applied_index }
    }

    /// Whether a leader was active within the last election timeout, even if its successor is being elected.
    pub(crate) fn was_led_recently(&self) -> bool {
        self.member.leadership.was_led_recently()
    }

    /// Whether another member leads and reaches this one, whatever this member's disk does.
    pub(crate) fn hears_leader(&self) -> bool {
        self.member.leadership.hears_leader()
    }

    /// Whether this member has more than the first log entry and the first vote, which a founder gives itself.
    pub(crate) fn has_taken_part(&self) -> bool {
        let (wal, own) = (&self.member.wal, self.member.local.member_id);
        wal.last().is_some_and(|last| last.index > 0)
            || wal.vote().is_some_and(|vote| vote.term > 1 || vote.voted_for.is_some_and(|id| id != own))
    }

    /// Whether this member has a connection to another one.
    pub fn is_connected(&self, member: u64) -> bool {
        self.member.peers.connected_since(member).is_some()
    }

    /// Whether this member cannot follow the leader until it has memory, or disk space for the log or a snapshot.
    pub(crate) fn waits_for_space(&self) -> bool {
        self.member.wal.is_full() || self.lacks_memory() || self.member.store.snapshot_lacks_space()
    }

    /// About how long a sync of this member's log takes now.
    pub(crate) fn sync_time(&self) -> std::time::Duration {
        self.member.sync_time()
    }

    /// Whether a committed entry or a snapshot waits for memory, so that this member accepts no further entries.
    pub(crate) fn lacks_memory(&self) -> bool {
        self.member.lacks_memory()
    }

    /// Whether the log waits for a disk that hangs, so that this member acknowledges nothing.
    pub(crate) fn is_stalled(&self) -> bool {
        self.member.is_stalled()
    }

    /// Whether Raft makes no progress although the disk works, so that only a restart helps.
    pub(crate) fn is_stuck(&self) -> bool {
        *self.member.core_status.borrow() == CoreStatus::Stuck
    }

    /// Whether compaction left records to remove.
    pub fn is_removing(&self) -> bool {
        self.member.store.is_removing()
    }

    /// Whether an older version of the program can start in this member's data directory, if it supports the level.
    pub fn has_saved_level(&self) -> bool {
        self.member.store.has_saved_level() && !self.member.must_purge_first_entry()
    }

    /// The election timeout, which is longer than configured on a slow disk.
    #[cfg(mutants)]
    pub(crate) fn election_timeout(&self) -> std::time::Duration {
        self.member.leadership.election_timeout
    }

    /// Changes the state of this member alone. For tests.
    #[cfg(any(test, mutants))]
    pub fn change_state(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.member.store.lock().state);
    }

    /// Whether the member votes in Raft.
    pub fn is_voter(&self, member: u64) -> bool {
        self.member.leadership.server.borrow_watched().membership_config.voter_ids().any(|id| id == member)
    }
}
