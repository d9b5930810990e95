//! A clean stop leaves the backup complete.
//!
//! The successor of a stopping leader may be stopping too, so the leader uploads the rest of its log itself. That needs
//! no quorum, because all members have the same committed log. Only the first base of a history does.

use std::sync::Mutex;
use std::time::Duration;

use super::Backup;
use super::clock::{Clock, Reading};
use super::policy;
use super::uploader::Uploader;
use crate::runtime::{Either, Runtime, SideJob, select, timeout};

/// The longest that each of the two steps delays a stop. Kubernetes kills a pod after 30 s.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Failed requests after which a step gives up.
const FAILURES: u64 = 3;
/// Maximum time for applying what is committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(5);

/// `None` if `step` takes too long, or the backup keeps failing.
async fn bounded<R: Runtime, T>(backup: &Backup<R>, step: impl Future<Output = T>) -> Option<T> {
    let failures = &backup.backlog.failures;
    let limit = failures.get() + FAILURES;
    let keeps_failing = async {
        while failures.get() < limit {
            R::sleep(POLL).await;
        }
    };
    match timeout::<R, _>(STEP_TIMEOUT, select(step, keeps_failing)).await? {
        Either::First(result) => Some(result),
        Either::Second(()) => None,
    }
}

impl<R: Runtime> Backup<R> {
    /// Precedes the transfer of leadership: waits until the backup has an end at which the log continues.
    pub async fn finish_first_base(&self) {
        let is_pending = || {
            let may_upload = self.settings().is_some() || self.duty().is_none();
            let leads = self.consensus.status().leader == Some(self.member_id);
            self.own.is_some() && may_upload && leads && self.health.checked_end().is_none()
        };
        let saved = async {
            while is_pending() && !self.health.is_stuck(R::now(), STEP_TIMEOUT) {
                R::sleep(POLL).await;
            }
        };
        bounded(self, saved).await;
    }

    /// Follows the last acknowledged write. `has_led` says whether the member led when its stop began.
    pub async fn finish(&self, has_led: bool, has_diverged: impl Fn() -> bool) {
        let consensus = &self.consensus;
        self.backlog.close();
        let has_backup = self.duty().is_some_and(|duty| duty.policy.is_some());
        let is_responsible = has_led || consensus.leadership().is_leader() || !consensus.hears_leader();
        if !has_backup || !is_responsible {
            return;
        }
        if let Some(committed) = consensus.status().committed_index {
            // What is not applied by then has not been acknowledged here.
            let _ = consensus.wait_applied(committed, R::now() + APPLY_TIMEOUT).await;
        }
        let uploaded = bounded(self, SideJob::Backup.attempt(upload_rest(self, has_diverged()))).await;
        // A successor that has replaced this member's log with a snapshot is at work, and continues the backup.
        let lacks_log = self.health.checked_end().is_some_and(|end| consensus.has_purged(end.index + 1));
        let is_relieved = lacks_log && !consensus.leadership().is_leader() && consensus.hears_leader();
        if !matches!(uploaded, Some(Ok(Some(())))) && !is_relieved {
            tracing::error!(
                revision = consensus.applied_state().map(|applied| applied.view.revision()),
                "this member stops with writes that the backup may lack; keep its data directory until the backup \
             has this revision"
            );
        }
    }
}

/// `None` unless the backup then has all that this member has applied.
async fn upload_rest<R: Runtime>(backup: &Backup<R>, has_diverged: bool) -> Option<()> {
    let (applied, end) = (backup.consensus.applied_state()?, backup.health.checked_end()?);
    if end.index >= applied.position.index {
        return Some(());
    }
    let settings = backup.settings().filter(|_| !has_diverged)?;
    backup.backlog.sample::<R>(&applied, true);
    let clock = Mutex::new(Clock::new(Duration::from_millis(settings.retention_ms), Reading::take::<R>()));
    let archive = policy::archive::<R>(&settings);
    Uploader::new(backup, &archive, &settings, &clock).finish(end, applied.position.index).await.then_some(())
}
