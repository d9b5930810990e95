//! A file of the trace as memory. The kernel keeps what the process wrote, also if the process is killed.

use std::io;
use std::path::Path;
use std::ptr::{NonNull, null_mut};

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap, munmap};

use super::super::disk::allocate;
use super::record::next_record;

#[expect(clippy::disallowed_types, reason = "the trace is outside the data directory")]
type File = std::fs::File;

/// Memory ahead of the last record that the kernel prepares for writes.
const AHEAD_BYTES: usize = 4 * 1024 * 1024;

/// A mapped file of records. Zeros follow the last one.
pub struct Segment {
    start: NonNull<u8>,
    length: usize,
    used: usize,
    /// Holds the lock of the file.
    _file: File,
}

#[expect(unsafe_code, reason = "the memory belongs to the segment alone")]
unsafe impl Send for Segment {}

impl Segment {
    /// Opens a file with space for `length` bytes, or creates it. Records follow those that it has.
    pub fn open(path: &Path, length: usize) -> io::Result<Segment> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        file.try_lock().map_err(|_| io::Error::other("another process writes to it"))?;
        let content = std::fs::read(path)?;
        let used = used_bytes(&content);
        if used == 0 && content.iter().any(|byte| *byte != 0) {
            return Err(io::Error::other("it exists and is no trace; remove it or name another file"));
        }
        let length = length.max(used);
        // Removes a torn record. What follows is zeros, and has its space on the disk: a write to memory cannot fail.
        file.set_len(used as u64)?;
        allocate(&file, used as u64..length as u64)?;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        #[expect(unsafe_code, reason = "the system call makes new memory and changes none")]
        let start = unsafe { mmap(null_mut(), length, access, MapFlags::SHARED, &file, 0) }?;
        let start = NonNull::new(start.cast()).ok_or_else(|| io::Error::other("it has no memory"))?;
        Ok(Segment { start, length, used, _file: file })
    }

    /// Appends records. False if they have no space.
    pub fn append(&mut self, records: &[u8]) -> bool {
        if records.len() > self.length - self.used {
            return false;
        }
        #[expect(unsafe_code, reason = "the bytes from `used` on are in the memory, and in no reference")]
        unsafe {
            let end = self.start.add(self.used);
            end.copy_from_nonoverlapping(NonNull::from(records).cast(), records.len());
        }
        self.used += records.len();
        true
    }

    /// Whether more than half of the space is used.
    pub fn is_half_full(&self) -> bool {
        self.used > self.length / 2
    }

    /// The memory for the next records.
    pub fn ahead(&self) -> Ahead {
        let first = self.used & !(PAGE_BYTES - 1);
        Ahead { start: self.start.as_ptr() as usize + first, length: AHEAD_BYTES.min(self.length - first) }
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        #[expect(unsafe_code, reason = "nothing refers to the memory of a dropped segment")]
        unsafe {
            let _ = munmap(self.start.as_ptr().cast(), self.length);
        }
    }
}

const PAGE_BYTES: usize = 4096;

/// Part of a segment's memory.
pub struct Ahead {
    start: usize,
    length: usize,
}

impl Ahead {
    /// Lets the kernel prepare the pages for writes, so that no put waits for the file system. Has no effect before
    /// Linux 5.14. The segment must still exist.
    pub fn prepare(&self) {
        let start = std::ptr::with_exposed_provenance_mut(self.start);
        #[expect(unsafe_code, reason = "the system call changes no byte")]
        unsafe {
            let _ = madvise(start, self.length, Advice::LinuxPopulateWrite);
        }
    }
}

/// Length of the records that were written whole.
fn used_bytes(file: &[u8]) -> usize {
    let mut rest = file;
    while next_record(&mut rest).is_some() {}
    file.len() - rest.len()
}
