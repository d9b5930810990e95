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

/// The simulator's copy of the product has no allocator of its own.
#[cfg(mutants)]
pub fn release_memory() {}
