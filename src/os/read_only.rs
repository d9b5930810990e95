//! Read-only access to the files of a data directory, for `etched util` and the checks before a start.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::runtime::{BlockFile, Overlay};

/// A file that is only read.
#[derive(Debug)]
pub struct ReadOnlyFile(#[expect(clippy::disallowed_types, reason = "this is the disk")] std::fs::File);

/// A file whose changes stay in memory.
pub type OverlayFile = Overlay<ReadOnlyFile>;

impl OverlayFile {
    /// Opens an existing file.
    pub fn open(path: &Path) -> io::Result<OverlayFile> {
        Overlay::new(ReadOnlyFile::open(path)?)
    }
}

impl ReadOnlyFile {
    pub(super) fn open(path: &Path) -> io::Result<ReadOnlyFile> {
        std::fs::OpenOptions::new().read(true).open(path).map(ReadOnlyFile)
    }
}

impl BlockFile for ReadOnlyFile {
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }
    fn write_all_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }
    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }
}

/// Whether a process holds a lock on the file `path`. A missing file is not locked.
pub fn is_locked(path: &Path) -> bool {
    let Ok(file) = std::fs::OpenOptions::new().read(true).open(path) else { return false };
    matches!(file.try_lock_shared(), Err(std::fs::TryLockError::WouldBlock))
}

/// An exclusive lock on a file or folder, which stays as it is. Dropping it releases the lock.
#[derive(Debug)]
pub struct PathLock {
    _file: ReadOnlyFile,
}

impl PathLock {
    /// `None` if another process holds the lock.
    pub(super) fn take(path: &Path) -> io::Result<Option<PathLock>> {
        // NFS locks only files that are open for writing.
        let is_file = path.is_file();
        let file = std::fs::OpenOptions::new().read(true).write(is_file).open(path)?;
        match file.try_lock() {
            Err(std::fs::TryLockError::WouldBlock) => Ok(None),
            Err(std::fs::TryLockError::Error(error)) if is_file => Err(error),
            // Some file systems do not lock folders.
            _ => Ok(Some(PathLock { _file: ReadOnlyFile(file) })),
        }
    }
}
