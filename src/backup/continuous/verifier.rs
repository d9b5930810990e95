//! Verifies the backup beside the uploads. The uploader repairs what is found lost.

use std::sync::Mutex;
use std::time::Duration;

use super::Backup;
use super::throttle::Throttle;
use crate::backup::archive::{Archive, BackupSettings, Failure, History, Loss, Saved, check, verify};
use crate::runtime::{Either, Instant, Runtime, lock, select};
use crate::store::codec::log::piece::Mark;

/// Uploads between two checks, and the longest time between them.
const INTERVALS: u64 = 30;
const MAX_PERIOD: Duration = Duration::from_secs(30);

/// Time between two warnings about memory.
const WARNING_PERIOD: Duration = Duration::from_secs(600);

/// What the uploader and the verifier tell each other.
#[derive(Default)]
pub(super) struct Verification(Mutex<State>);

#[derive(Default)]
struct State {
    /// What is saved, the member's last mark in it, and the time up to which it has all writes. `None` without a
    /// complete base.
    saved: Option<(Saved, Option<Mark>, Instant)>,
    lost: Option<(Saved, Loss)>,
}

impl Verification {
    /// Begins anew, for another term or policy.
    pub fn reset(&self) {
        *lock(&self.0) = State::default();
    }

    pub fn set_saved(&self, saved: Option<(Saved, Option<Mark>)>, complete: Instant) {
        lock(&self.0).saved = saved.map(|(saved, own)| (saved, own, complete));
    }

    pub fn take_lost(&self) -> Option<(Saved, Loss)> {
        lock(&self.0).lost.take()
    }
}

/// Time between two checks.
pub(super) fn period(settings: &BackupSettings) -> Duration {
    MAX_PERIOD.min(Duration::from_millis(settings.interval_ms.saturating_mul(INTERVALS)))
}

/// Runs while this member leads.
pub(super) async fn run<R: Runtime>(backup: &Backup<R>, archive: &Archive, settings: &BackupSettings) {
    let mut verifier =
        Verifier { backup, archive, period: period(settings), next_replay: R::now(), next_warning: R::now() };
    for round in 0..=usize::MAX {
        R::sleep(verifier.period).await;
        if let Err(error) = verifier.round(round).await {
            backup.backlog.failures.increment();
            tracing::warn!(%error, "the backup cannot be verified; will retry");
        }
    }
}

struct Verifier<'a, R: Runtime> {
    backup: &'a Backup<R>,
    archive: &'a Archive,
    period: Duration,
    next_replay: Instant,
    next_warning: Instant,
}

impl<R: Runtime> Verifier<'_, R> {
    /// Checks the backup, and replays it if it is time.
    async fn round(&mut self, round: usize) -> Result<(), Failure> {
        let (backlog, consensus) = (&self.backup.backlog, &self.backup.consensus);
        let state = &backlog.verification.0;
        let Some((saved, own, complete)) = lock(state).saved else { return Ok(()) };
        let (loss, reason) = match check(self.archive, saved, round).await? {
            Err(loss) => (loss, None),
            // Usually the uploader has only gone on.
            Ok(last) if last > saved.last && self.is_uncommitted(last).await => (Loss::Shared, None),
            Ok(_) => {
                let Some(own) = own.filter(|_| R::now() >= self.next_replay) else { return Ok(()) };
                match self.replay(saved.history, own).await {
                    Ok(None) => {
                        self.backup.health.verified(complete);
                        return Ok(());
                    }
                    Ok(Some((loss, reason))) => (loss, Some(reason)),
                    Err(Failure::NoMemory) => {
                        self.warn_of_memory();
                        return Ok(());
                    }
                    Err(failure) => return Err(failure),
                }
            }
        };
        // A newer leader may have removed what is old to it.
        if consensus.read_index_here().await.is_ok() {
            if let Some(reason) = reason {
                tracing::warn!(reason, "the backup does not restore");
            }
            lock(state).lost = Some((saved, loss));
            backlog.sampled.notify_one();
        }
        Ok(())
    }

    fn warn_of_memory(&mut self) {
        if R::now() >= self.next_warning {
            self.next_warning = R::now() + WARNING_PERIOD;
            tracing::warn!(
                "the backup is not verified, because there is no memory for a second copy of the keys; add memory, \
                 or verify it on another machine (docs/operate/backup.md, \"Verify a backup\")"
            );
        }
    }

    /// Whether this member leads, and its cluster has not committed the entry at `index`.
    async fn is_uncommitted(&self, index: u64) -> bool {
        self.backup.consensus.read_index_here().await.is_ok_and(|committed| committed < Some(index))
    }

    async fn replay(&mut self, history: History, own: Mark) -> Result<Option<(Loss, String)>, Failure> {
        let state_bytes = self.backup.consensus.applied_state().map_or(0, |it| it.view.resident_bytes());
        if !Throttle::<R>::has_room(state_bytes).await {
            return Err(Failure::NoMemory);
        }
        let (throttle, began) = (Throttle::<R>::default(), R::now());
        let replayed =
            select(Throttle::<R>::memory_runs_short(), verify(self.archive, history, own, &throttle)).await;
        self.next_replay = began + throttle.rest();
        match replayed {
            Either::First(()) => Err(Failure::NoMemory),
            Either::Second(replayed) => replayed,
        }
    }
}
