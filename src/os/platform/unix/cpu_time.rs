//! CPU time from getrusage(2).

use std::mem::MaybeUninit;
use std::time::Duration;

/// CPU time of all child processes that this process has waited for. Only the simulator needs it.
#[cfg(mutants)]
pub fn children_cpu_time() -> Duration {
    cpu_time(libc::RUSAGE_CHILDREN)
}

pub fn cpu_time(whose: libc::c_int) -> Duration {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    #[expect(unsafe_code, reason = "the call writes only to the struct, for which zeros are valid too")]
    let usage = unsafe {
        libc::getrusage(whose, usage.as_mut_ptr());
        usage.assume_init()
    };
    let duration = |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
    duration(usage.ru_utime) + duration(usage.ru_stime)
}
