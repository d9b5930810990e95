//! The `etched` binary.

#[cfg(mutants)]
compile_error!("the etched binary must not contain mutants");

#[cfg(target_env = "musl")]
#[path = "os/platform/linux/memcmp.rs"]
mod memcmp;

/// The system's allocator took a fifth of the CPU time of a put: it is slow for allocations of a few
/// kilobytes, which the task of each request needs. jemalloc is as fast as mimalloc, but uses more memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    etched::internals::main()
}
