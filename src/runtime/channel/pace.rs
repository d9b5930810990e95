//! How many batches are in flight at once.
//!
//! A fixed number makes requests wait for a whole earlier batch when replies are slow. So further batches begin at
//! intervals that are a small part of the time that a reply takes.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::BatchQueue;
use crate::runtime::{Either, Instant, Runtime, select};

const MIN_INTERVAL: Duration = Duration::from_millis(10);
/// Batches that begin while one waits for its reply.
const INTERVALS: u32 = 16;
/// Maximum batches in flight besides the eager ones.
const MAX_PACED: usize = 80;

/// The batches in flight.
pub(crate) struct Pace {
    eager: usize,
    begun: VecDeque<Instant>,
}

impl Pace {
    /// Up to `eager` batches are in flight without any wait.
    pub fn new(eager: usize) -> Self {
        assert!(eager > 0, "the first batch never waits");
        Pace { eager, begun: VecDeque::new() }
    }

    /// The time from which the next batch may begin. `None` until one has ended.
    pub fn next(&self) -> Option<Instant> {
        if self.begun.len() < self.eager {
            return Some(Instant(0));
        }
        let (first, last) = (*self.begun.front()?, *self.begun.back()?);
        (self.begun.len() < self.eager + MAX_PACED)
            .then(|| last + MIN_INTERVAL.max((last - first) / INTERVALS))
    }

    pub fn begin(&mut self, now: Instant) {
        self.begun.push_back(now);
    }

    pub fn end(&mut self) {
        self.begun.pop_front().expect("only a batch in flight ends");
    }

    /// Calls `begin` whenever `queue` has requests and a batch may begin. It must take requests from the queue.
    pub async fn serve<R: Runtime, Request, Response, F: Future<Output = ()>>(
        mut self,
        queue: &BatchQueue<Request, Response>,
        mut begin: impl FnMut() -> F,
    ) -> Infallible {
        let mut in_flight = FuturesUnordered::new();
        loop {
            self.next_ended::<R, _, _, _>(queue, &mut in_flight, &mut begin).await;
        }
    }

    /// The same until a batch of `in_flight` ends. Returns its output, and loses nothing if it is cancelled.
    pub async fn next_ended<R: Runtime, Request, Response, F: Future>(
        &mut self,
        queue: &BatchQueue<Request, Response>,
        in_flight: &mut FuturesUnordered<F>,
        mut begin: impl FnMut() -> F,
    ) -> F::Output {
        loop {
            let ended = async {
                match in_flight.next().await {
                    Some(output) => output,
                    None => pending().await,
                }
            };
            let due = async {
                queue.wait_for(1).await;
                match self.next() {
                    Some(next) if next > R::now() => R::sleep_until(next).await,
                    Some(_) => {}
                    None => pending().await,
                }
            };
            match select(ended, due).await {
                Either::First(output) => {
                    self.end();
                    return output;
                }
                Either::Second(()) => {
                    self.begin(R::now());
                    in_flight.push(begin());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_waits_for_a_small_part_of_a_slow_reply() {
        let (mut pace, mut now) = (Pace::new(1), Instant(0));
        while let Some(next) = pace.next() {
            assert!(next - now <= MIN_INTERVAL.max((now - Instant(0)) / INTERVALS));
            now = next;
            pace.begin(now);
        }
        assert!(
            now - Instant(0) > Duration::from_secs(7),
            "the limit is reached only after a request's timeout"
        );
        pace.end();
        assert!(pace.next().is_some());
    }
}
