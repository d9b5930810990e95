//! The scrub: a member verifies all its records in memory, and the checkpoint on its disk, every ten minutes. So it finds
//! a bit that has changed by itself also where no client reads.
//!
//! A changed record in memory ends the member, because other memory may have changed as well. The next start reads the
//! data from the disk. A damaged checkpoint is written anew from memory.

use std::sync::Arc;
use std::time::Duration;

use super::replica::Replica;
use super::type_config;
use crate::checkpoint::CheckpointError;
use crate::runtime::Runtime;
use crate::types::Revision;
use crate::types::limits::SCRUB_INTERVAL_MS;

/// Records verified in one step.
const STEP: usize = 1000;
/// Pause between two steps, which leaves time for requests.
const PAUSE: Duration = Duration::from_millis(5);
/// Time between attempts to write a new checkpoint while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);

impl<R: Runtime> Replica<R> {
    /// Runs until its task is dropped.
    pub async fn scrub(self: Arc<Self>) {
        loop {
            R::sleep(Duration::from_millis(SCRUB_INTERVAL_MS)).await;
            mutant!(NothingScrubbed => continue);
            self.verify_records().await;
            self.verify_checkpoint().await;
        }
    }

    async fn verify_records(&self) {
        let mut from = Revision::default();
        while let Some(next) = self.verify_records_from(from) {
            from = next;
            R::sleep(PAUSE).await;
        }
    }

    /// Verifies some records. Returns the first revision that was not reached.
    fn verify_records_from(&self, from: Revision) -> Option<Revision> {
        let view = self.lock().state.view();
        let step = view.physical_records_from(from).take(STEP);
        let last = step.inspect(|record| record.verify()).last()?.revision();
        Some(Revision { sub: last.sub.saturating_add(1), ..last })
    }

    async fn verify_checkpoint(&self) {
        let mut checkpoint = self.checkpoint.lock().await;
        let Err(error) = checkpoint.verify().await else { return };
        if error.is_io() && !error.is_unreadable() {
            return tracing::warn!(%error, "the checkpoint cannot be verified");
        }
        sometimes!("a damaged checkpoint is written anew");
        tracing::error!(%error, "{}", CheckpointError::WRITTEN_ANEW);
        let (view, applied, meta) = {
            let mut replica = self.lock();
            replica.take_unsaved();
            replica.changes = Default::default();
            (replica.state.view(), replica.applied, replica.snapshot_meta())
        };
        let Some(position) = applied else { return };
        let membership = type_config::encode_stored(&meta.last_membership);
        while let Err(error) = checkpoint.replace(&view, position, membership.clone()).await {
            if !error.is_disk_full() {
                R::crash(&format!("the checkpoint cannot be rewritten: {error}"));
            }
            tracing::error!(%error, "the disk is full, so the checkpoint remains corrupt; free some space on it");
            R::sleep(FULL_DISK_PAUSE).await;
        }
        self.set_durable(position);
    }
}
