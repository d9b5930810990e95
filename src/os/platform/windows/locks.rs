//! Locks on files and directories. Windows releases them when their process exits.

use std::fs::TryLockError;
use std::io;
use std::os::windows::io::{AsRawHandle, FromRawHandle};
use std::path::Path;
use std::ptr::null;

use windows_sys::Win32::Foundation::{ERROR_ACCESS_DENIED, ERROR_ALREADY_EXISTS, ERROR_LOCK_VIOLATION};
use windows_sys::Win32::Storage::FileSystem::{
    LOCK_FILE_FLAGS, LOCKFILE_EXCLUSIVE_LOCK, LOCKFILE_FAIL_IMMEDIATELY, LockFileEx,
};
use windows_sys::Win32::System::IO::{OVERLAPPED, OVERLAPPED_0, OVERLAPPED_0_0};
use windows_sys::Win32::System::Threading::CreateMutexW;

use super::check;
use super::files::identity;
use crate::os::platform::RawFile;

pub fn try_lock(file: &RawFile) -> Result<(), TryLockError> {
    lock_last_byte(file, LOCKFILE_EXCLUSIVE_LOCK)
}

pub fn try_lock_shared(file: &RawFile) -> Result<(), TryLockError> {
    lock_last_byte(file, 0)
}

/// Locks are mandatory, so one on the whole file would also block this process's other handles. etcd's database is
/// locked at the same byte, which no file reaches.
fn lock_last_byte(file: &RawFile, flags: LOCK_FILE_FLAGS) -> Result<(), TryLockError> {
    let offset = OVERLAPPED_0 { Anonymous: OVERLAPPED_0_0 { Offset: u32::MAX, OffsetHigh: u32::MAX } };
    let mut at = OVERLAPPED { Anonymous: offset, ..OVERLAPPED::default() };
    let flags = flags | LOCKFILE_FAIL_IMMEDIATELY;
    #[expect(unsafe_code, reason = "the handle is open and synchronous, so the call keeps no pointer")]
    match check(unsafe { LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &raw mut at) }) {
        Err(error) if error.raw_os_error() == Some(ERROR_LOCK_VIOLATION.cast_signed()) => {
            Err(TryLockError::WouldBlock)
        }
        result => result.map_err(TryLockError::Error),
    }
}

/// Directories cannot be locked. Whoever creates the mutex that is named after one holds it, until the handle is closed.
pub fn lock_directory(path: &Path) -> io::Result<Option<RawFile>> {
    let (volume, number) = identity(path)?;
    let name: Vec<u16> = format!("Global\\etched-{volume:x}-{number:x}\0").encode_utf16().collect();
    #[expect(unsafe_code, reason = "the name ends with a zero, and nothing else owns the new handle")]
    let (error, mutex) = unsafe {
        let handle = CreateMutexW(null(), 0, name.as_ptr());
        (io::Error::last_os_error(), (!handle.is_null()).then(|| RawFile::from_raw_handle(handle)))
    };
    match (error.raw_os_error().map(i32::cast_unsigned), mutex) {
        // The mutex of another user cannot be opened.
        (Some(ERROR_ALREADY_EXISTS), _) | (Some(ERROR_ACCESS_DENIED), None) => Ok(None),
        (_, None) => Err(error),
        (_, mutex) => Ok(mutex),
    }
}
