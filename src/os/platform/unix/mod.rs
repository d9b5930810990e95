//! What Linux and macOS share.

#[cfg(any(mutants, target_os = "macos"))]
mod cpu_time;
mod files;
mod open_files;
mod signals;
mod socket;

#[cfg(any(mutants, target_os = "macos"))]
pub use cpu_time::*;
pub use files::*;
pub use open_files::*;
pub use signals::*;
pub use socket::*;

/// The monotonic clock of the machine, in ns. All processes share it, until the machine starts again.
pub fn machine_time() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}
