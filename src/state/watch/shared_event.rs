//! Events that all watchers share, together with their encodings.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::types::{Event, Hold, KeyValue};

/// Size of a queued event besides its keys and values.
const OVERHEAD_BYTES: usize = 64;

/// An event with its encodings, which are made on first use and then shared by all watchers.
#[derive(Debug)]
pub struct SharedEvent {
    event: Event,
    /// Keeps its large values.
    pub(crate) hold: Hold,
    /// Encoding without the previous record.
    plain: OnceLock<Bytes>,
    /// Encoding with the previous record.
    with_previous: OnceLock<Bytes>,
}

impl SharedEvent {
    /// An event without encodings.
    pub fn new(event: Event) -> Self {
        SharedEvent { event, hold: Hold::default(), plain: OnceLock::new(), with_previous: OnceLock::new() }
    }

    /// An event of `history`.
    pub(crate) fn of(history: &impl super::History, event: Event) -> Arc<Self> {
        let is_loaded = event.kv.is_loaded() && event.prev_kv.as_ref().is_none_or(KeyValue::is_loaded);
        let hold = if is_loaded { Hold::default() } else { history.hold() };
        Arc::new(SharedEvent { hold, ..SharedEvent::new(event) })
    }

    /// The event.
    pub fn event(&self) -> &Event {
        &self.event
    }

    /// The changed record.
    pub fn kv(&self) -> &KeyValue {
        &self.event.kv
    }

    /// The live record that the change replaced, unless that is compacted (etcd:W17).
    pub fn previous(&self) -> Option<&KeyValue> {
        self.event.prev_kv.as_ref()
    }

    /// The encoding, with the previous record if `prev_kv` is set and there is one. `encode` gets the
    /// record and the previous record. All callers must pass the same function.
    pub fn encoded(
        &self,
        prev_kv: bool,
        encode: impl FnOnce(&KeyValue, Option<&KeyValue>) -> Bytes,
    ) -> &Bytes {
        match self.previous().filter(|_| prev_kv) {
            None => self.plain.get_or_init(|| encode(self.kv(), None)),
            previous => self.with_previous.get_or_init(|| encode(self.kv(), previous)),
        }
    }

    /// Whether [`SharedEvent::encoded`] has its result already.
    pub(crate) fn is_encoded(&self, prev_kv: bool) -> bool {
        if prev_kv && self.previous().is_some() { &self.with_previous } else { &self.plain }.get().is_some()
    }
}

/// Size of the data that an event keeps in memory while it is queued for a watcher with or without `prev_kv`.
pub(crate) fn queued_bytes(event: &Event, prev_kv: bool) -> usize {
    let previous = event.prev_kv.as_ref().filter(|_| prev_kv).map_or(0, KeyValue::data_bytes);
    event.kv.data_bytes() + previous + OVERHEAD_BYTES
}

impl PartialEq for SharedEvent {
    fn eq(&self, other: &Self) -> bool {
        self.event == other.event
    }
}

impl Eq for SharedEvent {}

/// Events of one or more whole revisions for one watcher, in revision order. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvents {
    /// A single event, by far the most frequent case.
    One(Arc<SharedEvent>),
    /// Several events.
    Many(Vec<Arc<SharedEvent>>),
}

impl WatchEvents {
    /// The events.
    pub fn as_slice(&self) -> &[Arc<SharedEvent>] {
        match self {
            WatchEvents::One(event) => std::slice::from_ref(event),
            WatchEvents::Many(events) => events,
        }
    }

    /// Main revision of the first event.
    pub(super) fn first_revision(&self) -> i64 {
        self.as_slice()[0].kv().fields().mod_revision
    }

    /// Appends later events.
    pub(super) fn append(&mut self, later: &[Arc<SharedEvent>]) {
        if let WatchEvents::One(event) = self {
            *self = WatchEvents::Many(vec![event.clone()]);
        }
        if let WatchEvents::Many(events) = self {
            events.extend_from_slice(later);
        }
    }
}

/// Events of one history for one watcher, with what a queue must know about them. It never has to read them all.
#[derive(Debug)]
pub(crate) struct Parcel {
    pub events: WatchEvents,
    /// The sum of [`queued_bytes`].
    pub bytes: usize,
    /// That of the events with large values.
    pub hold: Option<Hold>,
}

impl Parcel {
    /// Adds `event` to the end of `parcel`.
    pub fn add(parcel: &mut Option<Parcel>, event: &Arc<SharedEvent>, prev_kv: bool) {
        let bytes = queued_bytes(event.event(), prev_kv);
        let Some(parcel) = parcel else {
            *parcel =
                Some(Parcel { events: WatchEvents::One(event.clone()), bytes, hold: event.hold.if_any() });
            return;
        };
        parcel.events.append(std::slice::from_ref(event));
        parcel.bytes += bytes;
        parcel.hold = parcel.hold.take().or_else(|| event.hold.if_any());
    }
}
