//! Files, directories, links and locks. On macOS, where fsync stops at the drive's cache, the standard library's
//! `sync_all` and `sync_data` use `F_FULLFSYNC`.

use std::fs::{DirBuilder, Metadata, OpenOptions, TryLockError};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, fsync, statvfs};
use rustix::io::{Errno, retry_on_intr};

use crate::os::platform::{DiskSpace, RawFile};

/// Whether the standard library syncs with `F_FULLFSYNC`.
const HAS_FULL_SYNC: bool = cfg!(target_os = "macos");

/// Options that create a file with the permissions `mode`.
pub fn open_options(mode: u32) -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(mode);
    options
}

/// Creates a directory and its parents with the permissions `mode`, if they are missing.
pub fn create_directory(path: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(mode).create(path)
}

/// Gives what root has created to the owner of its folder, so that an offline command does not lock the service out.
pub fn inherit_owner(path: &Path) -> io::Result<()> {
    let Some(folder) = path.parent().filter(|_| rustix::process::geteuid().is_root()) else { return Ok(()) };
    let folder = Path::new(".").join(folder).metadata()?;
    if folder.uid() == 0 || path.symlink_metadata()?.uid() != 0 {
        return Ok(());
    }
    match lchown(path, Some(folder.uid()), Some(folder.gid())) {
        // Root in a container may lack the capability or the user ID, and is then the service itself.
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::PERM | Errno::INVAL)) => Ok(()),
        changed => changed,
    }
}

/// Whether the file has no name left.
pub fn is_unlinked(file: &RawFile) -> bool {
    file.metadata().is_ok_and(|status| status.nlink() == 0)
}

pub fn read_at(file: &RawFile, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    file.read_at(buffer, offset)
}

pub fn read_exact_at(file: &RawFile, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
    file.read_exact_at(buffer, offset)
}

pub fn write_all_at(file: &RawFile, offset: u64, data: &[u8]) -> io::Result<()> {
    file.write_all_at(data, offset)
}

/// Extends the file by `range` and reserves the space. False if the file system cannot do that.
pub fn reserve(file: &RawFile, range: Range<u64>) -> io::Result<bool> {
    // The signals of a profile interrupt it.
    match retry_on_intr(|| fallocate(file, FallocateFlags::empty(), range.start, range.end - range.start)) {
        // The first two differ only on macOS.
        Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::INVAL].contains(&error) => Ok(false),
        result => Ok(result.map(|()| true)?),
    }
}

/// Whether the file has fewer blocks than its length takes.
pub fn has_holes(file: &RawFile) -> bool {
    file.metadata().is_ok_and(|status| status.blocks() < status.len() / 512)
}

/// Makes the content of a file, or the names in a directory, durable.
pub fn sync_path(path: &Path) -> io::Result<()> {
    sync_all(&RawFile::open(path)?)
}

/// Makes the content and all metadata of a file durable.
pub fn sync_all(file: &RawFile) -> io::Result<()> {
    or_plain_sync(file.sync_all(), HAS_FULL_SYNC, || fsync(file))
}

/// Makes the content and the length of a file durable.
pub fn sync_data(file: &RawFile) -> io::Result<()> {
    or_plain_sync(file.sync_data(), HAS_FULL_SYNC, || fsync(file))
}

/// As in Go, `plain` replaces a full sync that the file system does not support, as on an SMB mount. Any other
/// failure may have lost data, so a second sync must not hide it.
fn or_plain_sync(
    synced: io::Result<()>,
    was_full: bool,
    plain: impl FnMut() -> Result<(), Errno>,
) -> io::Result<()> {
    match synced {
        Err(error) if was_full && Errno::from_io_error(&error) == Some(Errno::NOTSUP) => {
            Ok(retry_on_intr(plain)?)
        }
        synced => synced,
    }
}

/// `None` if the file system of `directory` has no size, like ramfs and some of FUSE.
pub fn disk_space(directory: &Path) -> io::Result<Option<DiskSpace>> {
    let status = match retry_on_intr(|| statvfs(directory)) {
        Err(error) if [Errno::NOSYS, Errno::OPNOTSUPP, Errno::NOTSUP].contains(&error) => return Ok(None),
        status => status?,
    };
    // Free blocks that are not available belong to root.
    let usable_blocks = status.f_blocks.saturating_sub(status.f_bfree.saturating_sub(status.f_bavail));
    let [total_bytes, free_bytes] =
        [usable_blocks, status.f_bavail].map(|it| it.saturating_mul(status.f_frsize));
    Ok((total_bytes > 0).then_some(DiskSpace { total_bytes, free_bytes }))
}

/// A number that a rename keeps and a copy does not. `found` is the status of `path`.
pub fn inode(_path: &Path, found: &Metadata) -> u64 {
    found.ino()
}

/// The standard library has no stable error kind for a loop of links.
pub fn is_link_loop(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ELOOP)
}

pub fn create_link(path: &Path, target: &Path) -> io::Result<()> {
    symlink(target, path)
}

/// Anything but a link is an error of kind `InvalidInput`.
pub fn read_link(path: &Path) -> io::Result<PathBuf> {
    path.read_link()
}

pub fn remove_file_or_link(path: &Path) -> io::Result<()> {
    std::fs::remove_file(path)
}

/// The file that the path of a `file://` URL names.
pub fn path_of_url(path: &str) -> PathBuf {
    path.into()
}

/// Takes an exclusive, advisory lock until the file is closed. It conflicts with the lock of etcd's database.
pub fn try_lock(file: &RawFile) -> Result<(), TryLockError> {
    file.try_lock()
}

pub fn try_lock_shared(file: &RawFile) -> Result<(), TryLockError> {
    file.try_lock_shared()
}

/// Locks a directory until the result is dropped. `None` if someone else holds the lock.
pub fn lock_directory(path: &Path) -> io::Result<Option<RawFile>> {
    let directory = RawFile::open(path)?;
    match directory.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(None),
        // Some file systems do not lock directories.
        _ => Ok(Some(directory)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unsupported_full_sync_is_replaced() {
        let outcome = |synced: Result<(), Errno>, was_full, plain: &[Result<(), Errno>]| {
            let mut plain = plain.iter();
            let result =
                or_plain_sync(synced.map_err(Into::into), was_full, || *plain.next().expect("no sync"));
            result.map_err(|error| Errno::from_io_error(&error).expect("a number"))
        };
        assert_eq!(outcome(Ok(()), true, &[]), Ok(()));
        assert_eq!(outcome(Err(Errno::NOTSUP), true, &[Err(Errno::INTR), Ok(())]), Ok(()));
        assert_eq!(outcome(Err(Errno::NOTSUP), true, &[Err(Errno::IO)]), Err(Errno::IO));
        assert_eq!(outcome(Err(Errno::NOTSUP), false, &[]), Err(Errno::NOTSUP));
        for error in [Errno::IO, Errno::NOSPC, Errno::INVAL] {
            assert_eq!(outcome(Err(error), true, &[]), Err(error));
        }
    }
}
