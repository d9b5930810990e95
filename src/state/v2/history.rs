//! The store's index, and the events of its last values.

use std::sync::Arc;

use im::OrdMap;

use super::event::Event;
use crate::types::Digest;

/// The indexes that a watch can go back.
const INDEXES: u64 = 1000;
/// Events keep deleted values in memory, and no compaction removes them.
pub(super) const MAX_BYTES: u64 = 64 << 20;
/// A new member of etcd has used this many indexes for its own name, URLs and version.
pub(super) const FIRST_INDEX: u64 = 3;

#[derive(Clone, Debug)]
pub(super) struct History {
    pub index: u64,
    /// The oldest index from which on all events are known.
    pub start: u64,
    /// Refreshes and changes of users take an index, but have no event. Each comes with its hash.
    events: OrdMap<u64, (Arc<Event>, Digest)>,
    pub bytes: u64,
    pub digest: Digest,
}

impl History {
    /// Without events.
    pub fn new(start: u64, index: u64) -> History {
        assert!((1..=index + 1).contains(&start), "the history begins no later than at the next index");
        History { index, start, events: OrdMap::new(), bytes: 0, digest: 0 }
    }

    /// The events from `index` on.
    pub fn from(&self, index: u64) -> impl Iterator<Item = &Arc<Event>> {
        self.events.range(index..).map(|(_, (event, _))| event)
    }

    /// Takes the next index.
    pub fn advance(&mut self) {
        self.index += 1;
        self.begin_at((self.index + 1).saturating_sub(INDEXES));
    }

    /// Adds an event whose index is taken.
    pub fn add(&mut self, event: Arc<Event>) {
        assert!((self.start..=self.index).contains(&event.index()), "an event is within the history");
        let digest = event.digest();
        (self.bytes, self.digest) = (self.bytes + event.bytes(), self.digest.wrapping_add(digest));
        assert!(self.events.insert(event.index(), (event, digest)).is_none(), "an index has one event");
        while self.bytes > MAX_BYTES
            && let Some((oldest, _)) = self.events.get_min()
        {
            self.begin_at(oldest + 1);
        }
    }

    fn begin_at(&mut self, start: u64) {
        self.start = self.start.max(start);
        while let Some(oldest) = self.events.get_min().map(|(index, _)| *index).filter(|it| *it < self.start)
        {
            let (event, digest) = self.events.remove(&oldest).expect("it was just found");
            (self.bytes, self.digest) = (self.bytes - event.bytes(), self.digest.wrapping_sub(digest));
        }
    }
}
