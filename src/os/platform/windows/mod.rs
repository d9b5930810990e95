//! Windows.

mod files;
mod locks;
mod process;
mod signals;
mod socket;

pub use files::*;
pub use locks::*;
pub use process::*;
pub use signals::*;
pub use socket::*;

/// The result of a function that returns zero after an error.
fn check(result: windows_sys::core::BOOL) -> std::io::Result<()> {
    if result == 0 { Err(std::io::Error::last_os_error()) } else { Ok(()) }
}
