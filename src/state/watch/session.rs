//! One watch stream: its watchers and the queue of its messages.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::output::{MESSAGE_BYTES, WatchOutput};
use super::shared_event::{Parcel, WatchEvents};
use super::trash::Trash;
use super::watcher::Watcher;
use crate::types::{Hold, KeyRange, UserId};

/// Messages in a stream's queue before its watchers lag.
const QUEUE_MESSAGES: usize = if cfg!(test) { 256 } else { 8192 };
/// Size of the events in a stream's queue before its watchers lag. Queued events share their records
/// with the store, so this limits the memory that compaction cannot free.
const QUEUE_BYTES: usize = 1024 * 1024;
/// Events of one watcher are merged into messages up to this size.
const MERGED_BYTES: usize = 64 * 1024;
/// Capacity that an empty queue keeps.
const IDLE_CAPACITY: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Session {
    /// The watchers' numbers in the hub, by watch id.
    pub watchers: BTreeMap<i64, usize>,
    /// Whose they are.
    pub user: Option<UserId>,
    /// Those of them that want periodic progress notifications.
    pub notified: BTreeMap<i64, usize>,
    /// Start revisions and numbers of those that were created before their start.
    pub future_starts: BTreeSet<(i64, usize)>,
    /// The numbers of parked watchers, by ticket.
    pub parked: BTreeMap<u64, usize>,
    /// How many of its watchers are due.
    pub due: usize,
    /// How many may be due at a time. It shrinks when the queue has no room for their events.
    pub window: usize,
    /// Messages taken since watchers last became due.
    pub taken: usize,
    /// Whether a progress request waits for its turn.
    pub owes_progress: bool,
    /// The watch id at which periodic progress notifications continue.
    pub notifies_from: Option<i64>,
    /// A range that has contained the keys of all its watchers.
    pub hull: Option<KeyRange>,
    /// The messages with lower numbers have passed a check of permissions.
    pub permitted: u64,
    /// Whether watchers became due during a check of permissions, so that some of their queued events may be unchecked.
    pub is_due_unchecked: bool,
    /// The client is gone, and its watchers are being removed.
    pub is_closed: bool,
    /// Whether the stream is already in the list of streams to wake.
    pub touched: bool,
    queue: VecDeque<QueuedMessage>,
    /// Invariant: the sum of `bytes` over the queue.
    queued_bytes: usize,
    next_id: i64,
    /// The number of the next message.
    pushed: u64,
    /// No events are merged into messages with lower numbers.
    sealed: u64,
    /// Calls of [`Session::is_hoarding`] since a message was taken or the queue was empty.
    stalled_looks: u64,
}

#[derive(Debug)]
struct QueuedMessage {
    output: WatchOutput,
    /// Size that counts towards [`QUEUE_BYTES`]: 0 for messages without events.
    bytes: usize,
    /// [`WatchOutput::bytes`].
    size: usize,
    /// Those of its events.
    holds: Vec<Hold>,
    number: u64,
}

impl Session {
    pub fn new(window: usize) -> Self {
        Session { window, ..Session::default() }
    }

    /// Number of lagging watchers.
    pub fn lagging(&self) -> usize {
        self.parked.len() + self.due
    }

    /// Whether more events can be queued. Other messages are always queued; the client's requests limit
    /// their number.
    pub fn has_capacity(&self) -> bool {
        !self.is_closed && self.queue.len() < QUEUE_MESSAGES && self.queued_bytes < QUEUE_BYTES
    }

    pub fn is_drained(&self) -> bool {
        self.queue.is_empty()
    }

    /// Number of queued messages.
    pub fn queued_messages(&self) -> usize {
        self.queue.len()
    }

    pub fn queued_events(&self) -> usize {
        self.queue.iter().map(|message| message.output.event_count()).sum()
    }

    /// Size of the queued events.
    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Whether the values of the next message may be gone.
    pub fn has_lost_hold(&self) -> bool {
        self.queue.front().is_some_and(|message| message.has_hold(Hold::is_revoked))
    }

    /// Whether the queue keeps compacted tables, and has not moved during `looks` of these calls.
    pub fn is_hoarding(&mut self, looks: u64) -> bool {
        self.stalled_looks = if self.queue.is_empty() { 0 } else { self.stalled_looks + 1 };
        self.stalled_looks > looks && self.queue.iter().any(|message| message.has_hold(Hold::keeps_tables))
    }

    /// The next unused watch id, counted from 0 (etcd:W4).
    pub fn free_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    /// Queues a message without events.
    pub fn push(&mut self, output: WatchOutput) {
        self.push_back(output, 0, MESSAGE_BYTES, Vec::new());
    }

    fn push_back(&mut self, output: WatchOutput, bytes: usize, size: usize, holds: Vec<Hold>) {
        self.queue.push_back(QueuedMessage { output, bytes, size, holds, number: self.pushed });
        self.queued_bytes += bytes;
        self.pushed += 1;
    }

