//! Durable storage: one directory and its files.
//!
//! A write is durable after `sync` of the file. A created, renamed or removed name is durable after
//! `sync_dir` of its folder. After a failed sync, what was written since the last good one is unknown, even if a later
//! sync succeeds. So the node must stop and recover, or write all of it again if the disk was only full.
//! Paths are relative to the directory and use `/`; `..` and absolute paths are errors.

mod overlay;

pub use overlay::Overlay;

use std::future::Future;
use std::io;

/// How [`Disk::open`] and [`Disk::block_file`] open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Opens a file for reading and writing, and creates it if it is missing.
    Create,
    /// Creates a file, which must not exist, for reading and writing.
    CreateNew,
}

/// How a file leaves its name in [`Disk::vacate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure<'a> {
    /// As in [`Disk::rename`], to this path.
    Rename(&'a str),
    /// As in [`Disk::remove`].
    Remove,
    /// As in [`Disk::remove_gradually`].
    RemoveGradually,
}

impl Departure<'_> {
    /// Renames or removes the file `path`, and leaves nothing in its place.
    pub(crate) async fn carry_out(self, disk: &impl Disk, path: &str) -> io::Result<()> {
        match self {
            Departure::Rename(to) => disk.rename(path, to).await,
            Departure::Remove => disk.remove(path).await,
            Departure::RemoveGradually => disk.remove_gradually(path).await,
        }
    }
}

/// An open file with asynchronous operations.
#[expect(clippy::len_without_is_empty, reason = "the length is asked of the disk and may fail")]
pub trait File: Clone + Send + Sync + 'static {
    /// Reads `length` bytes from `offset`, or fewer at the end of the file.
    fn read_at(&self, offset: u64, length: usize) -> impl Future<Output = io::Result<Vec<u8>>> + Send;
    /// Writes `data` at `offset`, then syncs the file. The file grows if needed.
    fn write_sync(
        &self,
        offset: u64,
        data: impl AsRef<[u8]> + Send + 'static,
    ) -> impl Future<Output = io::Result<()>> + Send;
    /// Sets the length, filling with zeros. Durable after the next `write_sync`.
    fn set_len(&self, length: u64) -> impl Future<Output = io::Result<()>> + Send;
    /// The length in bytes.
    fn len(&self) -> impl Future<Output = io::Result<u64>> + Send;
}

/// An open file with blocking operations, for redb. Use it inside [`super::Runtime::spawn_blocking`]. The
/// simulator can crash the node at any operation, also inside a commit.
#[expect(clippy::len_without_is_empty, reason = "the length is asked of the disk and may fail")]
pub trait BlockFile: std::fmt::Debug + Send + Sync + 'static {
    /// Fills `buffer` from `offset`; short reads are an error.
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// The same if the operating system has the bytes in memory, and false otherwise. Does not wait for the disk.
    fn read_if_cached(&self, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }
    /// Writes all of `data` at `offset`.
    fn write_all_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Sets the length, filling with zeros.
    fn set_len(&self, length: u64) -> io::Result<()>;
    /// Makes contents and length durable.
    fn sync(&self) -> io::Result<()>;
    /// The length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Gives up what the operating system has cached of the synced content, so that reads come from the disk.
    fn drop_cache(&self) {}
    /// Starts to write these bytes to the disk, so that the next sync is shorter. Makes nothing durable.
    fn start_writeback(&self, _offset: u64, _length: u64) {}
    /// Starts to fetch these bytes from the disk, because they will be read soon.
    fn read_ahead(&self, _offset: u64, _length: u64) {}
}

/// Whether an operation failed because the disk is full. It may be repeated later, a sync only together with its writes.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether the operating system has refused an operation, and so has lost nothing: the disk is full, a permission is
/// missing, or a limit is reached. If it was no sync, it may be repeated later.
pub(crate) fn is_refusal(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, OutOfMemory, PermissionDenied, ReadOnlyFilesystem};
    is_disk_full(error)
        || is_out_of_descriptors(error)
        || matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | FileTooLarge | OutOfMemory)
}

