//! One direction of a connection: segments on their way, and received bytes that were not read yet.

use std::collections::VecDeque;
use std::task::Waker;

use crate::{Facts, Message, NodeId};

/// Bytes that may be written and not yet acknowledged.
const WINDOW_BYTES: usize = 64 * 1024;
/// The same on a long route, where Linux lets a socket's buffer grow this far.
const SCALED_WINDOW_BYTES: usize = 4 * 1024 * 1024;
/// The least and the greatest time between two zero-window probes in Linux, which doubles it with each.
const PROBE_INTERVALS_NS: (u64, u64) = (200_000_000, 120_000_000_000);

/// The content of a segment.
#[derive(Debug)]
pub(super) enum Payload {
    Data(Vec<u8>),
    Finish,
    Reset,
}

impl Payload {
    pub(super) fn len(&self) -> usize {
        match self {
            Payload::Data(data) => data.len(),
            Payload::Finish | Payload::Reset => 0,
        }
    }
}

#[derive(Debug)]
struct Segment {
    at: u64,
    payload: Payload,
    /// Its number among the recorded messages.
    message: Option<usize>,
}

/// The state of one direction.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    facts: Facts,
    connection: u64,
    from: u32,
    to: u32,
    /// Written, and waiting for the congestion window.
    unsent: VecDeque<Payload>,
    queue: VecDeque<Segment>,
    inbox: VecDeque<Vec<u8>>,
    /// Bytes of the first inbox element that were read already.
    read: usize,
    /// Bytes written and not acknowledged.
    used: usize,
    /// Bytes read whose acknowledgement is stuck behind a cut.
    unacknowledged: usize,
    last_push_ns: u64,
    /// Whether the agenda has an entry for the first segment.
    pub(super) armed: bool,
    /// Whether the window is [`SCALED_WINDOW_BYTES`].
    pub(super) is_scaled: bool,
    pub(super) finish_sent: bool,
    pub(super) finish_received: bool,
    pub(super) reset_queued: bool,
    pub(super) read_waker: Option<Waker>,
    pub(super) write_waker: Option<Waker>,
}

impl Pipe {
    /// The direction of a connection that carries what `from` writes.
    pub(super) fn new(facts: &Facts, connection: u64, from: u32, to: u32) -> Self {
        Pipe { facts: facts.clone(), connection, from, to, ..Pipe::default() }
    }

    /// Number of bytes that the writer may add now.
    pub(super) fn space(&self) -> usize {
        (if self.is_scaled { SCALED_WINDOW_BYTES } else { WINDOW_BYTES }).saturating_sub(self.used)
    }

    /// Adds a payload to the socket's buffer.
    pub(super) fn write(&mut self, payload: Payload) {
        self.used += payload.len();
        match payload {
            Payload::Data(_) => {}
            Payload::Finish => self.finish_sent = true,
            Payload::Reset => {
                self.reset_queued = true;
                self.unsent.clear();
            }
        }
        self.unsent.push_back(payload);
    }

    /// Takes the next segment out of that buffer, unless `congestion_window` bytes are on their way.
    pub(super) fn take_unsent(&mut self, congestion_window: Option<usize>) -> Option<Payload> {
        if let (Some(window), Payload::Data(data)) = (congestion_window, self.unsent.front_mut()?) {
            // With two segments to a window, one is sent while the other is acknowledged.
            let bytes = data.len().min(window / 2);
            if self.queue.iter().map(|segment| segment.payload.len()).sum::<usize>() + bytes > window {
                return None;
            }
            if bytes < data.len() {
                return Some(Payload::Data(data.drain(..bytes).collect()));
            }
        }
        self.unsent.pop_front()
    }

    /// Adds to the last segment when that was written at the same instant.
    pub(super) fn extend_last(&mut self, data: &[u8], now: u64) -> bool {
        match self.queue.back_mut() {
            Some(Segment { payload: Payload::Data(last), message, .. }) if self.last_push_ns == now => {
                self.facts.update(*message, |message| message.data.extend_from_slice(data));
                last.extend_from_slice(data);
                true
            }
            _ => false,
        }
    }

    /// Queues a payload that arrives at `at`, but not before earlier segments. Returns the time of its
    /// delivery if the agenda needs an entry for it.
    pub(super) fn push(&mut self, payload: Payload, now: u64, at: u64) -> Option<u64> {
        let at = self.queue.back().map_or(at, |last| last.at.max(at));
        let message = self.record(&payload, now, at);
        if matches!(payload, Payload::Data(_)) {
            self.last_push_ns = now;
        }
        self.queue.push_back(Segment { at, payload, message });
        self.arm_if(self.queue.len() == 1)
    }

