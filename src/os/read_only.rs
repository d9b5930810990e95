//! Read-only access to the files of a data directory, for `etched util` and the checks before a start.

use std::io;
use std::path::Path;

use super::platform::{self, RawFile};
use crate::runtime::BlockFile;

/// A file that is only read.
#[derive(Debug)]
pub struct ReadOnlyFile(RawFile);

impl ReadOnlyFile {
    pub(super) fn open(path: &Path) -> io::Result<ReadOnlyFile> {
        std::fs::OpenOptions::new().read(true).open(path).map(ReadOnlyFile)
    }
}

impl BlockFile for ReadOnlyFile {
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        platform::read_exact_at(&self.0, offset, buffer)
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
    matches!(platform::try_lock_shared(&file), Err(std::fs::TryLockError::WouldBlock))
}

/// An exclusive lock on a file or folder, which stays as it is. Dropping it releases the lock.
#[derive(Debug)]
pub struct PathLock {
    _file: RawFile,
}

impl PathLock {
    /// `None` if another process holds the lock.
    pub(super) fn take(path: &Path) -> io::Result<Option<PathLock>> {
        if !path.is_file() {
            return Ok(platform::lock_directory(path)?.map(|_file| PathLock { _file }));
        }
        // NFS locks only files that are open for writing.
        let file = std::fs::OpenOptions::new().read(true).write(true).open(path)?;
        match platform::try_lock(&file) {
            Ok(()) => Ok(Some(PathLock { _file: file })),
            Err(std::fs::TryLockError::WouldBlock) => Ok(None),
            Err(std::fs::TryLockError::Error(error)) => Err(error),
        }
    }
}