    /// Queues a message with events. Merges it into the last message if that is for the same watcher.
    pub fn push_events(&mut self, watcher: &Watcher, revision: i64, parcel: Parcel) {
        let (Parcel { events, bytes: size, hold }, last) = (parcel, self.queue.back_mut());
        let is_shared = last.as_ref().is_some_and(|message| message.has_same_event(&events));
        // A large revision has taken its own memory. In full it would be shed before any client could read it.
        let bytes = if is_shared { 0 } else { size.min(QUEUE_BYTES) };
        if let Some(message) = last
            && message.number >= self.sealed
            && message.size + size <= knob!(MERGED_BYTES, 300)
            && let WatchOutput::Events { watch_id, revision: header, events: queued, .. } =
                &mut message.output
            && *watch_id == watcher.watch_id
        {
            *header = revision;
            queued.append(events.as_slice());
            message.holds.extend(hold);
            message.size += size;
            message.bytes += bytes;
            self.queued_bytes += bytes;
            return;
        }
        let (watch_id, prev_kv, fragment) = (watcher.watch_id, watcher.spec.prev_kv, watcher.spec.fragment);
        let output = WatchOutput::Events { watch_id, revision, events, prev_kv, fragment };
        self.push_back(output, bytes + MESSAGE_BYTES, size, hold.into_iter().collect());
    }

    /// Keeps later events out of the queued messages. Returns the number of the next one.
    pub fn seal(&mut self) -> u64 {
        self.sealed = self.pushed;
        self.sealed
    }

    /// Takes the first message with its [`WatchOutput::bytes`], if its number is below `end`.
    pub fn pop(&mut self, end: u64) -> Option<(WatchOutput, usize)> {
        let QueuedMessage { output, bytes, size, .. } = self.queue.pop_front_if(|it| it.number < end)?;
        self.queued_bytes -= bytes;
        assert!(self.queued_bytes == 0 || !self.queue.is_empty(), "an empty queue has no bytes");
        self.taken += 1;
        self.stalled_looks = 0;
        self.shrink();
        Some((output, size))
    }

    /// Drops the queued events and progress of cancelled watchers, whose ids are in order. Events before a progress
    /// notification of the whole stream stay, because the notification promises them (etcd:W20).
    pub fn forget(&mut self, cancelled: &[i64], trash: &mut Trash) {
        let is_stream_progress =
            |message: &QueuedMessage| matches!(message.output, WatchOutput::Progress { watch_id: -1, .. });
        let promised = self.queue.iter().rposition(is_stream_progress).map_or(0, |last| last + 1);
        mutant!(CancelDropsWhatProgressSpeaksOf => let promised = 0);
        let mut index = 0;
        self.retain(trash, |output| {
            index += 1;
            index <= promised
                || match output {
                    WatchOutput::Events { watch_id, .. } | WatchOutput::Progress { watch_id, .. } => {
                        cancelled.binary_search(watch_id).is_err()
                    }
                    _ => true,
                }
        });
    }

    /// Drops all queued events, and the progress notifications after them. Returns the first dropped
    /// revision of each watcher that still exists.
    pub fn shed(&mut self, trash: &mut Trash) -> BTreeMap<i64, i64> {
        let mut first = BTreeMap::new();
        self.retain(trash, |output| match output {
            WatchOutput::Events { watch_id, events, .. } => {
                first.entry(*watch_id).or_insert(events.first_revision());
                false
            }
            WatchOutput::Progress { .. } => first.is_empty(),
            WatchOutput::Canceled { watch_id, .. } => {
                first.remove(watch_id);
                true
            }
            _ => true,
        });
        first
    }

    /// Drops all messages.
    pub fn clear(&mut self, trash: &mut Trash) {
        self.retain(trash, |_| false);
    }

    fn retain(&mut self, trash: &mut Trash, mut keep: impl FnMut(&WatchOutput) -> bool) {
        let queued_bytes = &mut self.queued_bytes;
        self.queue.retain_mut(|message| {
            let kept = keep(&message.output);
            if !kept && let WatchOutput::Events { events, .. } = &mut message.output {
                *queued_bytes -= message.bytes;
                trash.take(events);
            }
            kept
        });
        self.shrink();
    }

    /// Frees the memory of an empty queue that was long.
    fn shrink(&mut self) {
        if self.queue.is_empty() && self.queue.capacity() > 8 * IDLE_CAPACITY {
            self.queue.shrink_to(IDLE_CAPACITY);
        }
    }
}

impl QueuedMessage {
    fn has_hold(&self, is_wanted: fn(&Hold) -> bool) -> bool {
        self.holds.iter().any(is_wanted)
    }

    /// Whether the message has the same single event. Then another message with it needs no further
    /// memory. Watchers of one key on one stream get such messages one after the other.
    fn has_same_event(&self, events: &WatchEvents) -> bool {
        match (&self.output, events) {
            (WatchOutput::Events { events: WatchEvents::One(queued), .. }, WatchEvents::One(event)) => {
                Arc::ptr_eq(queued, event)
            }
            _ => false,
        }
    }
}
