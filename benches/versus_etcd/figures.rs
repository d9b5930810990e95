//! Times and peaks of one run.

use std::cell::Cell;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Either, Runtime, select};

pub async fn seconds(work: impl Future) -> f64 {
    let began = OsRuntime::now();
    work.await;
    (OsRuntime::now() - began).as_secs_f64()
}

/// Runs `work`, and keeps the highest result of `sample` in `peak`.
pub async fn sampled<T>(peak: &Cell<u64>, sample: impl Fn() -> u64, work: impl Future<Output = T>) -> T {
    let sampling = async {
        loop {
            peak.set(peak.get().max(sample()));
            OsRuntime::sleep(Duration::from_millis(50)).await;
        }
    };
    match select(work, sampling).await {
        Either::First(result) | Either::Second(result) => result,
    }
}
