//! Panics: a panic is a broken invariant, so it is logged and ends the process, unless a side job contains it.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::PanicHookInfo;

use super::source_path;
use crate::os::{abort, flush_outputs_on_abort, print_error};
use crate::runtime::{SideJob, is_caught, panic_message};

/// Makes every panic end the process by SIGABRT after logging it: a member must not go on without the task that
/// panicked. Panics inside [`crate::runtime::catch`] are handled by its caller instead, and those of a side job are
/// only reported.
pub fn abort_on_panic() {
    flush_outputs_on_abort();
    std::panic::set_hook(Box::new(|panic| {
        let message = message(panic);
        let job = panic_message(panic.payload()).and_then(SideJob::containing);
        if let Some(job) = job {
            job.report_panic(&message);
        } else {
            tracing::error!("fatal: {message}");
            // The log may go elsewhere.
            print_error(&format!("etched: fatal: {message}"));
        }
        // With RUST_BACKTRACE=1.
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            print_error(&backtrace.to_string());
        }
        if job.is_none() && !is_caught() {
            abort();
        }
    }));
}

fn message(panic: &PanicHookInfo<'_>) -> String {
    let text = panic.payload_as_str().unwrap_or("without a message");
    let place = panic.location().map_or_else(String::new, |place| {
        format!(" at {}:{}", source_path::shortened(place.file()), place.line())
    });
    format!("panicked{place}: {text}")
}
