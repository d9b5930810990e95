//! Graceful stop (docs/operate/configure.md). When it begins, the API layer tells its clients to go away. Then the node
//! transfers leadership, drains proposals and the queues of locks and elections, ends watches, serves the requests that
//! were on their way, completes the backup, and stops Raft, which syncs the log. The data directory is unlocked when the
//! node is dropped.

use std::sync::Arc;
use std::time::Duration;

use super::Node;
use crate::runtime::{Instant, Runtime, timeout};

/// Maximum time for draining proposals and queues.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum part of that time for clients to close their connections.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time for a transfer of leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between checks whether everything is drained.
const DRAIN_POLL: Duration = Duration::from_millis(1);

impl<R: Runtime> Node<R> {
    /// Whether a stop has begun.
    pub fn is_stopping(&self) -> bool {
        *self.inner.stopping.borrow()
    }

    /// Completes once a stop has begun.
    pub async fn stopping(&self) {
        let mut stopping = self.inner.stopping.subscribe();
        // The sender lives as long as this handle.
        let _ = stopping.wait_for(|stopping| *stopping).await;
    }

    /// A stop waits until this is dropped. A server holds it as long as it has connections.
    pub(crate) fn delay_stop(&self) -> impl Send + use<R> {
        Arc::clone(&self.inner.servers)
    }

    /// Whether no proposal is pending and no client is in the queue of a lock or election.
    fn is_drained(&self) -> bool {
        self.inner.published.pending().len() == 0 && Arc::strong_count(&self.inner.queued_clients) == 1
    }

    /// Transfers leadership, then stays to refuse the writes of followers that do not know the successor yet. They
    /// repeat a refused write, but not one that is lost with the connection.
    async fn hand_over(&self) {
        let consensus = &self.inner.consensus;
        let was_leader = consensus.leadership().is_leader();
        consensus.transfer_leadership().await;
        if was_leader && !consensus.leadership().is_leader() {
            R::sleep(Duration::from_millis(self.inner.config.heartbeat_interval_ms)).await;
        }
    }

    /// Clients send requests until GOAWAY reaches them, and cannot repeat a write that fails. So the member serves
    /// until they have disconnected, which they do once their watches have ended.
    async fn drain(&self) {
        let deadline = R::now() + DRAIN_TIMEOUT;
        wait_until::<R>(deadline, || self.is_drained()).await;
        self.inner.published.end_watches();
        let is_disconnected = || Arc::strong_count(&self.inner.servers) == 1;
        wait_until::<R>(deadline.min(R::now() + DISCONNECT_TIMEOUT), is_disconnected).await;
        wait_until::<R>(deadline, || self.is_drained()).await;
    }

    /// Stops the member. Later requests fail with Stopped. A second call returns at once.
    pub async fn stop(&self) {
        if self.inner.stopping.send_if_modified(|stopping| !std::mem::replace(stopping, true)) {
            let has_led = self.inner.consensus.leadership().is_leader();
            self.inner.backup.finish_first_base().await;
            let _ = timeout::<R, _>(TRANSFER_TIMEOUT, self.hand_over()).await;
            self.drain().await;
            self.inner.published.stop();
            Box::pin(self.inner.backup.finish(has_led, || self.has_diverged())).await;
            self.inner.consensus.stop().await;
            Box::pin(self.close_journal()).await;
        }
    }
}

async fn wait_until<R: Runtime>(deadline: Instant, is_done: impl Fn() -> bool) {
    while !is_done() && R::now() < deadline {
        R::sleep(DRAIN_POLL).await;
    }
}
