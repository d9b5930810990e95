//! The allocator keeps freed memory until it is busy again, so an idle member would look full after a compaction.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the calls of [`release_memory`].
static RELEASES: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static FOLLOWED: Cell<u64> = const { Cell::new(0) };
}

/// Returns the freed memory of this thread now, and that of others when they [follow](follow_releases).
pub fn release_memory() {
    FOLLOWED.set(RELEASES.fetch_add(1, Ordering::Relaxed) + 1);
    collect();
}

/// Each thread has its own pages, and only it can return them, even if another thread has freed their contents.
pub fn follow_releases() {
    let releases = RELEASES.load(Ordering::Relaxed);
    if FOLLOWED.replace(releases) != releases {
        collect();
    }
}

/// Returns freed memory to the operating system. Has no effect in a program with another allocator.
#[cfg(not(mutants))]
fn collect() {
    mimalloc::collect(true);
}

/// On a small machine, returns freed memory at once. That costs page faults, but the buffers that a flood of large
/// requests frees within the usual delay would use up the reserve.
#[cfg(not(mutants))]
#[expect(unsafe_code, reason = "the function takes no pointer, and only stores a number")]
pub fn fit_allocator() {
    use mimalloc::sys::{mi_option_purge_delay, mi_option_set_default};

    const SMALL_BYTES: u64 = 320 << 20;
    if super::platform::memory().is_some_and(|memory| memory.total_bytes < SMALL_BYTES) {
        // SAFETY: the option is one of mimalloc's own, and any value is valid for it.
        unsafe { mi_option_set_default(mi_option_purge_delay, 0) };
    }
}

#[cfg(mutants)]
pub fn fit_allocator() {}

/// The simulator's copy of the product has no allocator of its own.
#[cfg(mutants)]
fn collect() {}
