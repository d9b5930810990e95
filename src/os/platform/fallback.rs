//! What macOS and Windows do in place of features that only Linux has. None of it affects durability.

use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::time::Duration;

use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use memmap2::MmapRaw;

use super::RawFile;
use crate::runtime::CpuProfile;

pub fn defer_huge_pages() {}

pub fn prefer_short_slices() {}

pub fn disable_read_ahead(_: &RawFile) {}

pub fn read_ahead(_: &RawFile, _: u64, _: u64) {}

pub fn read_if_cached(_: &RawFile, _: u64, _: &mut [u8]) -> bool {
    false
}

pub fn start_writeback(_: &RawFile, _: u64, _: u64) {}

pub fn drop_cache(_: &RawFile) {}

pub fn populate(_: &MmapRaw, _: Range<usize>) {}

pub fn max_write_bytes() -> usize {
    1 << 30
}

pub fn transferred_bytes() -> Option<(u64, u64)> {
    None
}

pub fn boot_id() -> u128 {
    0
}

pub async fn profile_cpu(_: Duration) -> io::Result<CpuProfile> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "CPU profiles are available only on Linux"))
}

pub fn notify_service_manager(_: &OsStr, _: &str) -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "NOTIFY_SOCKET is supported only on Linux"))
}

/// Empty, because the settings are not in a file.
pub fn resolver_file() -> io::Result<Vec<u8>> {
    Ok(Vec::new())
}

pub fn resolver_settings(_: &[u8]) -> io::Result<(ResolverConfig, ResolverOpts)> {
    hickory_resolver::system_conf::read_system_conf()
        .map_err(|error| io::Error::other(format!("cannot read the system's DNS settings: {error}")))
}

/// The child outlives a process that is killed.
pub fn end_with_this_thread(_: &mut std::process::Command) {}
