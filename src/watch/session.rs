//! One watch stream: its watchers and the queue of its messages.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::output::{MESSAGE_BYTES, WatchOutput};
use super::shared_event::WatchEvents;
use crate::types::Hold;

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
    /// The numbers of lagging watchers. They catch up in this order.
    pub lagging: VecDeque<usize>,
    /// Messages taken since the last catch-up step.
    pub taken: usize,
    /// Whether the stream is already in the list of streams to wake.
    pub touched: bool,
    queue: VecDeque<QueuedMessage>,
    /// Invariant: the sum of `bytes` over the queue.
    queued_bytes: usize,
    next_id: i64,
    /// Calls of [`Session::is_hoarding`] since a message was taken or the queue was empty.
    stalled_looks: u64,
}

#[derive(Debug)]
struct QueuedMessage {
    output: WatchOutput,
    /// Size that counts towards [`QUEUE_BYTES`]: 0 for messages without events.
    bytes: usize,
}

impl Session {
    /// Whether more events can be queued. Other messages are always queued; the client's requests limit
    /// their number.
    pub fn has_capacity(&self) -> bool {
        self.queue.len() < QUEUE_MESSAGES && self.queued_bytes < QUEUE_BYTES
    }

    pub fn is_drained(&self) -> bool {
        self.queue.is_empty()
    }

    /// Number of queued messages.
    pub fn queued_messages(&self) -> usize {
        self.queue.len()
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
        self.queue.push_back(QueuedMessage { output, bytes: 0 });
    }

    /// Queues a message with events. Merges it into the last message if that is for the same watcher.
    pub fn push_events(&mut self, output: WatchOutput) {
        let WatchOutput::Events { watch_id, revision, events, .. } = &output else { return };
        let last = self.queue.back_mut();
        let is_shared = last.as_ref().is_some_and(|message| message.has_same_event(events));
        let bytes = if is_shared { 0 } else { output.bytes() };
        if let Some(message) = last
            && message.bytes + bytes <= knob!(MERGED_BYTES, 300)
            && let WatchOutput::Events { watch_id: id, revision: header, events: queued, .. } =
                &mut message.output
            && id == watch_id
        {
            if !mutant!(MergedMessageKeepsHeader) {
                *header = *revision;
            }
            queued.append(events);
            message.bytes += bytes;
            self.queued_bytes += bytes;
            return;
        }
        let bytes = bytes + MESSAGE_BYTES;
        self.queued_bytes += bytes;
        self.queue.push_back(QueuedMessage { output, bytes });
    }

    /// Takes the first message and its size in the queue.
    pub fn pop(&mut self) -> Option<(WatchOutput, usize)> {
        let QueuedMessage { output, bytes } = self.queue.pop_front()?;
        self.queued_bytes -= bytes;
        assert!(self.queued_bytes == 0 || !self.queue.is_empty(), "an empty queue has no bytes");
        self.taken += 1;
        self.stalled_looks = 0;
        self.shrink();
        Some((output, bytes))
    }

    /// Drops the queued events and progress of a cancelled watcher. Events before a progress notification
    /// of the whole stream stay, because the notification promises them (etcd:W20).
    pub fn forget(&mut self, cancelled: i64) {
        let is_stream_progress =
            |message: &QueuedMessage| matches!(message.output, WatchOutput::Progress { watch_id: -1, .. });
        let promised = self.queue.iter().rposition(is_stream_progress).map_or(0, |last| last + 1);
        mutant!(CancelDropsWhatProgressSpeaksOf => let promised = 0);
        let mut index = 0;
        self.retain(|output| {
            index += 1;
            index <= promised
                || match output {
                    WatchOutput::Events { watch_id, .. } | WatchOutput::Progress { watch_id, .. } => {
                        *watch_id != cancelled
                    }
                    _ => true,
                }
        });
    }

    /// Drops all queued events, and the progress notifications after them. Returns the first dropped
    /// revision of each watcher that still exists.
    pub fn shed(&mut self) -> BTreeMap<i64, i64> {
        let mut first = BTreeMap::new();
        self.retain(|output| match output {
            WatchOutput::Events { watch_id, events, .. } => {
                first.entry(*watch_id).or_insert(events.first_revision());
                false
            }
            WatchOutput::Progress { .. } => first.is_empty() || mutant!(ProgressSurvivesShedding),
            WatchOutput::Canceled { watch_id, .. } => {
                first.remove(watch_id);
                true
            }
            _ => true,
        });
        first
    }

    fn retain(&mut self, mut keep: impl FnMut(&WatchOutput) -> bool) {
        let queued_bytes = &mut self.queued_bytes;
        self.queue.retain(|message| {
            let kept = keep(&message.output);
            *queued_bytes -= if kept { 0 } else { message.bytes };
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
        let WatchOutput::Events { events, .. } = &self.output else { return false };
        events.as_slice().iter().any(|event| is_wanted(&event.hold))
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
