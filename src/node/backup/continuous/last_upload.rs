//! A clean stop leaves the backup complete.
//!
//! The successor of a stopping leader may be stopping too, so the leader uploads the rest of its log itself. That needs
//! no quorum, because all members have the same committed log. Only the first base of a history does.

use std::sync::Mutex;
use std::time::Duration;

use super::clock::{Clock, Reading};
use super::policy;
use super::uploader::Uploader;
use crate::backup::archive::BackupSettings;
use crate::node::Node;
use crate::runtime::{Either, Runtime, SideJob, select, timeout};

/// The longest that each of the two steps delays a stop. Kubernetes kills a pod after 30 s.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Failed requests after which a step gives up.
const FAILURES: u64 = 3;
/// Maximum time for applying what is committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(5);

fn settings<R: Runtime>(node: &Node<R>) -> Option<BackupSettings> {
    policy::settings_for(node, &node.inner.settings.agreed().settings?.backup?)
}

/// `None` if `step` takes too long, or the backup keeps failing.
async fn bounded<R: Runtime, T>(node: &Node<R>, step: impl Future<Output = T>) -> Option<T> {
    let failures = &node.inner.backlog.failures;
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

/// Precedes the transfer of leadership: waits until the backup has an end at which the log continues.
pub(in crate::node) async fn finish_first_base<R: Runtime>(node: &Node<R>) {
    let shared = &node.inner.settings;
    let is_pending = || {
        let may_upload = settings(node).is_some() || shared.agreed().settings.is_none();
        node.config().backup.is_some() && may_upload && node.leads() && shared.health.checked_end().is_none()
    };
    let saved = async {
        while is_pending() && !shared.health.is_stuck(R::now(), STEP_TIMEOUT) {
            R::sleep(POLL).await;
        }
    };
    bounded(node, saved).await;
}

/// Follows the last acknowledged write. `has_led` says whether the member led when its stop began.
pub(in crate::node) async fn finish<R: Runtime>(node: &Node<R>, has_led: bool) {
    let (consensus, shared) = (&node.inner.consensus, &node.inner.settings);
    node.inner.backlog.close();
    let has_backup = shared.agreed().settings.is_some_and(|settings| settings.backup.is_some());
    let is_responsible = has_led || consensus.leadership().is_leader() || !node.hears_leader();
    if !has_backup || !is_responsible {
        return;
    }
    if let Some(committed) = consensus.status().committed_index {
        // What is not applied by then has not been acknowledged here.
        let _ = consensus.wait_applied(committed, R::now() + APPLY_TIMEOUT).await;
    }
    let uploaded = bounded(node, SideJob::Backup.attempt(upload_rest(node))).await;
    // A successor that has replaced this member's log with a snapshot is at work, and continues the backup.
    let lacks_log = shared.health.checked_end().is_some_and(|end| consensus.has_purged(end.index + 1));
    let is_relieved = lacks_log && !consensus.leadership().is_leader() && node.hears_leader();
    if !matches!(uploaded, Some(Ok(Some(())))) && !is_relieved {
        tracing::error!(
            revision = node.view().revision(),
            "this member stops with writes that the backup may lack; keep its data directory until the backup \
             has this revision"
        );
    }
}

/// `None` unless the backup then has all that this member has applied.
async fn upload_rest<R: Runtime>(node: &Node<R>) -> Option<()> {
    let (applied, end) = (node.inner.consensus.applied_state()?, node.inner.settings.health.checked_end()?);
    if end.index >= applied.position.index {
        return Some(());
    }
    let settings = settings(node).filter(|_| !node.has_diverged())?;
    node.inner.backlog.sample::<R>(&applied, true);
    let clock = Mutex::new(Clock::new(Duration::from_millis(settings.retention_ms), Reading::take::<R>()));
    let archive = policy::archive::<R>(&settings);
    Uploader::new(node, &archive, &settings, &clock).finish(end, applied.position.index).await.then_some(())
}
