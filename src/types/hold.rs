//! Holds: how a reader keeps the values that compaction removes while it still needs them.
//!
//! A record owns neither its table nor, once it is removed from the store, its large value. Clones of records linger
//! in many places, such as the separators of persistent trees. Only a [`Hold`] keeps removed data, and every view of a
//! member's state has one. `store/checkpoint/garbage` counts what they keep, and revokes them.
//!
//! Time is divided into *epochs*: one begins whenever records leave the state.
//!
//! A hold covers the tables and unsaved values that existed at its revision, and nothing written later. Watch events
//! and responses that outlive their view have one too.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Keeps the values readable that the store had when the hold began. The default keeps nothing, and suits a state
/// outside a member, whose values are never taken away.
#[derive(Clone, Debug, Default)]
pub struct Hold(Option<Arc<Terms>>);

#[derive(Debug)]
struct Terms {
    epoch: u64,
    /// The newest main revision that the holder can have seen.
    revision: AtomicI64,
    keeps_tables: AtomicBool,
    is_revoked: AtomicBool,
}

/// Data that is no part of the state any more.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Removed {
    /// An epoch whose states lack it.
    pub epoch: u64,
    /// Its oldest main revision.
    pub revision: i64,
}

impl Hold {
    /// A clone, unless this is the default.
    pub(crate) fn if_any(&self) -> Option<Hold> {
        self.0.is_some().then(|| self.clone())
    }

    /// Whether one is a clone of the other.
    pub(crate) fn is_same(&self, other: &Hold) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }

    /// Declares that the holder needs no record after main revision `revision`.
    pub(crate) fn limit_to(&self, revision: i64) {
        self.0.iter().for_each(|terms| terms.revision.store(revision, Ordering::Relaxed));
    }

    /// Whether the holder may need `removed`.
    pub(crate) fn covers(&self, removed: Removed) -> bool {
        self.epoch() < removed.epoch && removed.revision <= self.revision()
    }

    /// The newest main revision that the holder may need.
    pub(crate) fn revision(&self) -> i64 {
        self.0.as_ref().map_or(0, |terms| terms.revision.load(Ordering::Relaxed))
    }

    /// Whether the hold has kept a table from being removed.
    pub(crate) fn keeps_tables(&self) -> bool {
        self.0.as_ref().is_some_and(|terms| terms.keeps_tables.load(Ordering::Relaxed))
    }

    pub(crate) fn note_kept_table(&self) {
        self.0.iter().for_each(|terms| terms.keeps_tables.store(true, Ordering::Relaxed));
    }

    /// Whether the hold keeps no tables any more, so that reads of removed values may fail.
    pub(crate) fn is_revoked(&self) -> bool {
        self.0.as_ref().is_some_and(|terms| terms.is_revoked.load(Ordering::Relaxed))
    }

    pub(crate) fn revoke(&self) {
        self.0.iter().for_each(|terms| terms.is_revoked.store(true, Ordering::Relaxed));
    }

    fn epoch(&self) -> u64 {
        self.0.as_ref().map_or(0, |terms| terms.epoch)
    }
}

/// The holds of one member.
#[derive(Default)]
pub(crate) struct Holds(Mutex<Registry>);

#[derive(Default)]
struct Registry {
    epoch: u64,
    /// Includes some that have ended.
    holds: Vec<Weak<Terms>>,
}

impl Registry {
    fn add(&mut self, epoch: u64) -> Hold {
        if self.holds.len() == self.holds.capacity() {
            self.holds.retain(|hold| hold.strong_count() > 0);
            // Room for as many again, so that the search takes constant time for each hold.
            self.holds.reserve(self.holds.len());
        }
        let (revision, (keeps_tables, is_revoked)) = (AtomicI64::new(i64::MAX), Default::default());
        let terms = Arc::new(Terms { epoch, revision, keeps_tables, is_revoked });
        self.holds.push(Arc::downgrade(&terms));
        Hold(Some(terms))
    }
}

impl Holds {
    /// No other lock is taken while this one is held.
    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn epoch(&self) -> u64 {
        self.registry().epoch
    }

    /// Begins an epoch. Returns the hold for its states.
    pub fn begin_epoch(&self) -> Hold {
        let mut registry = self.registry();
        registry.epoch += 1;
        let epoch = registry.epoch;
        registry.add(epoch)
    }

    /// A hold for the view that has `hold`, and for all later views until [`Hold::limit_to`].
    pub fn extend(&self, hold: &Hold) -> Hold {
        self.registry().add(hold.epoch())
    }

    /// The holds from before the current epoch, oldest first. No other covers anything.
    pub fn outdated(&self) -> Vec<Hold> {
        let registry = self.registry();
        let alive = registry.holds.iter().filter_map(Weak::upgrade);
        let mut holds: Vec<Hold> =
            alive.filter(|it| it.epoch < registry.epoch).map(|it| Hold(Some(it))).collect();
        holds.sort_by_key(Hold::epoch);
        holds
    }
}
