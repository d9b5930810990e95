//! How much an HTTP/2 connection reads before other tasks run.
//!
//! h2 would read a whole flow-control window, and its data is charged only when the tasks of the requests run. With
//! many connections at once, that is far more than any budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The bytes left for one poll of a connection's task. Only that task uses it, also through its reader.
#[derive(Clone)]
pub struct Turn(Arc<AtomicUsize>);

impl Turn {
    /// For the handshake, which reads no frames.
    pub fn unlimited() -> Self {
        Turn(Arc::new(AtomicUsize::new(usize::MAX)))
    }

    pub fn begin(&self, bytes: usize) {
        assert!(bytes > 0, "every turn makes progress");
        self.0.store(bytes, Ordering::Relaxed);
    }

    pub fn count(&self, bytes: usize) {
        self.0.store(self.0.load(Ordering::Relaxed).saturating_sub(bytes), Ordering::Relaxed);
    }

    pub fn is_over(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }
}
