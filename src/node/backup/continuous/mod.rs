//! The continuous backup of a member (`archive/`). The leader uploads the committed log and now and then the whole
//! state. It reads both besides the commit path, so no write waits for a backup.
//!
//! Each member notes in its [`Backlog`] when it had applied which entry, and keeps the newest part of its log, so that a
//! new leader can continue where the old one has stopped.

mod backlog;
mod clock;
mod mount;
mod own_backup;
mod retention;
mod throttle;
mod uploader;
mod verifier;

pub(in crate::node) use backlog::Backlog;
pub(crate) use mount::has_seen_backup;

use std::sync::Mutex;
use std::time::Duration;

use futures_util::future;

use crate::archive::{Archive, BackupSettings, SKEW_MS};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::{Runtime, lock, select};
use crate::types::Command;
use clock::{Clock, Reading};
use uploader::Uploader;

/// Time between two looks for a step of the wall clock.
const STEP_PERIOD: Duration = Duration::from_millis(500);

/// Runs until the node stops.
pub(in crate::node) async fn run<R: Runtime>(node: Node<R>) {
    let Some(settings) = node.config().backup.clone() else { return };
    let archive = Archive::new::<R>(settings.store.clone(), settings.key.clone());
    let clock = Mutex::new(Clock::new(Duration::from_millis(settings.retention_ms), Reading::take::<R>()));
    let work = future::join3(
        sample(&node, &settings, &clock),
        upload(&node, &archive, &settings, &clock),
        note_mount(&node, &settings),
    );
    select(node.stopping(), work).await;
    node.inner.consensus.keep_log(None);
}

/// Notes what is applied, once in each interval.
async fn sample<R: Runtime>(node: &Node<R>, settings: &BackupSettings, clock: &Mutex<Clock>) {
    let (backlog, consensus) = (&node.inner.backlog, &node.inner.consensus);
    backlog.begin::<R>();
    loop {
        if let Some(applied) = consensus.applied_state() {
            backlog.sample::<R>(&applied, consensus.leadership().is_leader());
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
        let _ = mount::check(disk, store).await;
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

/// Uploads while this member leads.
async fn upload<R: Runtime>(
    node: &Node<R>,
    archive: &Archive,
    settings: &BackupSettings,
    clock: &Mutex<Clock>,
) {
    let (leadership, verification) = (node.inner.consensus.leadership(), &node.inner.backlog.verification);
    // A panic may have ended the last run in the middle of a term.
    verification.reset(None);
    loop {
        let term = leadership.elected().await;
        verification.reset(Some(R::now()));
        let uploader = Uploader::new(node, archive, settings, clock);
        select(
            leadership.deposed(term),
            future::join3(uploader.run(), verifier::run(node, archive, settings), mark_clock_steps(node)),
        )
        .await;
        verification.reset(None);
    }
}
