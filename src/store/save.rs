//! The job that saves a checkpoint: it appends the new records to a table, and commits them with a new manifest.

use std::time::Duration;

use super::Store;
use super::checkpoint::CheckpointError;
use super::schedule::{Event, SaveLoad, Schedule};
use crate::runtime::Runtime;

/// Time after which a checkpoint counts as slow.
const SLOW_SAVE: Duration = Duration::from_secs(60);

impl<R: Runtime> Store<R> {
    pub(super) async fn save_state(&self) -> Event {
        let mut tables = self.tables.lock().await;
        let (view, applied, membership, changes) = {
            let mut replica = self.lock();
            self.step(Event::SaveBegan);
            let changes = std::mem::take(&mut replica.changes);
            (replica.state.view(), replica.applied, replica.membership.clone(), changes)
        };
        let Some(load) = self.ask(Schedule::save_load) else { return Event::Stop };
        let (began, is_busy, mut saved) = (R::now(), load == SaveLoad::Behind, Ok(()));
        if let Some(position) = applied {
            // Entries wait for full saves, so a series of slow ones would be a slow disk that no check knows of.
            if buggify!("slow checkpoint") && load == SaveLoad::Light {
                R::sleep(Duration::from_millis(300)).await;
            }
            if !mutant!(PurgeBeforeCheckpoint) {
                saved = tables.save(&view, position, membership.clone(), &changes, is_busy).await;
            }
            if saved.as_ref().is_err_and(CheckpointError::is_disk_full) && tables.release_reserve().await {
                saved = tables.save(&view, position, membership.clone(), &changes, is_busy).await;
                // At once, before another program takes the space.
                tables.adjust_reserve(false).await;
            }
        }
        let (took, index) = (R::now() - began, applied.map(|at| at.index));
        if took > SLOW_SAVE {
            tracing::warn!(index, "a checkpoint is taking longer than usual");
        }
        match &saved {
            Ok(()) => {
                // Before the log is purged, which makes the older copies useless.
                tables.update_copies(false).await;
                self.lock().unreported = Some((applied, membership));
            }
            Err(error) if error.is_refusal() => {
                tracing::error!(%error, "{}", error.explain("no checkpoint was saved and the log grows"));
                self.lock().changes.put_back(changes);
            }
            Err(error) => {
                R::crash(&format!("the checkpoint at log index {} failed: {error}", index.unwrap_or(0)))
            }
        }
        Event::SaveEnded { is_saved: saved.is_ok(), took }
    }
}