    /// Queues an empty segment if the writer waits and nothing is on its way. Returns the time of its delivery.
    pub(super) fn probe(&mut self, now: u64) -> Option<u64> {
        if self.write_waker.is_none() || !self.queue.is_empty() {
            return None;
        }
        let (least, most) = PROBE_INTERVALS_NS;
        // With doubling intervals, the next one is at most as long as all before it.
        let at = now + (now - self.last_push_ns).clamp(least, most);
        self.queue.push_back(Segment { at, payload: Payload::Data(Vec::new()), message: None });
        self.arm()
    }

    /// Records a message that arrives at `due_ns`. Returns its number.
    fn record(&self, payload: &Payload, sent_ns: u64, due_ns: u64) -> Option<usize> {
        let Payload::Data(data) = payload else { return None };
        let (from, to, connection) = (NodeId(self.from), NodeId(self.to), self.connection);
        let data = || data.clone();
        self.facts.sent(|| Message { from, to, connection, sent_ns, due_ns, arrived_ns: None, data: data() })
    }

    fn arm_if(&mut self, condition: bool) -> Option<u64> {
        if condition && !self.armed { self.arm() } else { None }
    }

    /// The arrival time of the first segment, for which the caller adds an entry to the agenda.
    pub(super) fn arm(&mut self) -> Option<u64> {
        let at = self.queue.front()?.at;
        self.armed = true;
        Some(at)
    }

    /// The next payload that has arrived by `now`.
    pub(super) fn arrived(&mut self, now: u64) -> Option<Payload> {
        if self.queue.front()?.at > now {
            return None;
        }
        let segment = self.queue.pop_front()?;
        self.facts.update(segment.message, |message| message.arrived_ns = Some(now));
        Some(segment.payload)
    }

    /// Whether segments wait without an entry in the agenda.
    pub(super) fn stalled(&self) -> bool {
        !self.armed && !self.queue.is_empty()
    }

    /// Sends the first segment again: it arrives at `at`, together with all that are late.
    pub(super) fn restart(&mut self, at: u64) -> u64 {
        let head = self.queue.front_mut().map_or(at, |head| {
            head.at = head.at.max(at);
            head.at
        });
        self.armed = true;
        head
    }

    /// Lets all segments arrive at `at` at the latest. True if the agenda needs an earlier entry.
    pub(super) fn hasten(&mut self, at: u64) -> bool {
        let is_earlier = self.armed && self.queue.front().is_some_and(|first| first.at > at);
        self.queue.iter_mut().for_each(|segment| segment.at = segment.at.min(at));
        is_earlier
    }

    /// Removes a reset that met a cut link.
    pub(super) fn lose_reset(&mut self) {
        if self.reset_queued {
            self.queue.retain(|segment| !matches!(segment.payload, Payload::Reset));
            self.reset_queued = false;
        }
    }

    /// Drops all segments on their way.
    pub(super) fn purge(&mut self) {
        self.unsent.clear();
        self.queue.clear();
        self.reset_queued = false;
        self.used = 0;
        self.unacknowledged = 0;
    }

    pub(super) fn inbox_push(&mut self, data: Vec<u8>) {
        self.inbox.push_back(data);
    }

    /// Whether received bytes were not read yet.
    pub(super) fn has_unread(&self) -> bool {
        !self.inbox.is_empty()
    }

    pub(super) fn forget_inbox(&mut self) {
        self.inbox.clear();
        self.read = 0;
    }

    /// Copies up to `limit` received bytes to the reader.
    pub(super) fn read_into(&mut self, out: &mut tokio::io::ReadBuf<'_>, limit: usize) -> usize {
        let mut left = limit.min(out.remaining());
        let mut taken = 0;
        while left > 0
            && let Some(front) = self.inbox.front()
        {
            let piece = &front[self.read..];
            let n = piece.len().min(left);
            out.put_slice(&piece[..n]);
            taken += n;
            left -= n;
            self.read += n;
            if self.read == front.len() {
                self.inbox.pop_front();
                self.read = 0;
            }
        }
        self.unacknowledged += taken;
        taken
    }

    /// The acknowledgements of all read bytes arrive. True if a waiting writer may write at least a quarter
    /// of the window.
    pub(super) fn acknowledge(&mut self) -> bool {
        self.used = self.used.saturating_sub(self.unacknowledged);
        self.unacknowledged = 0;
        self.write_waker.is_some() && self.space() >= WINDOW_BYTES / 4
    }
}
