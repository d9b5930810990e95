//! A file of the trace as memory. The kernel keeps what the process wrote, also if the process is killed.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use memmap2::MmapRaw;

use super::record::next_record;
use crate::os::disk::allocate;
use crate::os::platform::{self, RawFile};

/// Memory ahead of the last record that the kernel prepares for writes.
const AHEAD_BYTES: usize = 4 * 1024 * 1024;

/// A mapped file of records. Zeros follow the last one.
pub struct Segment {
    map: Arc<MmapRaw>,
    used: usize,
    /// Holds the lock of the file.
    _file: RawFile,
}

impl Segment {
    /// Opens a file with space for `length` bytes, or creates it. Records follow those that it has.
    pub fn open(path: &Path, length: usize) -> io::Result<Segment> {
        let file =
            platform::open_options(0o600).read(true).write(true).create(true).truncate(false).open(path)?;
        platform::try_lock(&file).map_err(|_| io::Error::other("another process writes to it"))?;
        let content = std::fs::read(path)?;
        let used = used_bytes(&content);
        if used == 0 && content.iter().any(|byte| *byte != 0) {
            return Err(io::Error::other("it exists and is not a trace; remove it or specify another file"));
        }
        let length = length.max(used);
        // Removes a torn record. What follows is zeros, and has its space on the disk: a write to memory cannot fail.
        file.set_len(used as u64)?;
        allocate(&file, used as u64..length as u64)?;
        Ok(Segment { map: Arc::new(MmapRaw::map_raw(&file)?), used, _file: file })
    }

    /// Appends records. False if they have no space.
    pub fn append(&mut self, records: &[u8]) -> bool {
        if records.len() > self.map.len() - self.used {
            return false;
        }
        #[expect(unsafe_code, reason = "the bytes from `used` on are in the memory, and in no reference")]
        unsafe {
            self.map.as_mut_ptr().add(self.used).copy_from_nonoverlapping(records.as_ptr(), records.len());
        }
        self.used += records.len();
        true
    }

    /// Whether more than half of the space is used.
    pub fn is_half_full(&self) -> bool {
        self.used > self.map.len() / 2
    }

    /// The memory for the next records.
    pub fn ahead(&self) -> Ahead {
        Ahead { map: self.map.clone(), range: self.used..self.map.len().min(self.used + AHEAD_BYTES) }
    }
}

/// Part of a segment's memory.
pub struct Ahead {
    map: Arc<MmapRaw>,
    range: Range<usize>,
}

impl Ahead {
    /// Lets the kernel prepare the pages for writes, so that no put waits for the file system.
    pub fn prepare(self) {
        platform::populate(&self.map, self.range);
    }
}

/// Length of the records that were written whole.
fn used_bytes(file: &[u8]) -> usize {
    let mut rest = file;
    while next_record(&mut rest).is_some() {}
    file.len() - rest.len()
}
