//! Cleans up however `chaos` ends. No process can do that after its own SIGKILL, so there are three:
//!
//! ```text
//! front       what the user started; passes signals on, and waits
//! └ keeper    outside the process group and under another name, so that it outlives the others
//!   └ worker  runs the members and the command, whose orphans the keeper inherits
//! ```

#![expect(unsafe_code, reason = "std can neither fork nor wait for signals")]

use std::os::unix::process::{ExitStatusExt, parent_id};
use std::process::ExitStatus;
use std::ptr::{null, null_mut};

use libc::{SIGCHLD, SIGKILL, c_int, sigset_t};

use super::owners;

/// After these, the front ends only once all is clean. After other signals, the keeper needs a moment longer.
const POLITE_SIGNALS: [c_int; 4] = [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM];

/// Returns in the worker. Once that has ended, all its descendants are killed and `clean_up` runs.
pub fn guard(clean_up: impl Fn()) -> Result<(), String> {
    if std::fs::read_dir("/proc/self/task").map_or(0, Iterator::count) != 1 {
        return Err("chaos needs /proc, and a process that has not started threads".to_owned());
    }
    let (front, signals) = (std::process::id(), block_signals());
    let finish = || {
        owners::kill_descendants();
        clean_up();
    };
    if let Some(keeper) = fork(SIGCHLD)? {
        let (status, received) = wait(keeper, &signals, |signal| (signal != SIGCHLD).then_some(signal));
        if status.signal().is_some() {
            finish();
        }
        // A shell stops its script only if the child has died of the signal.
        unblock(&signals);
        received.into_iter().for_each(|signal| owners::signal(front, signal));
        exit_like(status);
    }
    if let Some(worker) = fork(SIGKILL)? {
        // SAFETY: it takes no pointers.
        unsafe { libc::setpgid(0, 0) };
        // Only `pkill` cares about the name.
        let _ = std::fs::write("/proc/self/comm", "chaos-keeper");
        let must_end = |signal| (signal != SIGCHLD || parent_id() != front).then_some(SIGKILL);
        let (status, _) = wait(worker, &signals, must_end);
        finish();
        exit_like(status);
    }
    unblock(&signals);
    Ok(())
}

/// Returns the child's ID in the parent. The child receives `signal` when the parent ends.
fn fork(signal: c_int) -> Result<Option<u32>, String> {
    let parent = std::process::id();
    owners::adopt_orphans();
    // SAFETY: `guard` has checked that no other thread exists, which could hold a lock.
    let child = u32::try_from(unsafe { libc::fork() });
    let child = child.map_err(|_| format!("cannot start a process: {}", std::io::Error::last_os_error()))?;
    if child == 0 {
        owners::follow_parent(parent, signal);
    }
    Ok((child != 0).then_some(child))
}

/// Waits for a child, and sends it what `pass_on` makes of each signal. Also returns the last signal sent.
fn wait(
    child: u32,
    signals: &sigset_t,
    pass_on: impl Fn(c_int) -> Option<c_int>,
) -> (ExitStatus, Option<c_int>) {
    let (mut status, mut received, mut sent) = (0, SIGCHLD, None);
    // SAFETY: the pointer is to a local variable.
    while unsafe { libc::waitpid(child.cast_signed(), &mut status, libc::WNOHANG) } == 0 {
        // SAFETY: both pointers come from references.
        unsafe { libc::sigwait(signals, &mut received) };
        if let Some(signal) = pass_on(received) {
            owners::signal(child, signal);
            sent = Some(signal);
        }
    }
    (ExitStatus::from_raw(status), sent)
}

fn exit_like(status: ExitStatus) -> ! {
    std::process::exit(status.code().unwrap_or(128 + status.signal().unwrap_or(0)))
}

/// Blocks the signals for [`wait`]. Those that are ignored, as under `nohup`, stay so.
fn block_signals() -> sigset_t {
    // SAFETY: zeros are valid for both structs, and all pointers are null or point to them.
    unsafe {
        let (mut signals, mut action): (sigset_t, libc::sigaction) = std::mem::zeroed();
        libc::sigemptyset(&mut signals);
        libc::signal(SIGCHLD, libc::SIG_DFL);
        for signal in POLITE_SIGNALS.into_iter().chain([SIGCHLD]) {
            libc::sigaction(signal, null(), &mut action);
            if action.sa_sigaction != libc::SIG_IGN {
                libc::sigaddset(&mut signals, signal);
            }
        }
        libc::sigprocmask(libc::SIG_BLOCK, &signals, null_mut());
        signals
    }
}

fn unblock(signals: &sigset_t) {
    // SAFETY: one pointer comes from a reference, and the other may be null.
    unsafe { libc::sigprocmask(libc::SIG_UNBLOCK, signals, null_mut()) };
}
