//! The continuous backup of a member. The leader uploads the committed log and now and then the whole
//! state. It reads both besides the commit path, so no write waits for a backup.
//!
//! Each member notes in its [`Backlog`] when it had applied which entry, and keeps the newest part of its log, so that a
//! new leader can continue where the old one has stopped.

mod backlog;
mod clock;
mod health;
mod last_upload;
mod mount;
mod own_backup;
mod policy;
mod retention;
mod throttle;
mod uploader;
mod verifier;

pub(crate) use backlog::Backlog;
pub(crate) use health::Obstacle;
pub(crate) use mount::{has_seen_backup, note as backup_note};

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future;

use crate::backup::archive::{BackupSettings, History, SKEW_MS};
use crate::raft::Consensus;
use crate::runtime::channel::watch;
use crate::runtime::{Either, Runtime, lock, select};
use crate::store::codec::identity::Identity;
use crate::types::BackupPolicy;
use clock::{Clock, Reading};
use health::Health;
use uploader::Uploader;

/// Time between two looks for a step of the wall clock.
const STEP_PERIOD: Duration = Duration::from_millis(500);

/// A member's part in the continuous backup. One without `--backup-url` only keeps track of the backup's health.
pub(crate) struct Backup<R: Runtime> {
    consensus: Arc<Consensus<R>>,
    /// The member's data directory.
    disk: R::Disk,
    cluster_id: u64,
    member_id: u64,
    /// What the member's flags say.
    own: Option<BackupSettings>,
    pub backlog: Arc<Backlog>,
    pub health: Health,
    /// `None` until the cluster's settings are known.
    duty: watch::Sender<Option<Duty>>,
    /// How far this leader's clock is ahead of that of a majority. `None` unless a majority has just answered, which
    /// earlier releases do not.
    clock_lead_ms: Mutex<Option<i64>>,
}

/// What the cluster's settings ask of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Duty {
    /// `None` if the cluster has no backup.
    pub policy: Option<BackupPolicy>,
    /// Whether the member has the destination and the key of the policy.
    pub is_able: bool,
    /// The last term in which the member has led and found the settings current.
    pub term: Option<u64>,
}

impl<R: Runtime> Backup<R> {
    pub fn new(
        consensus: Arc<Consensus<R>>,
        disk: R::Disk,
        identity: &Identity,
        own: Option<BackupSettings>,
        backlog: Arc<Backlog>,
    ) -> Self {
        let Identity { cluster_id, member_id, .. } = *identity;
        let (health, clock_lead_ms) = Default::default();
        let duty = watch::channel(None).0;
        Backup { consensus, disk, cluster_id, member_id, own, backlog, health, duty, clock_lead_ms }
    }

    /// Follows `duty` from now on.
    pub fn assign(&self, duty: Duty) {
        match (self.duty().and_then(|old| old.policy), &duty.policy) {
            (_, None) => self.health.forget(),
            (Some(old), Some(new)) if old.url != new.url => self.health.forget_end(),
            _ => {}
        }
        self.duty.send_if_modified(|current| current.replace(duty.clone()) != Some(duty));
    }

    pub fn set_clock_lead(&self, lead_ms: Option<i64>) {
        *lock(&self.clock_lead_ms) = lead_ms;
    }

    fn duty(&self) -> Option<Duty> {
        self.duty.borrow().clone()
    }

    /// The settings by which this member would upload. `None` if there is no backup that it can continue.
    fn settings(&self) -> Option<BackupSettings> {
        let policy = self.duty().filter(|duty| duty.is_able)?.policy?;
        policy::settings_for(self.own.as_ref()?, &policy)
    }

    /// Whether this member sees the cluster's backup and can write to it.
    pub async fn probe(&self) -> bool {
        let Some(BackupSettings { store, .. }) = &self.own else { return false };
        let Ok(names) = store.list("").await else { return false };
        let mut histories = names.iter().filter_map(|name| History::parse(name));
        let name = format!("probe-{:016x}", self.member_id);
        self.health.end().is_none_or(|end| histories.any(|history| history.cluster_id == end.cluster_id))
            && store.put(&name, Vec::new()).await.is_ok()
            && store.delete(&name).await.is_ok()
    }

    /// Runs until [`Backup::finish`]. `write_entry` appends an entry without an effect to the log.
    pub async fn run<F: Future<Output = ()>>(&self, write_entry: impl Fn() -> F) {
        let Some(own) = &self.own else { return };
        let clock = Mutex::new(Clock::new(Duration::from_millis(own.retention_ms), Reading::take::<R>()));
        let mut duties = self.duty.subscribe();
        self.backlog.begin::<R>();
        loop {
            let (current, settings) = (self.duty(), self.settings());
            let term = current.as_ref().and_then(|duty| duty.term).filter(|_| settings.is_some());
            let used = settings.as_ref().unwrap_or(own);
            lock(&clock).set_retention(Duration::from_millis(used.retention_ms));
            let work = future::join3(
                sample(self, used, &clock, term),
                upload(self, used, &clock, term, mark_clock_steps::<R, _>(&write_entry)),
                note_mount(self, used),
            );
            let changed = async { duties.wait_for(|duty| *duty != current).await.is_ok() };
            if let Either::First(()) = select(self.backlog.closed(), select(changed, work)).await {
                return;
            }
        }
    }
}

/// Notes what is applied, once in each interval. This member uploads as long as it leads in `term`.
async fn sample<R: Runtime>(
    backup: &Backup<R>,
    settings: &BackupSettings,
    clock: &Mutex<Clock>,
    term: Option<u64>,
) {
    let (backlog, consensus) = (&backup.backlog, &backup.consensus);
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
async fn note_mount<R: Runtime>(backup: &Backup<R>, settings: &BackupSettings) {
    let (disk, store) = (&backup.disk, &*settings.store);
    while store.may_be_unmounted() && !has_seen_backup(disk, store).await.unwrap_or(false) {
        R::sleep(Duration::from_millis(settings.interval_ms).min(verifier::period(settings))).await;
        // The leader reports errors.
        let _ = mount::check(disk, store, false).await;
    }
}

/// Writes an entry when the wall clock is set back. Its mark shows a restore that the marks before it may be too late,
/// even if no client writes any more.
async fn mark_clock_steps<R: Runtime, F: Future<Output = ()>>(write_entry: impl Fn() -> F) {
    let mut last = Reading::take::<R>();
    loop {
        R::sleep(STEP_PERIOD).await;
        let now = Reading::take::<R>();
        let step_ms = (std::mem::replace(&mut last, now).carried_to(now.at) - now.wall_ns) / 1_000_000;
        if step_ms > i128::from(SKEW_MS) {
            tracing::warn!(%step_ms, "the clock was set back, so the backup may not restore the times around now");
            // If it fails, the next leader's first entry does the same.
            write_entry().await;
        }
    }
}

/// Uploads, and runs `marking`, while this member leads in `term`.
async fn upload<R: Runtime>(
    backup: &Backup<R>,
    settings: &BackupSettings,
    clock: &Mutex<Clock>,
    term: Option<u64>,
    marking: impl Future<Output = ()>,
) {
    backup.backlog.verification.reset();
    backup.health.clear_obstacle();
    let Some(term) = term else { return };
    let archive = policy::archive::<R>(settings);
    let uploader = Uploader::new(backup, &archive, settings, clock);
    let work = future::join3(uploader.run(), verifier::run(backup, &archive, settings), marking);
    select(backup.consensus.leadership().deposed(term), work).await;
    backup.health.clear_obstacle();
}
