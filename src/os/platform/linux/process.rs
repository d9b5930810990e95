//! The resources of this process, from `/proc`.

use std::fs;

use rustix::param::{clock_ticks_per_second, page_size};

use crate::os::platform::open_file_limit;
use crate::runtime::ProcessUsage;

/// Fields of `/proc/self/stat` behind the name, from 0.
const USER_TICKS: usize = 11;
const SYSTEM_TICKS: usize = 12;
const START_TICKS: usize = 19;
const VIRTUAL_BYTES: usize = 20;
const RESIDENT_PAGES: usize = 21;

/// What this process uses now. `None` if the operating system has no `/proc`.
pub fn usage() -> Option<ProcessUsage> {
    let machine = fs::read_to_string("/proc/stat").ok()?;
    let boot_seconds = machine.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
    let open_files = fs::read_dir("/proc/self/fd").ok()?.count() as u64;
    let process = fs::read_to_string("/proc/self/stat").ok()?;
    let usage = parse(&process, boot_seconds, clock_ticks_per_second(), page_size() as u64)?;
    Some(ProcessUsage { open_files, max_open_files: open_file_limit(), ..usage })
}

/// The bytes that this process has read from files, and written to them.
pub fn transferred_bytes() -> Option<(u64, u64)> {
    let counts = fs::read_to_string("/proc/self/io").ok()?;
    let count = |name| counts.lines().find_map(|line| line.strip_prefix(name))?.parse().ok();
    count("rchar: ").zip(count("wchar: "))
}

/// The resident memory alone, which is cheaper to read.
pub(super) fn resident_bytes() -> Option<u64> {
    let process = fs::read_to_string("/proc/self/stat").ok()?;
    Some(parse(&process, 0, clock_ticks_per_second(), page_size() as u64)?.resident_bytes)
}

fn parse(stat: &str, boot_seconds: u64, ticks: u64, page_bytes: u64) -> Option<ProcessUsage> {
    // The name is in parentheses and may hold anything.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let number = |field: usize| fields.get(field)?.parse::<u64>().ok();
    let seconds = |count: u64| count as f64 / ticks as f64;
    Some(ProcessUsage {
        cpu_seconds: seconds(number(USER_TICKS)? + number(SYSTEM_TICKS)?),
        start_seconds: boot_seconds as f64 + seconds(number(START_TICKS)?),
        resident_bytes: number(RESIDENT_PAGES)? * page_bytes,
        virtual_bytes: number(VIRTUAL_BYTES)?,
        ..ProcessUsage::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_of_a_process_is_read() {
        let stat =
            "12 (a) b) S 1 12 12 0 -1 4194560 88 0 0 0 150 50 0 0 20 0 1 0 400 8192 3 18446744073709551615";
        let usage = parse(stat, 1000, 100, 4096).expect("all fields");
        assert_eq!((usage.cpu_seconds, usage.start_seconds), (2.0, 1004.0));
        assert_eq!((usage.virtual_bytes, usage.resident_bytes), (8192, 12288));
        assert_eq!(parse("12 (a) S 1", 0, 100, 4096), None);
        let own = super::usage().expect("Linux");
        assert!(own.open_files > 2 && own.max_open_files >= own.open_files && own.resident_bytes > 1 << 20);
    }
}
