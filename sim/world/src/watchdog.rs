//! Ends a process whose run spins. Simulated time stands still in an endless loop, so no check would ever fire.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::SIMULATOR_PANIC;

/// CPU seconds in which simulated time must advance by [`LEAST_PROGRESS_NS`]. An unoptimised build is far slower.
const PATIENCE_SECONDS: f64 = if cfg!(unoptimised) { 200.0 } else { 10.0 };
const LEAST_PROGRESS_NS: u64 = 250_000_000;
const SUSPENDED: u64 = u64::MAX;

static SIMULATED_NS: AtomicU64 = AtomicU64::new(0);

pub(super) fn advance(now_ns: u64) {
    SIMULATED_NS.store(now_ns, Ordering::Relaxed);
}

/// Exempts what runs until the next [`advance`], such as a check that has a bound of its own.
pub fn suspend() {
    advance(SUSPENDED);
}

/// Watches the runs of this process from now on, and exits with `code` if one spins. Call it outside of any world.
pub fn start(code: i32) {
    let cpu_seconds = || OsRuntime::process_usage().map_or(0.0, |usage| usage.cpu_seconds);
    #[expect(clippy::disallowed_methods, reason = "a spinning run blocks its own thread")]
    std::thread::spawn(move || {
        let (mut since_seconds, mut since_ns) = (0.0, 0);
        loop {
            std::thread::sleep(Duration::from_millis(500));
            let (seconds, now_ns) = (cpu_seconds(), SIMULATED_NS.load(Ordering::Relaxed));
            if now_ns == SUSPENDED || now_ns.abs_diff(since_ns) >= LEAST_PROGRESS_NS {
                (since_seconds, since_ns) = (seconds, now_ns);
            } else if seconds - since_seconds > PATIENCE_SECONDS {
                let at = now_ns as f64 / 1e9;
                // Standard error may be closed, which must not change the exit code.
                let _ = writeln!(
                    io::stderr(),
                    "{SIMULATOR_PANIC}a task spins at {at:.3} s; find it with a debugger or a profiler"
                );
                std::process::exit(code);
            }
        }
    });
}
