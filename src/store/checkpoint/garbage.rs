//! The compacted data that readers still hold (`types/hold`): tables, and values that never got into one.
//!
//! Tables are held up to twice the size of the store, which is enough for a snapshot during which every key is
//! rewritten, and not at all on a disk that is nearly full. Beyond that the oldest holds are revoked.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use crate::metrics::{Counter, Page};
use crate::runtime::lock;
use crate::types::{Gauges, Hold, Holds, KeyValue, Removed};

/// The limit of held tables, as a multiple of the store's size or of one table.
const LIMIT_FACTOR: u64 = 2;
/// Free space, in tables, below which none is held. The alarm NOSPACE follows at half of that.
const SHORT_TABLES: u64 = 4;

#[derive(Default)]
pub(crate) struct Garbage {
    pub holds: Holds,
    /// Removed records whose values are in memory outside the cache.
    values: Mutex<Vec<(Removed, KeyValue)>>,
    value_bytes: AtomicU64,
    table_bytes: AtomicU64,
    /// The greatest size of the store's tables since there was no outdated hold. A reader may have begun then.
    peak_bytes: AtomicU64,
    /// See [`Garbage::spared_revision`].
    spared_revision: AtomicI64,
    revoked: Counter,
}

/// The sizes that decide how much may be held.
#[derive(Clone, Copy)]
pub(super) struct Space {
    /// Of all tables in the manifest.
    pub store_bytes: u64,
    /// Of one full table in a small store.
    pub table_bytes: u64,
    pub free_bytes: u64,
}

impl Garbage {
    /// Takes records that the states of the current epoch lack, and frees all values that nobody holds.
    pub fn release_values(&self, removed: Vec<KeyValue>) {
        let (epoch, mut values) = (self.holds.epoch(), lock(&self.values));
        values.extend(removed.into_iter().map(|it| (Removed { epoch, revision: it.revision().main }, it)));
        // Revoked holds count too: a save must be able to write all values of its view.
        let holds = self.holds.outdated();
        values.retain(|(removed, record)| {
            let is_held = !record.is_unshared() && holds.iter().any(|hold| hold.covers(*removed));
            if !is_held {
                record.release();
            }
            is_held
        });
        values.shrink_to_fit();
        self.value_bytes.store(values.iter().map(|(_, it)| it.value_len() as u64).sum(), Ordering::Relaxed);
    }

    /// Notes the size of the tables in a new manifest.
    pub(super) fn note_size(&self, store_bytes: u64) {
        self.peak_bytes.fetch_max(store_bytes, Ordering::Relaxed);
    }

    /// Decides for each of `tables`, which come with their sizes, whether it stays.
    pub(super) fn hold_tables(&self, tables: &[(Removed, u64)], space: Space) -> Vec<bool> {
        let mut holds = self.holds.outdated();
        holds.retain(|hold| !hold.is_revoked());
        if holds.is_empty() {
            self.peak_bytes.store(space.store_bytes, Ordering::Relaxed);
        }
        let limit = match space.free_bytes < SHORT_TABLES * space.table_bytes {
            true => 0,
            false => LIMIT_FACTOR * self.peak_bytes.load(Ordering::Relaxed).max(space.table_bytes),
        };
        let (mut are_held, mut held_bytes, mut revision) = (vec![false; tables.len()], 0, 0);
        for hold in holds.iter().rev() {
            let needed: Vec<usize> = (0..tables.len()).filter(|at| hold.covers(tables[*at].0)).collect();
            let bytes: u64 = needed.iter().filter(|at| !are_held[**at]).map(|at| tables[*at].1).sum();
            if held_bytes + bytes > limit {
                self.revoke(hold, held_bytes + bytes, limit);
            } else if !needed.is_empty() {
                sometimes!("a reader holds a compacted table");
                hold.note_kept_table();
                needed.into_iter().for_each(|at| are_held[at] = true);
                (held_bytes, revision) = (held_bytes + bytes, revision.max(hold.revision()));
            }
        }
        let kept_bytes: u64 = (0..tables.len()).filter(|at| are_held[*at]).map(|at| tables[at].1).sum();
        assert_eq!(held_bytes, kept_bytes, "each held table counts once against the limit");
        self.table_bytes.store(held_bytes, Ordering::Relaxed);
        self.spared_revision.store(if held_bytes > limit / 4 { revision } else { 0 }, Ordering::Relaxed);
        are_held
    }

    fn revoke(&self, hold: &Hold, bytes: u64, limit: u64) {
        sometimes!("a reader loses the compacted tables that it holds");
        tracing::warn!(
            bytes,
            limit,
            "no space to keep compacted values for a slow reader, which may have to retry"
        );
        hold.revoke();
        self.revoked.increment();
    }

    /// Tables from up to this main revision are not worth a rewrite now. A long reader would hold each generation of
    /// them, and reach the limit before its end.
    pub(super) fn spared_revision(&self) -> i64 {
        self.spared_revision.load(Ordering::Relaxed)
    }

    /// The disk space that returns as soon as it is needed.
    pub fn held_table_bytes(&self) -> u64 {
        self.table_bytes.load(Ordering::Relaxed)
    }

    pub fn held_value_bytes(&self) -> u64 {
        self.value_bytes.load(Ordering::Relaxed)
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add(
            "checkpoint.held_table_bytes",
            usize::try_from(self.held_table_bytes()).unwrap_or(usize::MAX),
        );
        gauges.add("checkpoint.held_values", lock(&self.values).len());
    }

    pub fn metrics(&self, page: &mut Page) {
        page.gauge("etched_storage_held_bytes", "Disk space of compacted tables that readers still hold.")
            .value(self.held_table_bytes());
        page.gauge("etched_storage_held_memory_bytes", "Memory of compacted values that readers still hold.")
            .value(self.held_value_bytes());
        page.counter(
            "etched_storage_revoked_holds_total",
            "Times that readers lost such tables for lack of space.",
        )
        .value(self.revoked.get());
    }
}
