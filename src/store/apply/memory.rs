//! Holds back a committed entry for which this member has no memory. The member then falls behind, as with a full disk.

use std::io;
use std::time::Duration;

use super::execute::{Committed, Effects, Stage};
use crate::runtime::{Runtime, yield_to_io};
use crate::state::State;
use crate::store::schedule::{Event, MEMORY_PATIENCE, Schedule};
use crate::store::{ApplySink, Store};

/// Time between two readings of the memory.
const PAUSE: Duration = Duration::from_millis(100);
/// Readings between two lines in the log.
const READINGS_PER_REPORT: u32 = 300;
/// Compacted records that are examined before other tasks run.
const REMOVAL_STEP: usize = 4096;

/// Takes memory for the entry that `state` applies next. False if the entry must wait.
fn take(sink: &dyn ApplySink, state: &State, entry: &Committed, stage: &Stage, is_removing: bool) -> bool {
    match stage {
        _ if entry.membership.is_some() => true,
        Stage::V3(envelope, _) => sink.take_memory(state, envelope, is_removing),
        Stage::V2(_, command, _) => sink.take_memory_for_v2(state, command),
        Stage::Blank | Stage::Prepared(_) => true,
    }
}

impl<R: Runtime> Store<R> {
    /// Decodes the entry that follows those of `batch`, and takes its memory. `None` if it must begin another batch.
    pub(super) fn admit(&self, state: &State, entry: &Committed, batch: &Effects) -> Option<Stage> {
        let is_removing =
            self.ask(|it| it.has_room(batch.bytes).then(|| it.is_removing()))? || batch.has_compacted;
        let stage = Stage::of::<R>(entry, state);
        (!stage.is_long() && take(&*self.sink, state, entry, &stage, is_removing)).then_some(stage)
    }

    /// The estimate for a long entry examines its keys, so it is made on another thread.
    async fn take_memory(&self, entry: &Committed, stage: &Stage) -> bool {
        let is_removing = self.is_removing();
        if !stage.is_long() {
            return take(&*self.sink, &self.lock().state, entry, stage, is_removing);
        }
        let (sink, state, copy) = (self.sink.clone(), self.lock().state.clone(), entry.clone());
        // Decoding it again there is cheaper for this thread than a copy of the command.
        let taken = move || take(&*sink, &state, &copy, &Stage::of::<R>(&copy, &state), is_removing);
        let taken = R::spawn_blocking("apply", taken).await;
        taken.unwrap_or_else(|_| R::crash(&format!("applying log entry {} panicked", entry.position.index)))
    }

    /// Decodes the first entry of a batch, and waits for its memory. Errors: the member has stopped.
    pub(super) async fn wait_for_memory(&self, entry: &Committed) -> io::Result<Stage> {
        let stage = Stage::of::<R>(entry, &self.lock().state);
        if self.take_memory(entry, &stage).await {
            return Ok(stage);
        }
        // Usually the last reading is only outdated.
        self.sink.read_memory().await;
        while !self.take_memory(entry, &stage).await {
            if self.applied.is_closed() {
                return Err(io::Error::other("the member has stopped while it waited for memory"));
            }
            if self.is_removing() {
                while self.remove_compacted(knob!(REMOVAL_STEP, 8)) {
                    yield_to_io::<R>().await;
                }
                continue;
            }
            self.step(Event::LacksMemory);
            let readings = self.ask(Schedule::failed_readings);
            if readings % READINGS_PER_REPORT == MEMORY_PATIENCE {
                tracing::error!(
                    index = entry.position.index,
                    "there is not enough memory to apply the next log entry, so this member has stopped following \
                     the cluster; give it more memory"
                );
            }
            if readings > 0 {
                R::sleep(PAUSE).await;
            }
            self.sink.read_memory().await;
        }
        if self.lacks_memory() {
            tracing::info!("memory is available again, so this member follows the cluster");
        }
        self.step(Event::Supplied);
        Ok(stage)
    }
}
