//! A hint to the scheduler. It gives a thread neither a priority nor a larger share of the CPU.

use std::io;

use libc::sched_attr;

/// The shortest time slice that Linux accepts.
const SLICE_NS: u64 = 100_000;

/// Asks for short time slices for the calling thread. When it wakes, it then preempts a thread with a longer slice
/// instead of waiting for that to end. Has no effect before Linux 6.12, or under a policy that the operator has chosen.
pub fn prefer_short_slices() {
    if may_be_killed() {
        return;
    }
    // After an error the thread only wakes later.
    if let Some(now) = attributes().ok().filter(|now| now.sched_policy == libc::SCHED_OTHER.cast_unsigned()) {
        let _ = set_attributes(sched_attr { sched_runtime: SLICE_NS, ..now });
    }
}

/// A seccomp filter may kill the process for a system call that it denies, and there is no way to ask it.
fn may_be_killed() -> bool {
    let is_unfiltered = |status: String| status.lines().any(|line| line == "Seccomp:\t0");
    !std::fs::read_to_string("/proc/thread-self/status").is_ok_and(is_unfiltered)
}

#[expect(unsafe_code, reason = "the call writes at most `size` bytes, and any bytes are a valid value")]
fn attributes() -> io::Result<sched_attr> {
    let (mut found, size) = (unsafe { std::mem::zeroed::<sched_attr>() }, size_of::<sched_attr>());
    let result = unsafe { libc::syscall(libc::SYS_sched_getattr, 0, &raw mut found, size, 0) };
    if result == 0 { Ok(found) } else { Err(io::Error::last_os_error()) }
}

#[expect(unsafe_code, reason = "the call reads `size` bytes")]
fn set_attributes(attributes: sched_attr) -> io::Result<()> {
    let attributes = sched_attr { size: size_of::<sched_attr>() as u32, ..attributes };
    let result = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Policy, niceness and slice of a new thread with `policy` and the lowest priority, before and after the hint.
    #[expect(clippy::disallowed_methods, reason = "the test must not change its own thread")]
    fn around_hint(policy: libc::c_int) -> [(u32, i32, u64); 2] {
        let run = move || {
            let (sched_policy, own) = (policy.cast_unsigned(), attributes()?);
            set_attributes(sched_attr { sched_policy, sched_nice: 19, sched_runtime: 0, ..own })?;
            let before = attributes()?;
            prefer_short_slices();
            attributes()
                .map(|after| [before, after].map(|it| (it.sched_policy, it.sched_nice, it.sched_runtime)))
        };
        std::thread::spawn(run).join().expect("no panic").expect("the kernel has these calls")
    }

    #[test]
    fn only_the_slice_of_an_ordinary_thread_changes() {
        let [(policy, _, slice_ns), after] = around_hint(libc::SCHED_OTHER);
        // Older kernels report no slice.
        let is_ignored = slice_ns == 0 || may_be_killed();
        assert_eq!(after, (policy, 19, if is_ignored { slice_ns } else { SLICE_NS }));
        let [before, after] = around_hint(libc::SCHED_BATCH);
        assert_eq!(after, before);
    }
}
