//! Hints to the page cache. A hint that fails only costs time.

use std::io::IoSliceMut;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::AsRawFd;

use memmap2::MmapRaw;
use rustix::fs::{Advice, fadvise};
use rustix::io::{ReadWriteFlags, preadv2};

use crate::os::platform::RawFile;

/// The alignment and maximum size of one write to the log: a page. Linux caches a larger write in one folio of up to
/// 2 MiB. Each later write to a part of it dirties the whole folio and is charged for it in `/proc/PID/io`, and each sync
/// has to go through it.
pub fn max_write_bytes() -> usize {
    rustix::param::page_size()
}

/// Read-ahead creates large folios too.
pub fn disable_read_ahead(file: &RawFile) {
    let _ = fadvise(file, 0, None, Advice::Random);
}

/// Does not wait, so the disk can work on many ranges at once.
pub fn read_ahead(file: &RawFile, offset: u64, length: u64) {
    // No length would mean the rest of the file.
    if let Some(length) = NonZeroU64::new(length) {
        let _ = fadvise(file, offset, Some(length), Advice::WillNeed);
    }
}

/// Fills `buffer` from the page cache alone. False also if the file system cannot do that.
pub fn read_if_cached(file: &RawFile, offset: u64, buffer: &mut [u8]) -> bool {
    let length = buffer.len();
    preadv2(file, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) == Ok(length)
}

/// Makes the next reads go to the disk.
pub fn drop_cache(file: &RawFile) {
    let _ = fadvise(file, 0, None, Advice::DontNeed);
}

/// Does not wait, so it leaves any error to the next fsync.
#[expect(unsafe_code, reason = "the call takes no pointer, and the descriptor is open")]
pub fn start_writeback(file: &RawFile, offset: u64, length: u64) {
    unsafe {
        libc::sync_file_range(
            file.as_raw_fd(),
            offset.cast_signed(),
            length.cast_signed(),
            libc::SYNC_FILE_RANGE_WRITE,
        )
    };
}

/// Prepares mapped pages for writes. Has no effect before Linux 5.14.
pub fn populate(map: &MmapRaw, range: Range<usize>) {
    let _ = map.advise_range(memmap2::Advice::PopulateWrite, range.start, range.len());
}
