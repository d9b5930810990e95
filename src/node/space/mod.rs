//! Space for data. The quota, the machine's memory and its disk limit what a cluster can store.
//!
//! The alarm NOSPACE in the replicated state decides which writes are refused, on all members alike (`state/alarms`). A
//! member looks at its own limits and raises or ends its alarm through the log. What it knows in [`Space`] only saves
//! the log from writes that would be refused anyway.

mod alarms;
mod disk;
mod guard;
mod keeper;
mod memory;
mod usage;

use std::sync::Arc;

use disk::Volume;
use guard::SpaceGuard;
use keeper::Keeper;
use memory::Memory;
pub(super) use memory::Promise;

use super::Node;
use crate::metrics::Page;
use crate::node::sharing::budget::Budget;
use crate::node::sharing::slots::WorkSlots;
use crate::runtime::channel::Notify;
use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::runtime::{Runtime, lock, select};
use crate::state::View;
use crate::store::checkpoint::Cache;
use crate::types::UserId;

/// An alarm because of the quota ends once the store is smaller than this percentage of the quota.
const RELEASE_PERCENT: u64 = 95;
/// From this percentage of the quota on, automatic compaction does not wait for the end of its interval.
const LOW_PERCENT: u64 = 80;
const WAITING_SURVEYS: usize = 8;

/// The quota, and what the member knows of its use.
pub(super) struct Space {
    member_id: u64,
    /// `u64::MAX` without a quota.
    quota: u64,
    /// Size of the newest published state.
    used: AtomicU64,
    /// Whether alarms refuse writes in the newest published state.
    is_refusing: AtomicBool,
    /// Whether the store has grown beyond the quota since the keeper has last looked.
    has_exceeded: AtomicBool,
    /// Whether the machine runs short of memory or disk.
    is_machine_short: AtomicBool,
    /// The volumes of the data and of the log, as last measured.
    volumes: Mutex<Option<[Volume; 2]>>,
    pub memory: Memory,
    /// Wakes the keeper when the store grows beyond the quota, or memory becomes low.
    exceeded: Notify,
    /// By how much the store may grow until `grown` has the keeper measure the disk again.
    growth_until_look: AtomicU64,
    grown: Notify,
    /// Locked while this member raises its alarm, so that refused writes raise it once.
    raising: tokio::sync::Mutex<()>,
    /// Passes over all keys, one at a time. They take no slot of the reads, so that they delay none.
    pub surveys: WorkSlots<UserId>,
}

impl Space {
    /// `quota_bytes` is as in the configuration. `view` is the recovered state.
    pub fn new<R: Runtime>(
        member_id: u64,
        quota_bytes: i64,
        view: &View,
        cache: Arc<Cache>,
        reads: Budget,
    ) -> Self {
        mutant!(QuotaIgnored => let quota_bytes = -1);
        Space {
            member_id,
            quota: u64::try_from(quota_bytes).ok().filter(|quota| *quota > 0).unwrap_or(u64::MAX),
            used: AtomicU64::new(view.size_bytes()),
            is_refusing: AtomicBool::new(view.is_out_of_space()),
            has_exceeded: AtomicBool::new(false),
            is_machine_short: AtomicBool::new(false),
            volumes: Mutex::new(None),
            memory: Memory::new(view, R::memory(), cache, reads),
            exceeded: Notify::new(),
            growth_until_look: AtomicU64::new(0),
            grown: Notify::new(),
            raising: tokio::sync::Mutex::new(()),
            surveys: WorkSlots::new(1, WAITING_SURVEYS),
        }
    }

    /// Notes a published state.
    pub fn published(&self, view: &View) {
        let used = view.size_bytes();
        let before = self.used.swap(used, Ordering::Relaxed);
        self.is_refusing.store(view.is_out_of_space(), Ordering::Relaxed);
        if used > self.quota && used > before && !self.has_exceeded.swap(true, Ordering::Relaxed) {
            self.exceeded.notify_one();
        }
        // The counter wraps around, so that it wakes the keeper once.
        let growth = used.saturating_sub(before);
        if self.growth_until_look.fetch_sub(growth, Ordering::Relaxed) < growth {
            self.grown.notify_one();
        }
        if self.memory.published(view) {
            self.exceeded.notify_one();
        }
    }

    /// Reads the machine's memory between two looks of the keeper.
    pub async fn read_memory<R: Runtime>(&self) {
        let was_low = self.memory.is_low();
        self.memory.read::<R>().await;
        if self.memory.is_low() && !was_low {
            self.exceeded.notify_one();
        }
    }

    /// Whether a write that needs `bytes` goes to the log without a closer look.
    pub fn has_space(&self, bytes: usize) -> bool {
        !self.is_refusing.load(Ordering::Relaxed) && self.fits(self.used.load(Ordering::Relaxed), bytes)
    }

    /// Whether a store of `used` bytes can take `bytes` more (etcd:MA4).
    fn fits(&self, used: u64, bytes: usize) -> bool {
        used.saturating_add(bytes as u64) < self.quota
    }

    /// Whether a store of `used` bytes is so small that an alarm because of the quota ends.
    fn is_released(&self, used: u64) -> bool {
        used < self.quota / 100 * RELEASE_PERCENT
    }

    /// Adds what is left of the disks and the memory, as far as the machine tells.
    pub fn metrics(&self, page: &mut Page) {
        let volumes = lock(&self.volumes).into_iter().flatten();
        for (name, volume) in
            ["data", "wal"].into_iter().zip(volumes).filter(|(_, it)| it.free_bytes < u64::MAX)
        {
            page.gauge("etched_disk_free_bytes", "Free space on the volume.")
                .labelled(&[("volume", name)], volume.free_bytes);
            page.gauge("etched_disk_reserve_bytes", "Free space below which the member raises NOSPACE.")
                .labelled(&[("volume", name)], volume.reserve_bytes);
        }
        if let Some((available, reserve)) = self.memory.available_and_reserve() {
            page.gauge("etched_memory_available_bytes", "Memory that the member can still take.")
                .value(available);
            page.gauge("etched_memory_reserve_bytes", "Memory that the member tries to keep free.")
                .value(reserve);
        }
    }

    /// Whether old revisions should be removed soon.
    pub fn is_low(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.quota / 100 * LOW_PERCENT
            || self.is_refusing.load(Ordering::Relaxed)
            || self.is_machine_short.load(Ordering::Relaxed)
    }
}

impl<R: Runtime> Node<R> {
    pub(super) fn space_guard(&self) -> SpaceGuard<'_, R> {
        let (space, consensus) = (&*self.inner.space, &self.inner.consensus);
        SpaceGuard { space, consensus, state: self.reader(), log: self.proposer() }
    }
}

/// Runs the space keeper until the node stops.
pub(super) async fn run<R: Runtime>(node: Node<R>) {
    let inner = &node.inner;
    let keeper = Keeper {
        guard: node.space_guard(),
        disk: &inner.disk,
        published: &inner.published,
        config: &inner.config,
        budgets: &inner.budgets,
    };
    inner.space.memory.set_started();
    select(node.stopping(), select(keeper.run(), keeper.guard.follow_reports())).await;
}
