//! The accepted connections of a listener, up to a maximum. Connections that have not been used yet give way to
//! new ones, the oldest first, so that silent clients cannot keep others out.

use std::fmt::Display;
use std::future::{Future, pending};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::sync::atomic::{AtomicBool, Ordering};
use super::{Either, Instant, Runtime, Task, select};

/// Minimum time between two reports about connections that were turned away.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Tells a listener that a connection is in use. Clones belong to the same connection.
#[derive(Clone, Debug, Default)]
pub struct Usage(Arc<AtomicBool>);

impl Usage {
    /// The connection has proved to be useful, for example by a request. It no longer gives way to others.
    pub fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

struct Connection<T> {
    task: Task<()>,
    usage: Usage,
    number: u64,
    /// Dropped by [`Connections::release`].
    held: Option<T>,
}

impl<T: Unpin> Future for Connection<T> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.task).poll(cx).map(|_| ())
    }
}

/// The open connections. Each holds a `T`. Dropping this aborts their tasks.
pub struct Connections<T> {
    open: FuturesUnordered<Connection<T>>,
    maximum: usize,
    last_number: u64,
    /// Number of connections turned away since the last report.
    turned_away: u64,
    reported: Option<Instant>,
}

impl<T: Unpin> Connections<T> {
    /// No connections, and space for `maximum`.
    pub fn new(maximum: usize) -> Self {
        Connections { open: FuturesUnordered::new(), maximum, last_number: 0, turned_away: 0, reported: None }
    }

    /// Waits for the next connection of a listener, and forgets those that end meanwhile. Accepts nothing while a
    /// connection that has given way is still open, so a burst cannot exceed the maximum by more than one.
    pub(crate) async fn accept<F: Future>(&mut self, accept: F) -> F::Output {
        while self.open.len() > self.maximum {
            self.ended().await;
        }
        let mut accept = pin!(accept);
        loop {
            // Ended connections come first, because they make space.
            if let Either::Second(accepted) = select(self.ended(), accept.as_mut()).await {
                return accepted;
            }
        }
    }

    /// Makes space for a new connection. False if all are in use: the new one must be closed.
    pub fn make_space<R: Runtime>(&mut self) -> bool {
        if self.open.len() < self.maximum {
            return true;
        }
        let unused = self.open.iter_mut().filter(|connection| !connection.usage.has_begun());
        let oldest = unused.min_by_key(|connection| connection.number);
        let has_space = oldest.is_some();
        if let Some(oldest) = oldest {
            // It ends before the next connection is accepted, see `Connections::accept`.
            oldest.usage.begin();
            oldest.task.abort();
        }
        self.report::<R>(&"too many connections");
        has_space
    }

    /// Adds the connection that `task` serves.
    pub fn add(&mut self, task: Task<()>, usage: Usage, held: T) {
        self.last_number += 1;
        self.open.push(Connection { task, usage, number: self.last_number, held: Some(held) });
    }

    /// Waits until a connection ends, forever if there is none.
    pub async fn ended(&mut self) {
        if self.open.next().await.is_none() {
            pending::<()>().await;
        }
    }

    /// Drops what all connections hold.
    pub fn release(&mut self) {
        self.open.iter_mut().for_each(|connection| connection.held = None);
    }

    /// Waits until all connections have ended.
    pub async fn all_ended(&mut self) {
        while self.open.next().await.is_some() {}
    }

    /// Counts a connection that is turned away because of `reason`, and logs it now and then.
    pub fn report<R: Runtime>(&mut self, reason: &dyn Display) {
        self.turned_away += 1;
        let now = R::now();
        if self.reported.is_none_or(|reported| now >= reported + REPORT_INTERVAL) {
            let (open, turned_away) = (self.open.len(), std::mem::take(&mut self.turned_away));
            tracing::warn!(%reason, open, turned_away, "rejected connections");
            self.reported = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::memory::{Memory, run};

    #[test]
    fn a_burst_exceeds_the_maximum_by_one_connection() {
        run(async {
            let (mut connections, sockets) = (Connections::new(3), Arc::new(()));
            for _ in 0..100 {
                let socket = connections.accept(async { Arc::clone(&sockets) }).await;
                assert!(Arc::strong_count(&sockets) - 1 <= 4, "the earlier ones are closed");
                assert!(connections.make_space::<Memory>());
                let task = Memory::spawn("connection", async move {
                    let _socket = socket;
                    pending().await
                });
                connections.add(task, Usage::default(), ());
            }
        })
        .expect("no crash");
    }

    #[test]
    fn unused_connections_give_way() {
        run(async {
            let mut connections = Connections::new(3);
            let usages: Vec<Usage> = (0..3).map(|_| Usage::default()).collect();
            usages[0].begin();
            for usage in &usages {
                assert!(connections.make_space::<Memory>());
                connections.add(Memory::spawn("connection", pending()), usage.clone(), ());
            }
            // The second is the oldest without use.
            assert!(connections.make_space::<Memory>());
            connections.ended().await;
            assert!(!usages[2].has_begun());
            connections.add(Memory::spawn("connection", pending()), usages[0].clone(), ());
            usages[2].begin();
            assert!(!connections.make_space::<Memory>(), "all are in use");
        })
        .expect("no crash");
    }
}
