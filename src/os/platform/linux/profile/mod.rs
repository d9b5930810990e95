//! CPU profiles of this process (`--enable-pprof`).
//!
//! The kernel interrupts a running thread after each 10 ms of CPU time. The signal's handler only copies the thread's
//! registers and stack (`sampler`). Call stacks are found in the copies afterwards (`call_stacks`): an unwinder in the
//! handler could wait for a lock that the interrupted thread holds, or read memory that is not there.

mod call_stacks;
mod sampler;
#[cfg(test)]
mod tests;

use std::io;
use std::time::Duration;

use crate::os::OsRuntime;
use crate::runtime::{CpuProfile, Runtime};
use call_stacks::CallStacks;
use sampler::Sampler;

/// CPU time between two samples.
const INTERVAL: Duration = Duration::from_millis(10);
/// Time between looks at new samples.
const POLL: Duration = Duration::from_millis(20);

/// Takes samples for `duration`. A drop of the future ends it. Errors: ResourceBusy, if there is another profile now.
pub async fn record(duration: Duration) -> io::Result<CpuProfile> {
    let reading = OsRuntime::spawn_blocking("profile", CallStacks::of_process);
    let mut stacks = reading.await.map_err(io::Error::other)??;
    let sampler = Sampler::start(INTERVAL)?;
    let end = OsRuntime::now() + duration;
    while OsRuntime::now() < end {
        OsRuntime::sleep(POLL).await;
        sampler.take(|sample| stacks.add(sample));
    }
    drop(sampler);
    OsRuntime::spawn_blocking("profile", move || stacks.profile(INTERVAL)).await.map_err(io::Error::other)
}
