//! Printing. The macros of std panic if a write fails, as it does once `head` has closed the pipe.

use std::fmt::Arguments;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Shadows std's in the whole crate, so that no command can forget it.
macro_rules! println {
    () => { $crate::stdout::print_line(format_args!("")) };
    ($($text:tt)*) => { $crate::stdout::print_line(format_args!($($text)*)) };
}

/// With `2>&1`, standard error is the same pipe. A lost diagnostic must not change the exit code.
macro_rules! eprintln {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stderr(), $($text)*);
    }};
}

struct WriteFailed(io::Error);

/// Unwinds to [`until_write_fails`] instead of exiting, so that destructors stop the command's child processes.
pub(crate) fn print_line(line: Arguments<'_>) {
    if let Err(error) = writeln!(io::stdout(), "{line}") {
        resume_unwind(Box::new(WriteFailed(error)));
    }
}

/// Runs a command that prints only on this thread.
pub(crate) fn until_write_fails<T>(command: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(command)).map_err(|payload| match payload.downcast::<WriteFailed>() {
        Ok(failed) => failed.0,
        Err(panic) => resume_unwind(panic),
    })
}
