//! Transparent huge pages, which the allocator asks for. They save about a tenth of the CPU time, but their unused
//! parts add 30 MiB to the resident memory. So a process goes without them while it or its memory limit is small.

use std::time::Duration;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

use super::memory::memory;
use super::process::resident_bytes;
use crate::runtime::SideJob;

/// Resident memory from which on huge pages are used.
const LARGE_BYTES: u64 = 256 << 20;
/// With less memory, their unused parts would take much of the reserve.
const MIN_MEMORY_BYTES: u64 = 2 << 30;
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Turns huge pages off for this process until it is large. Does nothing if they are off already.
#[expect(clippy::disallowed_methods, reason = "this thread belongs to the process, not to a member")]
pub fn defer_huge_pages() {
    if transparent_huge_pages_are_disabled() != Ok(false) || disable_transparent_huge_pages(true).is_err() {
        return;
    }
    if memory().is_some_and(|memory| memory.total_bytes < MIN_MEMORY_BYTES) {
        return;
    }
    // After an error the process stays without them, which is only slower.
    let _ = std::thread::Builder::new().name("huge-pages".to_owned()).spawn(|| {
        SideJob::Space.adopt_thread();
        while resident_bytes().is_none_or(|bytes| bytes < LARGE_BYTES) {
            std::thread::sleep(CHECK_INTERVAL);
        }
        disable_transparent_huge_pages(false)
    });
}
