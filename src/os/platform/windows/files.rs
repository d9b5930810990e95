//! Files, directories and links. `sync_all` and `sync_data` use `FlushFileBuffers`, which flushes the drive's cache too.
//! Permissions are ignored: new files inherit the access control list of their directory.

use std::fs::{Metadata, OpenOptions};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, FileTypeExt, OpenOptionsExt};
use std::os::windows::io::AsRawHandle;
use std::path::{Path, PathBuf};
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::ERROR_CANT_RESOLVE_FILENAME;
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, GetFileInformationByHandle,
};

use super::check;
use crate::os::platform::{DiskSpace, RawFile};

pub fn open_options(_mode: u32) -> OpenOptions {
    OpenOptions::new()
}

pub fn create_directory(path: &Path, _mode: u32) -> io::Result<()> {
    std::fs::create_dir_all(path)
}

/// New files inherit the access rights of their folder anyway.
pub fn inherit_owner(_path: &Path) -> io::Result<()> {
    Ok(())
}

/// Never, because a deleted file may keep its name while it is open.
pub fn is_unlinked(_file: &RawFile) -> bool {
    false
}

pub fn read_at(file: &RawFile, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    file.seek_read(buffer, offset)
}

pub fn read_exact_at(file: &RawFile, mut offset: u64, mut buffer: &mut [u8]) -> io::Result<()> {
    while !buffer.is_empty() {
        match file.seek_read(buffer, offset)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            read => (offset, buffer) = (offset + read as u64, &mut buffer[read..]),
        }
    }
    Ok(())
}

pub fn write_all_at(file: &RawFile, mut offset: u64, mut data: &[u8]) -> io::Result<()> {
    while !data.is_empty() {
        match file.seek_write(data, offset)? {
            0 => return Err(ErrorKind::WriteZero.into()),
            written => (offset, data) = (offset + written as u64, &data[written..]),
        }
    }
    Ok(())
}

/// NTFS allocates the space when the length grows, unless the file is sparse or compressed.
pub fn reserve(file: &RawFile, range: Range<u64>) -> io::Result<bool> {
    file.set_len(range.end).map(|()| true)
}

/// A flush needs write access, and only this flag opens a directory.
pub fn sync_path(path: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?.sync_all()
}

pub fn sync_all(file: &RawFile) -> io::Result<()> {
    file.sync_all()
}

pub fn sync_data(file: &RawFile) -> io::Result<()> {
    file.sync_data()
}

/// Windows makes no file sparse unless it is asked to.
pub fn has_holes(_: &RawFile) -> bool {
    false
}

pub fn disk_space(directory: &Path) -> io::Result<Option<DiskSpace>> {
    // The path of a network share must end with a separator.
    let path: Vec<u16> = directory.join("").as_os_str().encode_wide().chain([0]).collect();
    let (mut free_bytes, mut total_bytes) = (0, 0);
    #[expect(unsafe_code, reason = "the path ends with a zero, and the last result is optional")]
    check(unsafe {
        GetDiskFreeSpaceExW(path.as_ptr(), &raw mut free_bytes, &raw mut total_bytes, null_mut())
    })?;
    Ok((total_bytes > 0).then_some(DiskSpace { total_bytes, free_bytes }))
}

/// The serial number of the volume, and the number of the file on it.
pub(super) fn identity(path: &Path) -> io::Result<(u32, u64)> {
    let file = OpenOptions::new().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?;
    let mut info = BY_HANDLE_FILE_INFORMATION::default();
    #[expect(unsafe_code, reason = "the handle is open, and the call writes only to the struct")]
    check(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut info) })?;
    Ok((info.dwVolumeSerialNumber, u64::from(info.nFileIndexHigh) << 32 | u64::from(info.nFileIndexLow)))
}

pub fn inode(path: &Path, _found: &Metadata) -> u64 {
    identity(path).map_or(0, |(_, number)| number)
}

pub fn is_link_loop(error: &io::Error) -> bool {
    error.raw_os_error() == Some(ERROR_CANT_RESOLVE_FILENAME.cast_signed())
}

/// Links are junctions, because symbolic links need a privilege. A junction leads to the absolute path of a directory.
pub fn create_link(path: &Path, target: &Path) -> io::Result<()> {
    if target.is_relative() {
        return Err(io::Error::new(ErrorKind::Unsupported, "a junction needs an absolute path"));
    }
    junction::create(target, path)
}

pub fn read_link(path: &Path) -> io::Result<PathBuf> {
    if path.symlink_metadata()?.is_symlink() { path.read_link() } else { Err(ErrorKind::InvalidInput.into()) }
}

/// A link to a directory counts as a directory.
pub fn remove_file_or_link(path: &Path) -> io::Result<()> {
    match path.symlink_metadata()?.file_type().is_symlink_dir() {
        true => std::fs::remove_dir(path),
        false => std::fs::remove_file(path),
    }
}

/// `file:///C:/backup` names `C:/backup`.
pub fn path_of_url(path: &str) -> PathBuf {
    path.strip_prefix('/').filter(|rest| Path::new(rest).is_absolute()).unwrap_or(path).into()
}
