//! Keeps writes within the member's memory.
//!
//! Before a write is proposed, [`admission`] makes sure that it fits: puts wait, and deletes are refused. A committed
//! entry that does not fit nevertheless waits before it is applied, and the member falls behind as with a full disk.
//! Neither changes what an entry does.

mod admission;
mod ledger;
mod old_views;
mod reports;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use ledger::{Ledger, Store};
use old_views::OldViews;
use reports::Reports;

use crate::node::sharing::budget::Budget;
use crate::runtime::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::runtime::{Instant, MachineMemory, Runtime, lock};
use crate::state::{Growth, State, View};
use crate::store::checkpoint::Cache;
use crate::types::{Command, Envelope};

/// Minimum time between two requests to the allocator to return memory, unless entries arrive fast.
const RELEASE_INTERVAL: Duration = Duration::from_millis(50);

/// The memory of one member.
pub(in crate::node) struct Memory {
    /// No other lock is taken while this one is held.
    ledger: Mutex<Ledger>,
    /// Locked during a reading. Has the time at which the allocator last returned memory.
    reading: tokio::sync::Mutex<Option<Instant>>,
    /// Locked by the first of the puts that wait.
    turn: tokio::sync::Mutex<()>,
    reports: Reports,
    /// Gives way to everything else.
    cache: Arc<Cache>,
    pub old_views: OldViews,
    /// Large values count as part of the store while a full disk keeps them in memory.
    pub stranded_bytes: AtomicU64,
    /// Whether the member still replays its log.
    is_starting: AtomicBool,
}

/// Memory that is kept for a write until this is dropped.
pub(in crate::node) struct Promise<'a> {
    memory: &'a Memory,
    growth: Growth,
}

impl Drop for Promise<'_> {
    fn drop(&mut self) {
        if self.growth.bytes() > 0 {
            self.memory.ledger().release(self.growth);
        }
    }
}

impl Memory {
    /// `view` is the recovered state.
    pub fn new(view: &View, reading: Option<MachineMemory>, cache: Arc<Cache>, reads: Budget) -> Self {
        let memory = Memory {
            ledger: Mutex::default(),
            reading: tokio::sync::Mutex::new(None),
            turn: tokio::sync::Mutex::new(()),
            reports: Reports::default(),
            cache,
            old_views: OldViews::new(reads),
            stranded_bytes: AtomicU64::new(0),
            is_starting: AtomicBool::new(true),
        };
        memory.published(view);
        memory.ledger().read(reading, 0);
        memory
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        lock(&self.ledger)
    }

    /// Notes that the log is replayed.
    pub fn set_started(&self) {
        self.is_starting.store(false, Ordering::Relaxed);
    }

    /// See [`Ledger::tick`].
    pub fn tick(&self) {
        self.ledger().tick();
    }

    /// Whether the last reading has found memory low.
    pub fn is_low(&self) -> bool {
        self.ledger().is_low()
    }

    /// Whether memory is low, or about to be.
    pub fn is_tight(&self) -> bool {
        self.ledger().is_tight()
    }

    /// See [`Ledger::available_and_reserve`].
    pub fn available_and_reserve(&self) -> Option<(u64, u64)> {
        self.ledger().available_and_reserve()
    }

    pub fn last_reading(&self) -> Option<MachineMemory> {
        self.ledger().last_reading()
    }

    /// Notes a published state. Returns whether a reading is due, because memory seems to have become low.
    pub fn published(&self, view: &View) -> bool {
        self.old_views.published(view.resident_bytes());
        let bytes = view.resident_bytes() + self.stranded_bytes.load(Ordering::Relaxed);
        let store = Store {
            bytes,
            records: view.record_count() as u64,
            expiry_bytes: view.expiry_bytes() + view.auth().save_bytes(),
            compact_revision: view.compact_revision(),
            is_out_of_space: view.is_out_of_space(),
        };
        let mut ledger = self.ledger();
        ledger.published(store);
        ledger.seems_low()
    }

    /// Reads the machine's memory.
    pub async fn read<R: Runtime>(&self) {
        let mut released = self.reading.lock().await;
        let is_needed = self.ledger().needs_cache_memory(self.cache.is_suspended());
        if is_needed != self.cache.is_suspended() {
            sometimes!("the cache gives way", is_needed);
            let cache = self.cache.clone();
            let _ = R::spawn_blocking("memory", move || cache.suspend(is_needed)).await;
        }
        if self.is_tight() {
            self.old_views.give_way();
        }
        let is_due =
            released.is_none_or(|at| R::now() - at >= RELEASE_INTERVAL) || self.ledger().is_outdated();
        // Also with memory to spare: left alone, the allocator keeps several times what a small store needs.
        if is_due {
            R::release_memory();
            *released = Some(R::now());
        }
        let taken = self.ledger().taken();
        let memory = R::spawn_blocking("memory", R::memory).await.ok().flatten();
        self.ledger().read(memory, taken);
    }

    /// Promises memory to a command that needs no closer look.
    pub fn promise(&self, command: &Command) -> Option<Promise<'_>> {
        let growth = match Growth::at_most(command) {
            Some(growth) => growth,
            None if self.ledger().is_known() => return None,
            None => Growth::default(),
        };
        self.promise_at_once(growth)
    }

    fn promise_at_once(&self, growth: Growth) -> Option<Promise<'_>> {
        let fits =
            growth.bytes() == 0 || !buggify!("no memory at first") && self.ledger().promise_at_once(growth);
        fits.then(|| Promise { memory: self, growth })
    }

    /// [`Memory::take`] for an entry of the v2 API.
    pub fn take_for_v2(&self, state: &State, growth: Growth) -> bool {
        let fits =
            self.verdict_for_all().unwrap_or_else(|| state.is_out_of_space() || self.ledger().take(growth));
        if fits {
            self.old_views.replaced(growth.puts);
        }
        fits
    }

    /// Every entry fits if the memory is unknown, and none until an outdated reading is renewed.
    fn verdict_for_all(&self) -> Option<bool> {
        let ledger = self.ledger();
        if ledger.is_known() { ledger.is_outdated().then_some(false) } else { Some(true) }
    }

    /// Takes memory for the entry that `state` applies next. False if the entry must wait: for memory, for a reading,
    /// or for the removal of compacted records.
    pub fn take(&self, state: &State, envelope: &Envelope, is_removing: bool) -> bool {
        if let Some(verdict) = self.verdict_for_all() {
            return verdict;
        }
        let at_most = Growth::at_most(&envelope.command);
        if is_removing && at_most != Some(Growth::default()) && self.removes_first() {
            return false;
        }
        let is_taken = at_most.or_else(|| state.growth_bound(&envelope.command)).is_some_and(|growth| {
            (growth.deletes == 0 || !state.is_out_of_space()) && self.ledger().take_if_ample(growth)
        });
        is_taken || {
            let growth = state.growth(envelope);
            self.ledger().take(growth)
        }
    }

    /// Whether new records should reuse the memory of compacted ones. A replay is faster than their paced removal, so it
    /// would need more memory than the writes did at first.
    fn removes_first(&self) -> bool {
        let ledger = self.ledger();
        ledger.is_low() || self.is_starting.load(Ordering::Relaxed) && ledger.is_half_used()
    }

    /// Whether a snapshot, of which `held` bytes are in memory, can take `more`.
    pub fn fits_snapshot(&self, held: u64, more: u64) -> bool {
        self.ledger().fits_snapshot(held, more)
    }

    /// Takes memory for the watch events of a large revision, if they fit.
    pub fn take_for_events(&self, bytes: u64) -> bool {
        self.ledger().take_for_events(bytes)
    }
}
