//! What has arrived of snapshots. One transfer at a time writes to it.

use std::time::Duration;

use super::checkpoint::Incoming;
use crate::runtime::{Instant, Runtime};

/// Time for which the records of an interrupted transfer take space, in case that another one continues it.
const KEPT_FOR: Duration = Duration::from_secs(if cfg!(mutants) { 20 } else { 600 });

pub(crate) struct Inbox<R: Runtime> {
    pub incoming: Incoming<R>,
    /// The number of the transfer that may change `incoming`.
    pub owner: u64,
    /// Whether the member's own records have turned out to differ from the leader's.
    pub distrusts_own: bool,
    pub last_use: Instant,
}

impl<R: Runtime> Inbox<R> {
    pub fn new(incoming: Incoming<R>) -> Self {
        Inbox { incoming, owner: 0, distrusts_own: false, last_use: R::now() }
    }

    /// Drops the records, and ends the transfer that writes them.
    pub async fn discard(&mut self) {
        self.owner += 1;
        if let Err(error) = self.incoming.reset(0).await {
            tracing::warn!(%error, "the rest of a snapshot cannot be removed");
        }
    }

    /// Frees the space of a transfer that nobody continues.
    pub async fn discard_if_stale(&mut self) {
        if !self.incoming.is_empty() && R::now() - self.last_use > KEPT_FOR {
            sometimes!("the rest of a snapshot is discarded");
            self.discard().await;
        }
    }
}
