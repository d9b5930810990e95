//! The continuous backup of a member (`archive/`). The leader uploads the committed log and now and then the whole
//! state. It reads both besides the commit path, so no write waits for a backup.
//!
//! Each member notes in its [`Backlog`] when it had applied which entry, and keeps the newest part of its log, so that a
//! new leader can continue where the old one has stopped.

mod backlog;
mod clock;
mod last_upload;
mod mount;
mod own_backup;
mod policy;
mod retention;
mod throttle;
mod uploader;
mod verifier;

pub(in crate::node) use backlog::Backlog;
pub(in crate::node) use last_upload::{finish, finish_first_base};
pub(crate) use mount::{has_seen_backup, note as backup_note};

use std::sync::Mutex;
use std::time::Duration;

use futures_util::future;

use crate::backup::archive::{BackupSettings, SKEW_MS};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::settings::Agreed;
use crate::runtime::{Either, Runtime, lock, select};
use crate::types::Command;
use clock::{Clock, Reading};
use uploader::Uploader;

/// Time between two looks for a step of the wall clock.
const STEP_PERIOD: Duration = Duration::from_millis(500);

/// Runs until the node has drained its requests for a stop.
pub(in crate::node) async fn run<R: Runtime>(node: Node<R>) {
    let Some(own) = &node.config().backup else { return };
    let clock = Mutex::new(Clock::new(Duration::from_millis(own.retention_ms), Reading::take::<R>()));
    let (backlog, shared) = (&node.inner.backlog, &node.inner.settings);
    let duty = |agreed: &Agreed| (agreed.settings.as_ref().and_then(|it| it.backup.clone()), agreed.term);
    backlog.begin::<R>();
    loop {
        let current = duty(&shared.agreed());
        let settings = current.0.as_ref().and_then(|policy| policy::settings_for(&node, policy));
        let (used, term) = (settings.as_ref().unwrap_or(own), current.1.filter(|_| settings.is_some()));
        lock(&clock).set_retention(Duration::from_millis(used.retention_ms));
        let work = future::join3(
            sample(&node, used, &clock, term),
            upload(&node, used, &clock, term),
            note_mount(&node, used),
        );
        if let Either::First(()) =
            select(backlog.closed(), select(shared.changed(&current, duty), work)).await
        {
            return;
        }
    }
}

/// Notes what is applied, once in each interval. This member uploads as long as it leads in `term`.
async fn sample<R: Runtime>(
    node: &Node<R>,
    settings: &BackupSettings,
    clock: &Mutex<Clock>,
    term: Option<u64>,
) {
    let (backlog, consensus) = (&node.inner.backlog, &node.inner.consensus);
    loop {
        if let Some(applied) = consensus.applied_state() {
            backlog.sample::<R>(&applied, consensus.leadership().is_leader() && term.is_some());
        }
        lock(clock).note(Reading::take::<R>());
        consensus.keep_log(Some(backlog.first_needed()));
        R::sleep(Duration::from_millis(settings.interval_ms)).await;
    }
}

/// Lets a member that has never led learn where the backup is, too.
async fn note_mount<R: Runtime>(node: &Node<R>, settings: &BackupSettings) {
    let (disk, store) = (&node.inner.disk, &*settings.store);
    while store.may_be_unmounted() && !has_seen_backup(disk, store).await.unwrap_or(false) {
        R::sleep(Duration::from_millis(settings.interval_ms).min(verifier::period(settings))).await;
        // The leader reports errors.
        let _ = mount::check(disk, store, false).await;
    }
}

/// Writes an entry when the wall clock is set back. Its mark shows a restore that the marks before it may be too late,
/// even if no client writes any more.
async fn mark_clock_steps<R: Runtime>(node: &Node<R>) {
    let mut last = Reading::take::<R>();
    loop {
        R::sleep(STEP_PERIOD).await;
        let now = Reading::take::<R>();
        let step_ms = (std::mem::replace(&mut last, now).carried_to(now.at) - now.wall_ns) / 1_000_000;
        if step_ms > i128::from(SKEW_MS) {
            tracing::warn!(%step_ms, "the clock was set back, so the backup may not restore the times around now");
            // If it fails, the next leader's first entry does the same.
            let _ = node.propose(Command::Acknowledged(Vec::new()), RequestContext::default()).await;
        }
    }
}

/// Uploads while this member leads in `term`.
async fn upload<R: Runtime>(
    node: &Node<R>,
    settings: &BackupSettings,
    clock: &Mutex<Clock>,
    term: Option<u64>,
) {
    node.inner.backlog.verification.reset();
    node.inner.settings.health.clear_obstacle();
    let Some(term) = term else { return };
    let archive = policy::archive::<R>(settings);
    let uploader = Uploader::new(node, &archive, settings, clock);
    let work = future::join3(uploader.run(), verifier::run(node, &archive, settings), mark_clock_steps(node));
    select(node.inner.consensus.leadership().deposed(term), work).await;
    node.inner.settings.health.clear_obstacle();
}
