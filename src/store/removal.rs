//! The job that removes compacted records from memory, a few at a time. The next save marks them in the manifest.

use std::time::Duration;

use super::Store;
use super::schedule::{Event, Schedule};
use crate::runtime::{Runtime, lock, yield_to_io};
use crate::types::Steps;

/// Records of a step that are examined before other tasks run. In a large store each one takes about ten microseconds,
/// because the records that it makes dead are scattered over the history.
const SLICE: usize = 128;
/// Time between two looks at the progress of the removal.
const POLL: Duration = Duration::from_millis(10);

/// The pace at which compacted records are removed.
#[derive(Clone, Copy, Debug)]
pub struct RemovalPace {
    /// Records examined in one step.
    pub batch: usize,
    /// Pause between two steps, which leaves time for requests.
    pub pause: Duration,
}

impl<R: Runtime> Store<R> {
    /// Waits until the compactions up to `revision` have removed their records. Later ones do not count, because a busy
    /// member may never be done with them.
    pub async fn wait_removed(&self, revision: i64) {
        while self.is_removing() && !self.lock().state.has_removed_up_to(revision) {
            R::sleep(POLL).await;
        }
    }

    pub(super) async fn remove_all_compacted(&self, pace: RemovalPace) -> Event {
        let began = R::now();
        while self.remove_in_slices(pace.batch).await {
            R::sleep(pace.pause).await;
        }
        self.metrics.removals.observe((R::now() - began).as_secs_f64() * 1000.0);
        *lock(&self.metrics.last_removal) = R::wall_time();
        Event::RemovalEnded
    }

    /// Examines `records` records. Returns whether there are more.
    async fn remove_in_slices(&self, mut records: usize) -> bool {
        while records > SLICE {
            if !self.remove_compacted(SLICE) {
                return false;
            }
            records -= SLICE;
            yield_to_io::<R>().await;
        }
        self.remove_compacted(records)
    }

    /// The same in one turn.
    pub(super) fn remove_compacted(&self, records: usize) -> bool {
        let _publishing = lock(&self.publishing);
        let (garbage, mut resident) = (&self.activity.garbage, Vec::new());
        let (view, has_more) = {
            let mut replica = self.lock();
            if !self.ask(Schedule::may_remove) {
                return self.is_removing();
            }
            let began = R::now();
            let removal = replica
                .state
                .remove_compacted_into(records, |it| resident.extend(it.is_resident().then_some(it)));
            let has_removed = !removal.removed.is_empty();
            if has_removed {
                replica.state.set_hold(garbage.holds.begin_epoch());
            }
            replica.state.disposal().advance(removal.removed.len() * Steps::CHANGE);
            self.metrics.removal_steps.observe((R::now() - began).as_secs_f64() * 1000.0);
            self.metrics.removed_records.add_size(removal.removed.len());
            replica.changes.note_removed(&removal.removed);
            self.step(Event::Removed { has_removed, has_more: removal.more });
            (replica.state.view(), removal.more)
        };
        // Readers of the older view keep the removed records in memory.
        self.sink.installed(view);
        garbage.release_values(resident);
        has_more
    }
}
