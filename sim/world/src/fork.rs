//! Copies of a process in the middle of a run. A run has one thread, so a copy goes on as the original would.

use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

/// `None` in the child. The parent waits, and gets the child's standard output and its exit status.
#[expect(unsafe_code, reason = "the standard library cannot fork")]
pub fn fork() -> io::Result<Option<(String, ExitStatus)>> {
    let checked = |result: libc::c_int| if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) };
    let (mut reader, writer) = io::pipe()?;
    // SAFETY: the process has one thread, so the child inherits no lock of another.
    let child = checked(unsafe { libc::fork() })?;
    if child == 0 {
        // SAFETY: both descriptors are open, and the standard output stays so.
        return checked(unsafe { libc::dup2(writer.as_raw_fd(), libc::STDOUT_FILENO) }).map(|_| None);
    }
    drop(writer);
    let (mut output, mut status) = (String::new(), 0);
    reader.read_to_string(&mut output)?;
    // SAFETY: `status` outlives the call.
    checked(unsafe { libc::waitpid(child, &mut status, 0) })?;
    Ok(Some((output, ExitStatus::from_raw(status))))
}

/// Prints whole lines, and exits with 0 in the middle of a run.
#[expect(unsafe_code, reason = "the standard library would drop the thread's world while it runs")]
pub fn exit_with(lines: &str) -> ! {
    print!("{lines}");
    // SAFETY: the call has no preconditions.
    unsafe { libc::_exit(0) }
}
