//! What a process takes from the machine besides CPU and memory: writes, descriptors and disk space.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Unit of block counts in Linux.
const SECTOR_BYTES: u64 = 512;

/// The bytes that `iotop` and `pidstat` charge to a process.
pub fn write_bytes(process: u32) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/io")).expect("the process runs");
    let line = text.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    line.and_then(|bytes| bytes.parse().ok()).expect("the kernel counts I/O")
}

/// The bytes that all processes have written to the device of `path`. `None` if it is not on a block device.
pub fn device_bytes(path: &Path) -> Option<u64> {
    let device = path.metadata().ok()?.dev();
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let text = std::fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")).ok()?;
    Some(text.split_whitespace().nth(6)?.parse::<u64>().ok()? * SECTOR_BYTES)
}

/// The resident memory of a process that no file backs.
pub fn anonymous_bytes(process: u32) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/status")).expect("the process runs");
    let line = text.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    line.and_then(|kib| kib.trim().parse::<u64>().ok()).expect("the process has memory") << 10
}

/// Number of open files and connections of a process.
pub fn descriptors(process: u32) -> usize {
    std::fs::read_dir(format!("/proc/{process}/fd")).expect("the process runs").count()
}

/// The disk space of all files below `path`. Links are not followed, and files that disappear meanwhile are skipped.
pub fn disk_bytes(path: &Path) -> u64 {
    match path.symlink_metadata() {
        Ok(folder) if folder.is_dir() => std::fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| disk_bytes(&entry.path()))
            .sum(),
        file => file.map_or(0, |file| file.blocks() * SECTOR_BYTES),
    }
}
