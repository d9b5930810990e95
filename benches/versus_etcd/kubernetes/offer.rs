//! Load at a fixed rate. Latency counts from the time at which a request was due, so a server that stalls cannot
//! slow the load down and hide its stall.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Either, Runtime, select};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tonic::Status;

use crate::load::Outcome;

/// A request that finds this many others waiting is not sent, and counts as failed.
const MAX_WAITING: usize = 4000;

/// A mix of requests, with watches.
pub trait Requests {
    async fn request(&self, number: u64) -> Result<(), Status>;
    /// Waits until each watch has received each acknowledged write.
    async fn await_events(&self);
}

/// Sends the requests with the given `numbers`, `rate` of them each second. Stops early once `is_done` says so.
pub async fn offer(
    servers: &impl Requests,
    numbers: std::ops::Range<u64>,
    rate: u64,
    is_done: impl Fn() -> bool,
) -> Outcome {
    let (began, mut outcome, mut waiting) = (OsRuntime::now(), Outcome::default(), FuturesUnordered::new());
    let mut note = |latency: Option<Duration>| match latency {
        Some(latency) => outcome.latencies.push(latency.as_micros() as u32),
        None => outcome.errors += 1,
    };
    for number in numbers.clone().take_while(|_| !is_done()) {
        let due = began + Duration::from_secs_f64((number - numbers.start) as f64 / rate as f64);
        while OsRuntime::now() < due {
            match select(waiting.next(), OsRuntime::sleep_until(due)).await {
                Either::First(Some(latency)) => note(latency),
                Either::First(None) => OsRuntime::sleep_until(due).await,
                Either::Second(()) => {}
            }
        }
        if waiting.len() >= MAX_WAITING {
            note(None);
            continue;
        }
        waiting.push(async move { servers.request(number).await.ok().map(|()| OsRuntime::now() - due) });
    }
    let offered = (OsRuntime::now() - began).as_secs_f64() * rate as f64;
    while let Some(latency) = waiting.next().await {
        note(latency);
    }
    let counted = outcome.latencies.len() as u64 + outcome.errors;
    assert!(
        counted <= offered.ceil() as u64 + 1,
        "counted {counted} requests, but only {offered:.0} were due"
    );
    servers.await_events().await;
    outcome.latencies.sort_unstable();
    outcome
}
