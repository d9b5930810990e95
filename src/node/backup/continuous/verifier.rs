//! Verifies the backup beside the uploads. The uploader repairs what is found lost.

use std::sync::Mutex;
use std::time::Duration;

use crate::archive::{Archive, BackupSettings, Loss, Saved, verify};
use crate::metrics::Page;
use crate::node::Node;
use crate::runtime::{Instant, Runtime, lock};

/// Uploads between two verifications, and the longest time between them.
const INTERVALS: u64 = 30;
const MAX_PERIOD: Duration = Duration::from_secs(30);

/// What the uploader and the verifier tell each other.
#[derive(Default)]
pub(super) struct Verification(Mutex<State>);

#[derive(Default)]
struct State {
    /// When the last verified restore point was noted, or else when this member began to lead. `None` unless it leads.
    verified: Option<Instant>,
    /// `None` without a complete base.
    saved: Option<Saved>,
    lost: Option<(Saved, Loss)>,
}

impl Verification {
    /// Begins anew, at the start or the end of this member's leadership.
    pub fn reset(&self, leads_since: Option<Instant>) {
        *lock(&self.0) = State { verified: leads_since, ..State::default() };
    }

    pub fn set_saved(&self, saved: Option<Saved>) {
        lock(&self.0).saved = saved;
    }

    pub fn take_lost(&self) -> Option<(Saved, Loss)> {
        lock(&self.0).lost.take()
    }

    pub fn metrics<R: Runtime>(&self, page: &mut Page) {
        let help = "Age of the last verified restore point. 0 on members that do not lead.";
        let age = lock(&self.0).verified.map_or(Duration::ZERO, |verified| R::now() - verified);
        page.gauge("etched_backup_verified_age_seconds", help).value(age.as_secs_f64());
    }
}

/// Time between two verifications.
pub(super) fn period(settings: &BackupSettings) -> Duration {
    MAX_PERIOD.min(Duration::from_millis(settings.interval_ms.saturating_mul(INTERVALS)))
}

/// Runs while this member leads.
pub(super) async fn run<R: Runtime>(node: &Node<R>, archive: &Archive, settings: &BackupSettings) {
    let backlog = &node.inner.backlog;
    let state = &backlog.verification.0;
    for round in 0.. {
        R::sleep(period(settings)).await;
        let (Some(saved), complete) = (lock(state).saved, backlog.complete_until::<R>()) else { continue };
        match verify(archive, saved, round).await {
            Ok(None) => lock(state).verified = Some(complete),
            // A newer leader may have removed what is old to it.
            Ok(Some(loss)) if node.inner.consensus.read_index_here().await.is_ok() => {
                lock(state).lost = Some((saved, loss));
                backlog.sampled.notify_one();
            }
            Ok(Some(_)) => {}
            Err(error) => {
                backlog.failures.increment();
                tracing::warn!(error, "the backup cannot be verified; will retry");
            }
        }
    }
}
