//! The location on disk of each entry that is not purged.

use std::collections::VecDeque;

use crate::store::codec::log::Extent;
use crate::types::LogPosition;

/// One entry's position in the log and its location on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    /// The entry's position.
    pub position: LogPosition,
    /// Generation of the segment that holds the entry, and its extent there. `None` until the entry is
    /// written.
    pub location: Option<(u64, Extent)>,
}

/// Slots by log index.
#[derive(Debug, Default)]
pub struct Index {
    /// Log index of the first slot.
    first: u64,
    /// Invariant: `slots[i].position.index == first + i`.
    slots: VecDeque<Slot>,
}

impl Index {
    pub(super) fn starting_at(first: u64) -> Self {
        Index { first, slots: VecDeque::new() }
    }

    /// First log index held.
    pub fn first(&self) -> u64 {
        self.first
    }

    /// Log index after the last one held.
    pub fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    /// Number of slots.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// The slot of log index `index`.
    pub fn get(&self, index: u64) -> Option<&Slot> {
        self.slots.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    pub(super) fn get_mut(&mut self, index: u64) -> Option<&mut Slot> {
        self.slots.get_mut(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    /// Adds the slot of the entry at [`Index::end`].
    pub(super) fn push(&mut self, slot: Slot) {
        debug_assert_eq!(slot.position.index, self.end());
        self.slots.push_back(slot);
    }

    /// Removes the slots from log index `end` on.
    pub(super) fn truncate(&mut self, end: u64) {
        match end.checked_sub(self.first) {
            Some(keep) => self.slots.truncate(usize::try_from(keep).unwrap_or(usize::MAX)),
            None => *self = Index::starting_at(end),
        }
    }

    /// Removes the slots below log index `first`.
    pub(super) fn purge(&mut self, first: u64) {
        if first >= self.end() {
            *self = Index::starting_at(first.max(self.first));
            return;
        }
        while self.first < first {
            self.slots.pop_front();
            self.first += 1;
        }
    }
}
