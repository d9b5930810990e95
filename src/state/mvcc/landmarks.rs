//! A sample of each key's records, ordered by key and revision. A read at an old revision searches it, and follows
//! `previous` links only from there.
//!
//! Whether a record is a landmark follows from its own fields, so nothing is stored about it.

use std::cmp::Ordering;

use equivalent::{Comparable, Equivalent};
use im::OrdSet;

use crate::types::{KeyValue, KeyValueFields, Revision};

/// The most links between two landmarks of a key. Few in tests and simulations, whose keys have few versions.
pub(super) const SPACING: i64 = if cfg!(any(test, mutants)) { 3 } else { 8 };

/// Invariant: has all landmarks after the compact revision, and only records of the history.
#[derive(Clone, Debug, Default)]
pub struct Landmarks(OrdSet<Landmark>);

impl Landmarks {
    /// Adds `record` if it is a landmark.
    pub fn add(&mut self, record: &KeyValue) {
        if is_landmark(record) {
            self.0.insert(Landmark(record.clone()));
        }
    }

    pub fn remove(&mut self, record: &KeyValue) {
        if is_landmark(record) {
            self.0.remove(&Position::of(record));
        }
    }

    /// The first landmark of `key` after the main revision `main`. A corrupt record can make it a later one, or none.
    pub fn first_after(&self, key: &[u8], main: i64) -> Option<&KeyValue> {
        let Landmark(record) = self.0.get_next(&Position(key, Revision { main: main + 1, sub: 0 }))?;
        (record.key() == key && record.revision().main > main).then_some(record)
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.0.len()
    }
}

/// Versions begin again after a delete, so a key that returns gets a landmark too.
fn is_landmark(record: &KeyValue) -> bool {
    match record.fields() {
        KeyValueFields { version: 0, .. } => false,
        KeyValueFields { version: 1, previous, .. } => previous != 0,
        KeyValueFields { version, .. } => version % SPACING == 0,
    }
}

#[derive(Clone, Debug)]
struct Landmark(KeyValue);

struct Position<'a>(&'a [u8], Revision);

impl Position<'_> {
    fn of(record: &KeyValue) -> Position<'_> {
        Position(record.key(), record.revision())
    }
}

impl Comparable<Landmark> for Position<'_> {
    fn compare(&self, Landmark(record): &Landmark) -> Ordering {
        self.0.cmp(record.key()).then_with(|| self.1.cmp(&record.revision()))
    }
}

impl Equivalent<Landmark> for Position<'_> {
    fn equivalent(&self, landmark: &Landmark) -> bool {
        self.compare(landmark).is_eq()
    }
}

impl Ord for Landmark {
    fn cmp(&self, other: &Self) -> Ordering {
        Position::of(&self.0).compare(other)
    }
}

impl PartialOrd for Landmark {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Landmark {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Landmark {}
