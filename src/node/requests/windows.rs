//! The windows in which the load is being counted, and the requests that have watchers. Without an open window, nothing
//! is counted.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::record::Record;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::{AtomicUsize, Ordering};
use crate::state::insight::Tally;
use crate::state::watch::SessionId;
use crate::types::{Error, Gauges};

/// Each takes up to 3 MiB, and some time of every request.
const MAX_WINDOWS: usize = 4;

#[derive(Default)]
pub(in crate::node) struct Windows {
    /// The number of `tallies`, for the requests that must not take their lock.
    open: AtomicUsize,
    tallies: Mutex<[Option<Tally>; MAX_WINDOWS]>,
    watching: Arc<Mutex<Watching>>,
}

#[derive(Default)]
struct Watching {
    next_number: u64,
    /// A request without a stream in the hub watches its own key.
    requests: BTreeMap<u64, (Arc<Record>, Option<SessionId>)>,
}

impl Windows {
    pub fn is_open(&self) -> bool {
        self.open.load(Ordering::Relaxed) > 0
    }

    /// Errors: TooManyRequests.
    pub(super) fn open(&self, tally: Tally) -> Result<Window<'_>, Error> {
        let mut tallies = lock(&self.tallies);
        let slot = tallies.iter().position(Option::is_none).ok_or(Error::TooManyRequests)?;
        tallies[slot] = Some(tally);
        self.open.fetch_add(1, Ordering::Relaxed);
        Ok(Window { windows: self, slot })
    }

    pub(super) fn each(&self, count: impl FnMut(&mut Tally)) {
        lock(&self.tallies).iter_mut().flatten().for_each(count);
    }

    pub(super) fn list(&self, record: Arc<Record>, stream: Option<SessionId>) -> Listed {
        let mut watching = lock(&self.watching);
        let number = watching.next_number;
        watching.next_number += 1;
        watching.requests.insert(number, (record, stream));
        Listed { watching: self.watching.clone(), number }
    }

    /// The newest listed request before the one with the number `before`.
    pub(super) fn listed_before(&self, before: u64) -> Option<(u64, Arc<Record>, Option<SessionId>)> {
        let watching = lock(&self.watching);
        let (number, (record, stream)) = watching.requests.range(..before).next_back()?;
        Some((*number, record.clone(), *stream))
    }

    pub(super) fn is_listed(&self, number: u64) -> bool {
        lock(&self.watching).requests.contains_key(&number)
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("node.activity_windows", self.open.load(Ordering::Relaxed)).limit(MAX_WINDOWS);
        gauges.add("node.watching_requests", lock(&self.watching).requests.len());
    }
}

/// Dropping it frees its place.
pub(super) struct Window<'a> {
    windows: &'a Windows,
    slot: usize,
}

impl Window<'_> {
    /// Returns what has been counted so far.
    pub fn take(&self) -> Tally {
        lock(&self.windows.tallies)[self.slot].replace(Tally::default()).expect("an open window has a tally")
    }
}

impl Drop for Window<'_> {
    fn drop(&mut self) {
        let mut tallies = lock(&self.windows.tallies);
        tallies[self.slot] = None;
        self.windows.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Lists a request as one with watchers until it is dropped.
pub(in crate::node) struct Listed {
    watching: Arc<Mutex<Watching>>,
    number: u64,
}

impl Drop for Listed {
    fn drop(&mut self) {
        lock(&self.watching).requests.remove(&self.number);
    }
}
