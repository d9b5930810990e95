//! How much an HTTP/2 connection reads before other tasks run.
//!
//! h2 would read a whole flow-control window, and its data is charged only when the tasks of the requests run. With
//! many connections at once, that is far more than any budget.
//!
//! Turns also take the place of h2's limits against floods. Those count over the life of a connection, or over all that a
//! slow member finds in its socket, so ordinary clients reach them. A turn ends no connection: the client only waits.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// h2 would go on for as long as frames arrive, and small ones without a message, such as settings, cost a flooding
/// client nothing.
pub const FRAMES_A_TURN: usize = 512;
/// Frames of closed streams after which nothing is read until the client has taken what waits for it. Each can leave a
/// stream in h2's queue of output.
const MAX_STRAYS: usize = 1024;

/// What is left for one poll of a connection's task. Only that task uses it, also through its reader.
#[derive(Clone)]
pub struct Turn(Arc<State>);

struct State {
    bytes: AtomicUsize,
    frames: AtomicUsize,
    /// Frames of closed streams since a turn last ended with all output written.
    strays: AtomicUsize,
    is_blocked: AtomicBool,
}

impl Turn {
    /// For the handshake, which reads no frames.
    pub fn first() -> Self {
        let (bytes, frames) = (usize::MAX.into(), FRAMES_A_TURN.into());
        Turn(Arc::new(State { bytes, frames, strays: 0.into(), is_blocked: false.into() }))
    }

    pub fn begin(&self, bytes: usize) {
        assert!(bytes > 0, "every turn makes progress");
        self.0.bytes.store(bytes, Relaxed);
        self.0.frames.store(knob!(FRAMES_A_TURN, 4), Relaxed);
        if !self.0.is_blocked.load(Relaxed) {
            self.0.strays.store(0, Relaxed);
        }
    }

    pub fn count(&self, bytes: usize, frames: usize) {
        for (left, used) in [(&self.0.bytes, bytes), (&self.0.frames, frames)] {
            left.store(left.load(Relaxed).saturating_sub(used), Relaxed);
        }
    }

    pub fn count_stray(&self) {
        self.0.strays.fetch_add(1, Relaxed);
    }

    pub fn end(&self) {
        self.0.frames.store(0, Relaxed);
    }

    /// Notes whether output waits for the socket, and returns whether it did before.
    pub fn set_blocked(&self, is_blocked: bool) -> bool {
        let was_blocked = self.0.is_blocked.load(Relaxed);
        self.0.is_blocked.store(is_blocked, Relaxed);
        was_blocked
    }

    /// The frames of closed streams that h2 may still hold something for.
    pub fn blocked_strays(&self) -> usize {
        if self.0.is_blocked.load(Relaxed) { self.0.strays.load(Relaxed) } else { 0 }
    }

    /// Whether another turn would read nothing either, until the socket takes more output.
    pub fn waits_for_client(&self) -> bool {
        self.blocked_strays() >= MAX_STRAYS
    }

    pub fn has_bytes(&self) -> bool {
        self.0.bytes.load(Relaxed) > 0
    }

    pub fn is_over(&self) -> bool {
        !self.has_bytes() || self.0.frames.load(Relaxed) == 0 || self.0.strays.load(Relaxed) >= MAX_STRAYS
    }
}
