//! The operating system's files, by path.

use std::fs::{self, Metadata};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use super::read_only::{PathLock, ReadOnlyFile, is_locked};
use super::{OsDisk, OsHost, owner, platform};
use crate::runtime::{FileKind, FileStatus, FileSystem, WallTime};

fn status(path: &Path, found: Metadata) -> FileStatus {
    let kind = match found.file_type() {
        kind if kind.is_file() => FileKind::File,
        kind if kind.is_dir() => FileKind::Folder,
        kind if kind.is_symlink() => FileKind::Link,
        _ => FileKind::Other,
    };
    let age = found.created().ok().and_then(|created| created.duration_since(UNIX_EPOCH).ok());
    let inode = platform::inode(path, &found);
    FileStatus { kind, inode, created: age.map(|age| WallTime(age.as_nanos().cast_signed())) }
}

fn name_loop(error: io::Error) -> io::Error {
    if platform::is_link_loop(&error) { io::Error::new(io::ErrorKind::InvalidInput, error) } else { error }
}

impl FileSystem for OsHost {
    type File = ReadOnlyFile;
    type Appender = Box<dyn Write + Send>;
    type Lock = PathLock;

    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        path.metadata().map(|found| status(path, found)).map_err(name_loop)
    }

    fn link_status(&self, path: &Path) -> io::Result<FileStatus> {
        path.symlink_metadata().map(|found| status(path, found)).map_err(name_loop)
    }

    fn read_link(&self, path: &Path) -> io::Result<PathBuf> {
        platform::read_link(path).map_err(name_loop)
    }

    fn absolute(&self, path: &Path) -> io::Result<PathBuf> {
        std::path::absolute(path)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        path.canonicalize().map_err(name_loop)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        folder.read_dir().map_err(name_loop)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn open_file(&self, path: &Path) -> io::Result<ReadOnlyFile> {
        ReadOnlyFile::open(path).map_err(name_loop)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path).map_err(name_loop)
    }

    fn create_file(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut file = platform::open_options(0o600).write(true).create_new(true).open(path)?;
        owner::inherit_owner(path)?;
        file.write_all(content).and_then(|()| platform::sync_all(&file))
    }

    fn append(&self, path: &Path, mode: u32) -> io::Result<(Self::Appender, u64)> {
        let file = platform::open_options(mode).append(true).create(true).open(path)?;
        let length = file.metadata()?.len();
        Ok((Box::new(file), length))
    }

    fn create_folder(&self, path: &Path, mode: u32) -> io::Result<()> {
        platform::create_directory(path, mode)
    }

    fn inherit_owner(&self, path: &Path) -> io::Result<()> {
        owner::inherit_owner(path)
    }

    fn create_link(&self, path: &Path, target: &Path) -> io::Result<()> {
        platform::create_link(path, target)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        platform::remove_file_or_link(path)
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        platform::sync_path(path)
    }

    fn sync_file(&self, path: &Path) -> io::Result<()> {
        platform::sync_path(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<PathLock>> {
        PathLock::take(path)
    }

    fn is_locked(&self, path: &Path) -> bool {
        is_locked(path)
    }

    fn disk(&self, path: &Path, sync: bool) -> io::Result<OsDisk> {
        OsDisk::open(path, sync)
    }
}
