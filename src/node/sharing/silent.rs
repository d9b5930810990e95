//! The connections that have sent no request yet, on all listeners and threads. They give way before any other.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::eviction::Eviction;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(super) struct SilentConnections {
    /// In order of arrival.
    waiting: Mutex<BTreeMap<u64, Arc<Eviction>>>,
    last_number: AtomicU64,
}

/// Lists a connection as silent until it is ended or dropped.
#[derive(Debug)]
pub(super) struct Silence {
    all: Arc<SilentConnections>,
    number: u64,
    is_over: AtomicBool,
}

impl SilentConnections {
    pub fn add(self: &Arc<Self>, eviction: Arc<Eviction>) -> Silence {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed);
        lock(&self.waiting).insert(number, eviction);
        Silence { all: self.clone(), number, is_over: AtomicBool::new(false) }
    }

    /// Closes the oldest one if there are more than `spared`, and returns whether there were.
    pub fn close_oldest(&self, spared: usize) -> bool {
        let oldest =
            Some(lock(&self.waiting)).filter(|it| it.len() > spared).and_then(|mut it| it.pop_first());
        oldest.inspect(|(_, eviction)| eviction.begin()).is_some()
    }
}

impl Silence {
    pub fn end(&self) {
        if !self.is_over.swap(true, Ordering::Relaxed) {
            lock(&self.all.waiting).remove(&self.number);
        }
    }
}

impl Drop for Silence {
    fn drop(&mut self) {
        self.end();
    }
}
