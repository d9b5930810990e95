//! The continuous backup of a member (`archive/`). The leader uploads the committed log and now and then the whole
//! state. It reads both besides the commit path, so no write waits for a backup.
//!
//! Each member notes in its [`Backlog`] when it had applied which entry, and keeps the newest part of its log, so that a
//! new leader can continue where the old one has stopped.

mod backlog;
mod mount;
mod retention;
mod uploader;
mod verifier;

pub(in crate::node) use backlog::Backlog;
pub(crate) use mount::has_seen_backup;

use std::time::Duration;

use futures_util::future;

use crate::archive::{Archive, BackupSettings};
use crate::node::Node;
use crate::runtime::{Runtime, select};
use uploader::Uploader;

/// Runs until the node stops.
pub(in crate::node) async fn run<R: Runtime>(node: Node<R>) {
    let Some(settings) = node.config().backup.clone() else { return };
    let archive = Archive::new::<R>(settings.store.clone(), settings.key.clone());
    let work = future::join3(
        sample(&node, &settings),
        upload(&node, &archive, &settings),
        note_mount(&node, &settings),
    );
    select(node.stopping(), work).await;
    node.inner.consensus.keep_log(None);
}

/// Notes what is applied, once in each interval.
async fn sample<R: Runtime>(node: &Node<R>, settings: &BackupSettings) {
    let (backlog, consensus) = (&node.inner.backlog, &node.inner.consensus);
    backlog.begin::<R>();
    loop {
        if let Some(applied) = consensus.applied_state() {
            backlog.sample::<R>(&applied);
        }
        consensus.keep_log(Some(backlog.first_needed()));
        R::sleep(Duration::from_millis(settings.interval_ms)).await;
    }
}

/// Lets a member that has never led learn where the backup is, too.
async fn note_mount<R: Runtime>(node: &Node<R>, settings: &BackupSettings) {
    let (disk, store) = (&node.inner.disk, &*settings.store);
    while store.may_be_unmounted() && !has_seen_backup(disk, store).await {
        R::sleep(Duration::from_millis(settings.interval_ms).min(verifier::period(settings))).await;
        // The leader reports errors.
        let _ = mount::check(disk, store).await;
    }
}

/// Uploads while this member leads.
async fn upload<R: Runtime>(node: &Node<R>, archive: &Archive, settings: &BackupSettings) {
    let leadership = node.inner.consensus.leadership();
    // A panic may have ended the last run in the middle of a term.
    node.inner.backlog.set_leading::<R>(false);
    loop {
        let term = leadership.elected().await;
        node.inner.backlog.set_leading::<R>(true);
        let uploader = Uploader::new(node, archive, settings);
        select(
            leadership.deposed(term),
            future::join(uploader.run(), verifier::run(node, archive, settings)),
        )
        .await;
        node.inner.backlog.set_leading::<R>(false);
    }
}
