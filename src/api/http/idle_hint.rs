//! A hint that saves polls of streaming response bodies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Tells the connection whether a response body has to be polled again after it returned a frame.
///
/// The body shares the hint as an extension of its response and updates it in every poll. True if every event
/// that can produce output, including the next client message and a reset of the stream, wakes the task. The
/// body is then polled only when the task is woken.
#[derive(Clone, Default)]
pub struct IdleHint(Arc<AtomicBool>);

impl IdleHint {
    pub fn set(&self, is_idle: bool) {
        self.0.store(is_idle, Ordering::Relaxed);
    }

    pub fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