fn is_out_of_descriptors(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

/// Whether [`Disk::sync_dir`] has failed to open the folder, and so has not attempted the sync.
pub(crate) fn is_unopened(error: &io::Error) -> bool {
    is_out_of_descriptors(error) || error.kind() == io::ErrorKind::PermissionDenied
}

/// Writes a small file atomically: a temporary file, a rename and a sync of the directory.
pub async fn replace_file<D: Disk>(disk: &D, name: &str, content: Vec<u8>) -> io::Result<()> {
    let temporary = format!("{name}.tmp");
    let file = disk.open(&temporary, OpenMode::Create).await?;
    file.set_len(0).await?;
    file.write_sync(0, content).await?;
    disk.rename(&temporary, name).await?;
    disk.sync_dir("").await
}

/// The names in a folder; none if it is missing. Any other error says nothing about the folder's content.
pub(crate) async fn names_in(disk: &impl Disk, folder: &str) -> io::Result<Vec<String>> {
    match disk.list(folder).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed,
    }
}

/// The smallest volume for a data directory or a log. Its [part](fit_to_volume) holds a request of the usual maximum size.
pub(crate) const MIN_VOLUME_BYTES: u64 = 32_000_000;

/// `bytes`, or a sixteenth of the volume of `folder` if that is less. Segments, tables and the levels of free space all
/// follow this, so that a member's own overhead leaves room for data on any volume.
pub(crate) async fn fit_to_volume(disk: &impl Disk, folder: &str, bytes: u64) -> u64 {
    const VOLUME_PART: u64 = 16;
    const BLOCK_BYTES: u64 = 4096;
    let part = disk.volume_bytes(folder).await.max(MIN_VOLUME_BYTES) / VOLUME_PART;
    bytes.min(part - part % BLOCK_BYTES)
}

/// A directory of one node.
pub trait Disk: Clone + Send + Sync + 'static {
    /// A file with asynchronous operations.
    type File: File;
    /// A file with blocking operations.
    type BlockFile: BlockFile;

    /// Opens a file.
    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<Self::File>> + Send;
    /// Opens a file for blocking use. Blocks.
    fn block_file(&self, path: &str, mode: OpenMode) -> io::Result<Self::BlockFile>;
    /// Renames a file, replacing an existing one. Durable after `sync_dir` of both folders.
    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + Send;
    /// Removes a file, or an empty folder. Durable after `sync_dir` of its folder.
    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send;
    /// Removes a file, but may free its space later and in steps, so that syncs do not wait for that. Handles that are
    /// still open may see it shrink.
    fn remove_gradually(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send {
        self.remove(path)
    }
    /// Renames or removes a file, and at once creates an empty one under its name if it can. A crash may keep the first
    /// step alone.
    fn vacate(&self, path: &str, departure: Departure<'_>) -> impl Future<Output = io::Result<()>> + Send {
        async move {
            departure.carry_out(self, path).await?;
            let _ = self.open(path, OpenMode::CreateNew).await;
            Ok(())
        }
    }
    /// Creates a folder and its parents if they are missing.
    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send;
    /// Lists the names in a folder, sorted. A missing folder is an error of kind `NotFound`.
    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + Send;
    /// Makes created, renamed and removed names of a folder durable. `""` is the root.
    fn sync_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send;
    /// A handle of the folder `path`, with its own I/O thread in production.
    fn subdirectory(&self, path: &str) -> Self;
    /// Takes the exclusive lock on file `path`; `WouldBlock` when another process holds it. The
    /// lock is held until the last clone of this handle drops.
    fn lock(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send;
    /// Free space for files in a folder; `u64::MAX` if the file system does not say. `""` is the root.
    fn free_bytes(&self, path: &str) -> impl Future<Output = io::Result<u64>> + Send;
    /// The size of the volume of a folder; `u64::MAX` if it is unknown.
    fn volume_bytes(&self, _path: &str) -> impl Future<Output = u64> + Send {
        std::future::ready(u64::MAX)
    }
    /// The directory's path, for messages.
    fn display(&self) -> String;
}
