//! Latency against rate. Every run has the same rates, so that rounds and servers can be compared at each.

use std::time::Duration;

use super::offer::{Requests, offer};
use crate::figure::figure;
use crate::load::Outcome;

pub const FIRST_RATE: u64 = 250;
/// Each has twice the rate of the one before.
const STEPS: u32 = 6;
/// The latency of a request that has failed, or was never sent because the server was overloaded.
const FAILED: Duration = Duration::from_secs(10);

/// Offers each rate for the time `step`, beginning with request number `next`. Returns how many requests have failed.
pub async fn measure(
    requests: &impl Requests,
    mut next: u64,
    first_rate: Option<u64>,
    step: Duration,
) -> u64 {
    let mut failed = 0;
    let mut is_overloaded = false;
    for rate in (0..STEPS).map(|doublings| first_rate.unwrap_or(FIRST_RATE) << doublings) {
        let count = rate * step.as_secs();
        let outcome = offer(requests, next..next + count, rate, || is_overloaded).await;
        next += count;
        failed += outcome.errors;
        is_overloaded = report("", rate, count, outcome) >= 1000.0;
    }
    failed
}

/// Reports a row for `count` requests, whose name begins with `prefix`. Returns their median in milliseconds.
pub fn report(prefix: &str, rate: u64, count: u64, mut outcome: Outcome) -> f64 {
    outcome.latencies.resize(count as usize, FAILED.as_micros() as u32);
    outcome.latencies.sort_unstable();
    let row = format!("{prefix}{} requests per second", with_commas(rate));
    figure(&format!("{row}; median, ms"), outcome.percentile_ms(0.5));
    figure(&format!("{row}; p99, ms"), outcome.percentile_ms(0.99));
    outcome.percentile_ms(0.5)
}

fn with_commas(number: u64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", with_commas(number / 1000), number % 1000),
    }
}
