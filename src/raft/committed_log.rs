//! The committed log and the state for a continuous backup.

use std::io;

use super::Consensus;
use super::adapter::snapshot_chunks::AppliedState;
use crate::runtime::sync::atomic::{AtomicU64, Ordering};
use crate::runtime::{Runtime, vital};
use crate::types::{LogEntry, LogPosition};

/// Segments of the log that are kept for a backup.
const KEPT_SEGMENTS: u64 = 4;

/// The first entry of the log that a backup still needs; `u64::MAX` for none.
pub(super) struct BackupNeeds(AtomicU64);

impl Default for BackupNeeds {
    fn default() -> Self {
        BackupNeeds(AtomicU64::new(u64::MAX))
    }
}

impl BackupNeeds {
    pub fn first(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|index| *index != u64::MAX)
    }
}

impl<R: Runtime> Consensus<R> {
    /// The newest applied state; `None` before the first entry.
    pub fn applied_state(&self) -> Option<AppliedState> {
        let replica = self.member.store.lock();
        let position = replica.applied?;
        let membership = replica.membership.clone();
        Some(AppliedState { position, membership, view: replica.state.view() })
    }

    /// Entries of the log from index `from` to `to`, as many as fit into `max_bytes` and at least one. They must be
    /// committed. Errors: they are purged, or damaged.
    pub async fn read_log(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        vital(self.member.wal.read(from, to.saturating_add(1), max_bytes)).await
    }

    /// Whether the log holds the entry at `position`, or was purged up to there.
    pub fn has_position(&self, position: LogPosition) -> bool {
        let wal = &self.member.wal;
        wal.position(position.index).or(wal.purged()) == Some(position)
    }

    /// Whether a snapshot or a checkpoint has taken the place of the entry at `index`.
    pub(crate) fn has_purged(&self, index: u64) -> bool {
        self.member.wal.purged().is_some_and(|purged| purged.index >= index)
    }

    /// Whether the log holds an entry of another term at the index of `position`.
    pub fn has_other_entry(&self, position: LogPosition) -> bool {
        self.member.wal.position(position.index).is_some_and(|own| own != position)
    }

    /// Keeps the entries of the log from `index` on for a backup, unless they are too many. `None` needs none.
    pub fn keep_log(&self, index: Option<u64>) {
        self.member.backup_needs.0.store(index.unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

impl<R: Runtime> super::RaftMember<R> {
    /// The last entry that may be purged, at most `upto`, without those that a backup needs. Of a longer backlog the
    /// newest segments stay: an upload that is under way may already hold the rest.
    pub(super) fn without_backup(&self, upto: u64) -> u64 {
        let Some(needed) = self.backup_needs.first().filter(|needed| *needed <= upto) else { return upto };
        let is_kept = |index: &u64| self.wal.segments_from(*index) <= KEPT_SEGMENTS;
        let first = needed.max(self.wal.purged().map_or(0, |at| at.index + 1));
        let Some(first_kept) = (first..=upto).find(is_kept) else { return upto };
        sometimes!("the log is kept for the backup");
        first_kept.saturating_sub(1)
    }
}
