//! Graceful stop (docs/operate/configure.md). When it begins, the API layer rejects new streams. Then the node
//! transfers leadership, drains proposals and the queues of locks and elections, ends watches, and stops
//! Raft, which syncs the log. The data directory is unlocked when the node is dropped.

use std::sync::Arc;
use std::time::Duration;

use super::Node;
use crate::runtime::{Runtime, timeout};

/// Maximum time for draining proposals and queues.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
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

    /// Stops the member. Later requests fail with Stopped. A second call returns at once.
    pub async fn stop(&self) {
        if self.inner.stopping.send_if_modified(|stopping| !std::mem::replace(stopping, true)) {
            let _ = timeout::<R, _>(TRANSFER_TIMEOUT, self.hand_over()).await;
            let deadline = R::now() + DRAIN_TIMEOUT;
            while !self.is_drained() && R::now() < deadline && !mutant!(StopSkipsDrain) {
                R::sleep(DRAIN_POLL).await;
            }
            self.inner.published.stop();
            self.inner.consensus.stop().await;
        }
    }
}
