//! The share of a member's processor, memory and network that a replay of its backup may take.

use std::marker::PhantomData;
use std::sync::Mutex;
use std::time::Duration;

use crate::backup::archive::{Failure, Pace, Step};
use crate::runtime::{MachineMemory, Runtime, SideJob, lock};

const MIB: u64 = 1024 * 1024;
/// A replay pauses this many times as long as it works.
const PAUSE_FACTOR: u32 = 3;
/// It leaves this part of the memory available, or this much. Both are well above where NOSPACE is raised.
const RESERVE_PART: u64 = 4;
const MAX_RESERVE_BYTES: u64 = 1024 * MIB;
/// Memory for the objects that are being read and decoded.
const BUFFER_BYTES: u64 = 24 * MIB;
/// Time between two looks at the memory while a replay waits.
const WATCH_PERIOD: Duration = Duration::from_millis(50);
/// The average rate of downloads, beyond what each replay gets for free.
const BYTES_PER_SECOND: u64 = MIB;
const OBJECTS_PER_SECOND: u64 = 50;
const FREE_SECONDS: u64 = 8;

/// The pace of one replay.
#[derive(Default)]
pub(super) struct Throttle<R> {
    /// Bytes and objects that were read.
    read: Mutex<(u64, u64)>,
    runtime: PhantomData<R>,
}

fn fits(memory: Option<MachineMemory>, bytes: u64) -> bool {
    memory.is_none_or(|memory| {
        let reserve = (memory.total_bytes / RESERVE_PART).min(MAX_RESERVE_BYTES);
        memory.available_bytes >= reserve.saturating_add(bytes)
    })
}

impl<R: Runtime> Throttle<R> {
    /// Whether there is memory for a second copy of a state of this size.
    pub async fn has_room(state_bytes: u64) -> bool {
        Self::fits(state_bytes.saturating_add(BUFFER_BYTES)).await
    }

    /// Completes when the member needs the memory itself.
    pub async fn memory_runs_short() {
        while Self::fits(0).await {
            R::sleep(WATCH_PERIOD).await;
        }
    }

    async fn fits(bytes: u64) -> bool {
        R::spawn_blocking("memory", R::memory).await.is_ok_and(|memory| fits(memory, bytes))
    }

    /// The time from the start of this replay to that of the next one.
    pub fn rest(&self) -> Duration {
        let (bytes, objects) = *lock(&self.read);
        Duration::from_secs(
            (bytes / BYTES_PER_SECOND + objects / OBJECTS_PER_SECOND).saturating_sub(FREE_SECONDS),
        )
    }
}

impl<R: Runtime> Pace for Throttle<R> {
    const READS: usize = 2;

    async fn run<T: Send + 'static>(
        &self,
        step: Step,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        {
            let mut read = lock(&self.read);
            *read = (read.0 + step.read_bytes, read.1 + 1);
        }
        let began = R::now();
        let work = move || match fits(R::memory(), step.extra_bytes.saturating_add(BUFFER_BYTES)) {
            true => SideJob::Backup
                .call(work)
                .unwrap_or_else(|_| Err(Failure::Damaged("its replay has panicked".to_owned()))),
            false => Err(Failure::NoMemory),
        };
        let done = R::spawn_blocking("replay backup", work).await;
        let done = done.map_err(|error| Failure::Unreachable(error.to_string()))??;
        R::sleep((R::now() - began) * PAUSE_FACTOR).await;
        Ok(done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_leaves_a_reserve() {
        let memory = |total: u64, available: u64| {
            Some(MachineMemory { total_bytes: total * MIB, available_bytes: available * MIB })
        };
        assert!(fits(memory(256, 164), 100 * MIB) && !fits(memory(256, 163), 100 * MIB));
        assert!(fits(memory(65_536, 1024), 0) && !fits(memory(65_536, 1023), 0));
        assert!(!fits(memory(256, 256), u64::MAX));
    }
}
