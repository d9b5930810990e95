//! What macOS does not share with Linux.

use std::mem::MaybeUninit;

use super::{cpu_time, open_file_limit};
use crate::runtime::{MachineMemory, ProcessUsage};

/// Unknown: macOS compresses and swaps memory on demand, so it has no figure for what is available.
pub fn memory() -> Option<MachineMemory> {
    None
}

pub fn process_usage() -> Option<ProcessUsage> {
    let mut info = MaybeUninit::<libc::proc_taskallinfo>::zeroed();
    let size = size_of_val(&info) as libc::c_int;
    #[expect(unsafe_code, reason = "the call writes at most `size` bytes, and any bytes are a valid value")]
    let (written, info) = unsafe {
        let target = info.as_mut_ptr().cast();
        (libc::proc_pidinfo(libc::getpid(), libc::PROC_PIDTASKALLINFO, 0, target, size), info.assume_init())
    };
    (written == size).then_some(ProcessUsage {
        cpu_seconds: cpu_time(libc::RUSAGE_SELF).as_secs_f64(),
        start_seconds: info.pbsd.pbi_start_tvsec as f64,
        resident_bytes: info.ptinfo.pti_resident_size,
        virtual_bytes: info.ptinfo.pti_virtual_size,
        open_files: std::fs::read_dir("/dev/fd").ok()?.count() as u64,
        max_open_files: open_file_limit(),
    })
}
