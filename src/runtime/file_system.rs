//! Files at any path, for the code that finds and arranges what operators name in flags.

use std::io;
use std::path::{Path, PathBuf};

use super::{BlockFile, DiskOf, Machine, WallTime};

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File,
    /// A directory.
    Folder,
    /// A symbolic link.
    Link,
    /// A device, pipe or socket.
    Other,
}

/// The metadata of a file, folder or link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStatus {
    /// What it is.
    pub kind: FileKind,
    /// A rename keeps it, and a copy does not.
    pub inode: u64,
    /// `None` if the file system does not record it.
    pub created: Option<WallTime>,
}

/// A machine with a tree of files, as in POSIX. All methods block. A changed name is durable after
/// [`FileSystem::sync_folder`] of its folder.
pub trait FileSystem: Machine {
    /// A file that is open for reading.
    type File: BlockFile;
    /// A file that is open for appending.
    type Appender: io::Write + Send + 'static;
    /// An exclusive lock. Dropping it releases the lock.
    type Lock: Send + 'static;

    /// The status of what `path` leads to. A loop of links is an error of kind `InvalidInput`.
    fn status(&self, path: &Path) -> io::Result<FileStatus>;
    /// The same, but of the link itself if `path` is one.
    fn link_status(&self, path: &Path) -> io::Result<FileStatus>;
    /// The target of a link. Anything else is an error of kind `InvalidInput`.
    fn read_link(&self, path: &Path) -> io::Result<PathBuf>;
    /// `path` from the root on. Does not access it.
    fn absolute(&self, path: &Path) -> io::Result<PathBuf>;
    /// The absolute path of an existing file or folder, without links.
    fn canonical(&self, path: &Path) -> io::Result<PathBuf>;
    /// The paths in a folder, in any order.
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>>;
    /// Opens an existing file.
    fn open_file(&self, path: &Path) -> io::Result<Self::File>;
    /// The content of a file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Creates a file for its owner alone, which must not exist, and syncs its content.
    fn create_file(&self, path: &Path, content: &[u8]) -> io::Result<()>;
    /// Opens a file, or creates it with the permissions `mode`. Also returns its length.
    fn append(&self, path: &Path, mode: u32) -> io::Result<(Self::Appender, u64)>;
    /// Creates a folder and its parents with the permissions `mode`, if they are missing.
    fn create_folder(&self, path: &Path, mode: u32) -> io::Result<()>;
    /// In an offline command, gives a folder that root has created to the owner of the folder above it.
    fn inherit_owner(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }
    /// Creates the link `path`, which must not exist.
    fn create_link(&self, path: &Path, target: &Path) -> io::Result<()>;
    /// Renames anything. Replaces a file, a link or an empty folder.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file or a link.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes an empty folder.
    fn remove_folder(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a folder durable.
    fn sync_folder(&self, path: &Path) -> io::Result<()>;
    /// Makes the content of a file durable, whoever has written it.
    fn sync_file(&self, path: &Path) -> io::Result<()>;
    /// Locks an existing file or folder. `None` if somebody else holds its lock.
    fn lock(&self, path: &Path) -> io::Result<Option<Self::Lock>>;
    /// Whether somebody holds the lock of `path`. A missing file is not locked.
    fn is_locked(&self, path: &Path) -> bool;
    /// A handle of an existing folder. Without `sync` its syncs do nothing.
    fn disk(&self, path: &Path, sync: bool) -> io::Result<DiskOf<Self>>;
}
