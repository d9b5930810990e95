//! The allocator keeps freed memory until it is busy again, so an idle member would look full after a compaction.

/// Returns freed memory to the operating system. Has no effect in a program with another allocator.
#[cfg(not(mutants))]
#[expect(unsafe_code, reason = "the function takes no pointer, and any thread may call it at any time")]
pub fn release_memory() {
    // Links the library.
    use mimalloc as _;
    unsafe extern "C" {
        safe fn mi_collect(force: bool);
    }
    mi_collect(true);
}

/// On a small machine, returns freed memory at once. That costs page faults, but the buffers that a flood of large
/// requests frees within the usual delay would use up the reserve.
#[cfg(not(mutants))]
#[expect(unsafe_code, reason = "the function takes no pointer, and only stores a number")]
pub fn fit_allocator() {
    use std::ffi::{c_int, c_long};

    const SMALL_BYTES: u64 = 320 << 20;
    /// `mi_option_purge_delay`. mimalloc keeps the numbers of its options.
    const PURGE_DELAY: c_int = 15;
    unsafe extern "C" {
        safe fn mi_option_set_default(option: c_int, value: c_long);
    }
    if super::platform::memory().is_some_and(|memory| memory.total_bytes < SMALL_BYTES) {
        mi_option_set_default(PURGE_DELAY, 0);
    }
}

#[cfg(mutants)]
pub fn fit_allocator() {}

/// The simulator's copy of the product has no allocator of its own.
#[cfg(mutants)]
pub fn release_memory() {}
