//! What Linux does not share with macOS.

mod child;
mod huge_pages;
#[cfg(test)]
mod memcmp;
mod memory;
mod notify;
mod page_cache;
mod process;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
mod profile;
mod resolver;
mod scheduler;

pub use child::end_with_this_thread;
pub use huge_pages::defer_huge_pages;
pub use memory::memory;
pub use notify::notify_service_manager;
pub use page_cache::{
    disable_read_ahead, drop_cache, max_write_bytes, populate, read_ahead, read_if_cached, start_writeback,
};
pub use process::{transferred_bytes, usage as process_usage};
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
pub use profile::record as profile_cpu;
pub use resolver::{resolver_file, resolver_settings};
pub use scheduler::prefer_short_slices;

/// The ID of the machine's current boot; 0 without `/proc`.
pub fn boot_id() -> u128 {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    u128::from_str_radix(&id.trim().replace('-', ""), 16).unwrap_or(0)
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub async fn profile_cpu(_: std::time::Duration) -> std::io::Result<crate::runtime::CpuProfile> {
    Err(std::io::ErrorKind::Unsupported.into())
}
