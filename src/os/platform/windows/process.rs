//! The clock and memory of the machine, and the resources of this process.

use std::io;

use windows_sys::Win32::Foundation::FILETIME;
use windows_sys::Win32::System::Performance::{QueryPerformanceCounter, QueryPerformanceFrequency};
use windows_sys::Win32::System::ProcessStatus::{GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS};
use windows_sys::Win32::System::SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, GetProcessHandleCount, GetProcessTimes};

use super::check;
use crate::runtime::{MachineMemory, ProcessUsage};

/// The fixed limit on a process's handles.
const MAX_HANDLES: u64 = 1 << 24;
/// From 1601, where a `FILETIME` begins, to 1970.
const SECONDS_TO_UNIX_EPOCH: f64 = 11_644_473_600.0;

/// The monotonic clock of the machine, in ns. All processes share it, until the machine starts again.
pub fn machine_time() -> u64 {
    let (mut ticks, mut per_second) = (0, 1);
    #[expect(unsafe_code, reason = "both calls write one number, and cannot fail")]
    unsafe {
        QueryPerformanceCounter(&raw mut ticks);
        QueryPerformanceFrequency(&raw mut per_second);
    }
    (i128::from(ticks) * 1_000_000_000 / i128::from(per_second)) as u64
}

/// Returns the limit on handles, which cannot be raised.
pub fn raise_open_file_limit() -> io::Result<u64> {
    Ok(MAX_HANDLES)
}

pub fn memory() -> Option<MachineMemory> {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    #[expect(unsafe_code, reason = "the call writes only to the struct, which has its own size")]
    check(unsafe { GlobalMemoryStatusEx(&raw mut status) }).ok()?;
    Some(MachineMemory { total_bytes: status.ullTotalPhys, available_bytes: status.ullAvailPhys })
}

pub fn process_usage() -> Option<ProcessUsage> {
    let [mut start, mut exit, mut kernel, mut user] = [FILETIME::default(); 4];
    let (mut memory, mut handles) = (PROCESS_MEMORY_COUNTERS::default(), 0);
    #[expect(unsafe_code, reason = "the calls write only to these variables")]
    unsafe {
        let own = GetCurrentProcess();
        check(GetProcessTimes(own, &raw mut start, &raw mut exit, &raw mut kernel, &raw mut user)).ok()?;
        check(GetProcessMemoryInfo(own, &raw mut memory, size_of_val(&memory) as u32)).ok()?;
        check(GetProcessHandleCount(own, &raw mut handles)).ok()?;
    }
    Some(ProcessUsage {
        cpu_seconds: seconds(kernel) + seconds(user),
        start_seconds: seconds(start) - SECONDS_TO_UNIX_EPOCH,
        resident_bytes: memory.WorkingSetSize as u64,
        virtual_bytes: memory.PagefileUsage as u64,
        open_files: handles.into(),
        max_open_files: MAX_HANDLES,
    })
}

fn seconds(time: FILETIME) -> f64 {
    (u64::from(time.dwHighDateTime) << 32 | u64::from(time.dwLowDateTime)) as f64 / 1e7
}
