//! Ends a process whose run spins. Simulated time stands still in an endless loop, so no check would ever fire.
//!
//! A timer's signal does that, because a process with a second thread could not fork safely.

use std::io::Write;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};

use super::SIMULATOR_PANIC;

/// CPU seconds in which simulated time must advance by [`LEAST_PROGRESS_NS`]. An unoptimised build is far slower.
const PATIENCE_SECONDS: u64 = if cfg!(unoptimised) { 200 } else { 10 };
const LEAST_PROGRESS_NS: u64 = 250_000_000;
const SUSPENDED: u64 = u64::MAX;

static SIMULATED_NS: AtomicU64 = AtomicU64::new(0);
/// The simulated time at the last progress, and the CPU seconds since then.
static PROGRESS_NS: AtomicU64 = AtomicU64::new(0);
static STALLED_SECONDS: AtomicU64 = AtomicU64::new(0);
static EXIT_CODE: AtomicI32 = AtomicI32::new(0);

pub(super) fn advance(now_ns: u64) {
    SIMULATED_NS.store(now_ns, Ordering::Relaxed);
}

/// Exempts what runs until the next [`advance`], such as a check that has a bound of its own.
pub fn suspend() {
    advance(SUSPENDED);
}

/// For work without simulated time: one piece of it has ended.
pub fn note_progress() {
    STALLED_SECONDS.store(0, Ordering::Relaxed);
}

/// Watches the runs of this process from now on, and exits with `code` if one spins. A forked process calls it again.
#[expect(unsafe_code, reason = "the standard library has no timer signals")]
pub fn start(code: i32) {
    EXIT_CODE.store(code, Ordering::Relaxed);
    let second = libc::timeval { tv_sec: 1, tv_usec: 0 };
    let timer = libc::itimerval { it_interval: second, it_value: second };
    // SAFETY: the handler is async-signal-safe, and the timer is read only during the call.
    unsafe {
        libc::signal(libc::SIGVTALRM, after_cpu_second as extern "C" fn(libc::c_int) as libc::sighandler_t);
        libc::setitimer(libc::ITIMER_VIRTUAL, &timer, std::ptr::null_mut());
    }
}

#[expect(unsafe_code, reason = "a signal handler may neither lock nor allocate")]
extern "C" fn after_cpu_second(_: libc::c_int) {
    let now_ns = SIMULATED_NS.load(Ordering::Relaxed);
    if now_ns == SUSPENDED || now_ns.abs_diff(PROGRESS_NS.load(Ordering::Relaxed)) >= LEAST_PROGRESS_NS {
        PROGRESS_NS.store(now_ns, Ordering::Relaxed);
        STALLED_SECONDS.store(0, Ordering::Relaxed);
    } else if STALLED_SECONDS.fetch_add(1, Ordering::Relaxed) >= PATIENCE_SECONDS {
        let (mut line, at) = (std::io::Cursor::new([0; 200]), now_ns as f64 / 1e9);
        let _ = writeln!(
            line,
            "{SIMULATOR_PANIC}a task spins at {at:.3} s; find it with a debugger or a profiler"
        );
        // SAFETY: the cursor's position is within its array. Standard error may be closed, which changes nothing.
        unsafe {
            libc::write(libc::STDERR_FILENO, line.get_ref().as_ptr().cast(), line.position() as usize);
            libc::_exit(EXIT_CODE.load(Ordering::Relaxed));
        }
    }
}
