//! What a member knows about the state of its cluster's backup.
//!
//! Times are kept on the monotonic clock and travel as ages, so no wall clock makes the backup look fresh. Only the
//! record in the replicated state, which counts after a restart, depends on wall clocks.

use std::sync::Mutex;
use std::time::Duration;

use crate::runtime::{Instant, Runtime, lock};
use crate::types::{BackupEnd, BackupHealth};

/// What keeps the leader from uploading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// Requests have failed since then.
    Unreachable(Instant),
    /// The backup is encrypted with a key that this member lacks.
    Locked,
}

#[derive(Default)]
pub(crate) struct Health(Mutex<State>);

#[derive(Default)]
struct State {
    /// Its times are on the monotonic clock. They are negative for moments before that began.
    known: Option<BackupHealth>,
    /// See `Question::is_end_checked`.
    is_end_checked: bool,
    obstacle: Option<Obstacle>,
}

fn milliseconds(at: Instant) -> i64 {
    (at.0 / 1_000_000).cast_signed()
}

/// Moves `health` from a clock that shows `from_ms` to one that shows `to_ms`.
fn carried(health: BackupHealth, from_ms: i64, to_ms: i64) -> BackupHealth {
    let carry = |time_ms: i64| to_ms.saturating_sub(from_ms.saturating_sub(time_ms).max(0));
    BackupHealth {
        end: health.end,
        complete_ms: carry(health.complete_ms),
        verified_ms: carry(health.verified_ms),
    }
}

impl Health {
    /// With times on a clock that shows `now_ms`.
    pub(crate) fn read<R: Runtime>(&self, now_ms: i64) -> Option<BackupHealth> {
        Some(carried(lock(&self.0).known?, milliseconds(R::now()), now_ms))
    }

    /// Adds what was noted by a clock that shows `now_ms`.
    pub(crate) fn learn<R: Runtime>(&self, health: BackupHealth, now_ms: i64, is_end_checked: bool) {
        let (told, mut state) = (carried(health, now_ms, milliseconds(R::now())), lock(&self.0));
        let known = state.known.unwrap_or(told);
        state.known = Some(BackupHealth {
            end: if is_end_checked || !state.is_end_checked { told.end } else { known.end },
            complete_ms: known.complete_ms.max(told.complete_ms),
            verified_ms: known.verified_ms.max(told.verified_ms),
        });
        state.is_end_checked |= is_end_checked;
    }

    /// The cluster has no backup.
    pub(super) fn forget(&self) {
        *lock(&self.0) = State::default();
    }

    /// The backup has moved to another destination.
    pub(super) fn forget_end(&self) {
        let mut state = lock(&self.0);
        state.known.iter_mut().for_each(|known| known.end = None);
        state.is_end_checked = false;
    }

    pub fn end(&self) -> Option<BackupEnd> {
        lock(&self.0).known?.end
    }

    /// The end, if a leader has made sure since this member's start that it is this cluster's and can be continued.
    pub fn checked_end(&self) -> Option<BackupEnd> {
        let state = lock(&self.0);
        state.known?.end.filter(|_| state.is_end_checked)
    }

    /// The backup cannot be continued at its known end.
    pub fn doubt_end(&self) {
        lock(&self.0).is_end_checked = false;
    }

    /// The backup restores up to `end`, and has all writes up to the time `complete`, if that is known.
    pub fn saved(&self, end: BackupEnd, complete: Option<Instant>) {
        let mut state = lock(&self.0);
        let Some(known) = &mut state.known else { return };
        (known.end, known.complete_ms) = (Some(end), complete.map_or(known.complete_ms, milliseconds));
        state.is_end_checked = true;
    }

    /// The restore point of this time was replayed and matched.
    pub fn verified(&self, point: Instant) {
        lock(&self.0).known.iter_mut().for_each(|known| known.verified_ms = milliseconds(point));
    }

    pub fn note_failure(&self, now: Instant) {
        lock(&self.0).obstacle.get_or_insert(Obstacle::Unreachable(now));
    }

    pub fn note_locked(&self) {
        lock(&self.0).obstacle = Some(Obstacle::Locked);
    }

    /// This member has written to the backup, or no longer tries.
    pub fn clear_obstacle(&self) {
        lock(&self.0).obstacle = None;
    }

    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        lock(&self.0).obstacle
    }

    /// Whether uploads have been impossible for this long.
    pub fn is_stuck(&self, now: Instant, patience: Duration) -> bool {
        self.obstacle().is_some_and(|obstacle| match obstacle {
            Obstacle::Unreachable(since) => now - since >= patience,
            Obstacle::Locked => true,
        })
    }
}
