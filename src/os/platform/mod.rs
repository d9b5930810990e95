//! Everything that differs between Linux, macOS and Windows. Each platform provides the same names, and no other module
//! refers to an operating system. Outside Linux, the scrub cannot drop the page cache first.
//!
//! | | Linux | macOS | Windows |
//! |---|---|---|---|
//! | Make a file durable | `fdatasync`, or `fsync` after a resize | `F_FULLFSYNC`, because `fsync` stops at the drive's cache | `FlushFileBuffers` |
//! | Make a name durable | `fsync` on the directory | `F_FULLFSYNC` on the directory | `FlushFileBuffers` on the directory |
//! | Reserve space | `fallocate` | `F_PREALLOCATE` | extend the file |
//! | Lock a file | `flock` | `flock` | `LockFileEx` on the byte that etcd locks |
//! | Lock a directory | `flock` | `flock` | a mutex named after the directory's ID |

#[cfg(not(any(target_os = "linux", target_os = "macos", windows)))]
compile_error!("Etched supports Linux, macOS and Windows; add this operating system to src/os/platform/");

#[cfg(not(target_os = "linux"))]
mod fallback;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(not(target_os = "linux"))]
pub use fallback::*;
#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(target_os = "macos")]
pub use macos::*;
#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;

/// An open file or directory.
#[expect(clippy::disallowed_types, reason = "this is the disk")]
pub type RawFile = std::fs::File;

/// The space on a volume that this user may use.
pub struct DiskSpace {
    pub total_bytes: u64,
    pub free_bytes: u64,
}
