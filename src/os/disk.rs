//! Files and directories.

use std::io;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::io_threads::IoThreads;
use super::platform::{self, RawFile};
use super::{gradual_removal, owner};
use crate::runtime::{BlockFile, Departure, Disk, File, OpenMode, lock};

/// Zeros written ahead of the data in an allocated file, see [`OpenFile::write`].
const ZEROS_BYTES: usize = 1024 * 1024;
/// No zeros are written ahead once the average write reaches this size. Zeros double the bytes written, while the
/// metadata update that they avoid costs about this many bytes per sync.
const LARGE_WRITE_BYTES: usize = 8 * 1024;
static ZEROS: [u8; ZEROS_BYTES] = [0; ZEROS_BYTES];

/// A directory and its I/O threads. Clones share them.
#[derive(Clone)]
pub struct OsDisk(Arc<Directory>);

struct Directory {
    root: PathBuf,
    threads: IoThreads,
    /// The lock file. The lock is held until the last clone is dropped.
    lock: Mutex<Option<RawFile>>,
    /// False with `--unsafe-no-fsync`: syncs do nothing.
    sync: bool,
    /// Keeps the lock of the parent directory, which protects this one.
    _parent: Option<OsDisk>,
}

impl OsDisk {
    /// Opens the directory `root`. Creates it and its parents if they are missing, durably.
    pub fn open(root: &Path, sync: bool) -> io::Result<OsDisk> {
        let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
        let missing: Vec<&Path> = root.ancestors().take_while(is_missing).collect();
        create_private(root)?;
        for created in missing.into_iter().rev().filter(|_| sync) {
            let parent = created.parent().filter(|parent| !parent.as_os_str().is_empty());
            platform::sync_path(parent.unwrap_or(Path::new(".")))?;
        }
        OsDisk::at(root.to_path_buf(), sync)
    }

    pub(super) fn at(root: PathBuf, sync: bool) -> io::Result<OsDisk> {
        let threads = IoThreads::start()?;
        Ok(OsDisk(Arc::new(Directory { root, threads, lock: Mutex::new(None), sync, _parent: None })))
    }

    fn path(&self, path: &str) -> io::Result<PathBuf> {
        let is_inside = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
        if !is_inside {
            let message = format!("{path:?} is not a relative path inside the data directory");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        Ok(self.0.root.join(path))
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.0.threads.run(work).await
    }
}

/// Creates a folder and those above it for this user alone, because the data includes secrets.
fn create_private(path: impl AsRef<Path>) -> io::Result<()> {
    platform::create_directory(path.as_ref(), 0o700)
}

fn open(path: &Path, mode: OpenMode) -> io::Result<RawFile> {
    let mut options = platform::open_options(0o600);
    options.read(true);
    match mode {
        OpenMode::Read => {}
        OpenMode::Write => drop(options.write(true)),
        OpenMode::Create => drop(options.write(true).create(true)),
        OpenMode::CreateNew => drop(options.write(true).create_new(true)),
    }
    let file = options.open(path)?;
    if matches!(mode, OpenMode::Create | OpenMode::CreateNew) && file.metadata()?.len() == 0 {
        owner::inherit_owner(path)?;
    }
    Ok(file)
}

/// Takes space on the disk for `range`, which begins at the end of the file.
pub(super) fn allocate(file: &RawFile, range: Range<u64>) -> io::Result<()> {
    if platform::reserve(file, range.clone())? {
        return Ok(());
    }
    range.clone().step_by(ZEROS_BYTES).try_for_each(|offset| {
        write_pages(file, offset, &ZEROS[..(range.end - offset).min(ZEROS_BYTES as u64) as usize])
    })
}

/// Writes in aligned parts of at most [`platform::max_write_bytes`].
fn write_pages(file: &RawFile, mut offset: u64, mut data: &[u8]) -> io::Result<()> {
    let page_bytes = platform::max_write_bytes();
    while !data.is_empty() {
        let (page, rest) = data.split_at(data.len().min(page_bytes - (offset % page_bytes as u64) as usize));
        platform::write_all_at(file, offset, page)?;
        (offset, data) = (offset + page.len() as u64, rest);
    }
    Ok(())
}

/// An open file.
struct OpenFile {
    raw: RawFile,
    /// Whether the length changed since the last sync.
    resized: AtomicBool,
    sync: bool,
    /// The allocated range of the file without data. It reads as zeros.
    unwritten: Mutex<Range<u64>>,
    /// A moving average of the sizes of writes.
    typical_bytes: AtomicUsize,
}

impl OpenFile {
    fn new(raw: RawFile, sync: bool) -> Self {
        let (resized, typical_bytes) = (AtomicBool::new(true), AtomicUsize::new(0));
        OpenFile { raw, resized, sync, unwritten: Mutex::new(0..0), typical_bytes }
    }

    /// Writes `data`, and zeros after it once every [`ZEROS_BYTES`]. The first write to an allocated block
    /// changes the file's metadata, which the next sync has to write as well. Writing zeros ahead makes
    /// such syncs rare. Large writes skip the zeros, see [`LARGE_WRITE_BYTES`].
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let end = offset + data.len() as u64;
        let mut unwritten = lock(&self.unwritten);
        let typical_bytes = (self.typical_bytes.load(Ordering::Relaxed) * 63 + data.len()) / 64;
        self.typical_bytes.store(typical_bytes.min(4 * LARGE_WRITE_BYTES), Ordering::Relaxed);
        if unwritten.contains(&end) && typical_bytes >= LARGE_WRITE_BYTES {
            unwritten.start = end;
        } else if unwritten.contains(&end) {
            let zeros_end = unwritten.end.min(end + ZEROS_BYTES as u64);
            unwritten.start = zeros_end;
            write_pages(&self.raw, end, &ZEROS[..usize::try_from(zeros_end - end).unwrap_or(0)])?;
        } else if unwritten.contains(&offset) {
            *unwritten = 0..0;
        }
        write_pages(&self.raw, offset, data)
    }

    fn sync(&self) -> io::Result<()> {
        if !self.sync {
            return Ok(());
        }
        // fdatasync covers data and length. After an allocation, fsync also writes the state of the blocks.
        if self.resized.swap(false, Ordering::AcqRel) {
            platform::sync_all(&self.raw).inspect_err(|_| self.resized.store(true, Ordering::Release))
        } else {
            platform::sync_data(&self.raw)
        }
    }

    /// Grows the file by allocating blocks, so that later writes change less metadata. Shrinks it by
    /// truncation.
    fn set_len(&self, length: u64) -> io::Result<()> {
        self.resized.store(true, Ordering::Release);
        let now = self.raw.metadata()?.len();
        *lock(&self.unwritten) = 0..0;
        if length >= now && platform::has_holes(&self.raw) {
            // A copy of a file lacks the blocks that were only allocated. A later write reports a lack of space.
            let _ = platform::reserve(&self.raw, 0..now);
        }
        if length <= now {
            return self.raw.set_len(length);
        }
        allocate(&self.raw, now..length)?;
        *lock(&self.unwritten) = now..length;
        Ok(())
    }
}

/// An open file. Its operations run on the I/O threads of the directory.
#[derive(Clone)]
pub struct OsFile {
    file: Arc<OpenFile>,
    threads: IoThreads,
}

impl OsFile {
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&OpenFile) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let file = self.file.clone();
        self.threads.run(move || work(&file)).await
    }
}

impl File for OsFile {
    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let file = self.file.clone();
        self.threads
            .read(move || {
                let mut buffer = vec![0; length];
                let mut filled = 0;
                while filled < length {
                    match platform::read_at(&file.raw, offset + filled as u64, &mut buffer[filled..])? {
                        0 => break,
                        read => filled += read,
                    }
                }
                buffer.truncate(filled);
                Ok(buffer)
            })
            .await
    }

    async fn write_sync(&self, offset: u64, data: impl AsRef<[u8]> + Send + 'static) -> io::Result<()> {
        self.run(move |file| {
            file.write(offset, data.as_ref())?;
            file.sync()
        })
        .await
    }

    async fn set_len(&self, length: u64) -> io::Result<()> {
        self.run(move |file| file.set_len(length)).await
    }

    async fn len(&self) -> io::Result<u64> {
        self.run(|file| Ok(file.raw.metadata()?.len())).await
    }
}

/// An open file with blocking operations, which run on the caller's thread.
pub struct OsBlockFile(OpenFile);

impl std::fmt::Debug for OsBlockFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "OsBlockFile({:?})", self.0.raw)
    }
}

impl BlockFile for OsBlockFile {
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        platform::read_exact_at(&self.0.raw, offset, buffer)
    }

    fn read_if_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        platform::read_if_cached(&self.0.raw, offset, buffer)
    }

    fn write_all_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        platform::write_all_at(&self.0.raw, offset, data)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.resized.store(true, Ordering::Release);
        self.0.raw.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.raw.metadata()?.len())
    }

    fn start_writeback(&self, offset: u64, length: u64) {
        platform::start_writeback(&self.0.raw, offset, length);
    }

    fn read_ahead(&self, offset: u64, length: u64) {
        platform::read_ahead(&self.0.raw, offset, length);
    }

    fn drop_cache(&self) {
        platform::drop_cache(&self.0.raw);
    }
}

impl Disk for OsDisk {
    type File = OsFile;
    type BlockFile = OsBlockFile;

    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<OsFile> {
        let (path, sync) = (self.path(path)?, self.0.sync);
        let file = self.run(move || Ok(OpenFile::new(open(&path, mode)?, sync))).await?;
        if mode != OpenMode::Read {
            platform::disable_read_ahead(&file.raw);
        }
        Ok(OsFile { file: Arc::new(file), threads: self.0.threads.clone() })
    }

    fn block_file(&self, path: &str, mode: OpenMode) -> io::Result<OsBlockFile> {
        Ok(OsBlockFile(OpenFile::new(open(&self.path(path)?, mode)?, self.0.sync)))
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.path(from)?, self.path(to)?);
        self.run(move || std::fs::rename(from, to)).await
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        self.run(move || if path.is_dir() { std::fs::remove_dir(path) } else { std::fs::remove_file(path) })
            .await
    }

    async fn remove_gradually(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        self.run(move || gradual_removal::remove(&path)).await
    }

    /// One job, so that the name is missing only between two system calls.
    async fn vacate(&self, path: &str, departure: Departure<'_>) -> io::Result<()> {
        let (path, is_gradual) = (self.path(path)?, departure == Departure::RemoveGradually);
        let target = if let Departure::Rename(to) = departure { Some(self.path(to)?) } else { None };
        self.run(move || {
            // Freeing a file takes long, and must wait until its name is back.
            let freed = open(target.as_ref().unwrap_or(&path), OpenMode::Read);
            match target {
                Some(target) => std::fs::rename(&path, target)?,
                None if is_gradual => gradual_removal::remove(&path)?,
                None => std::fs::remove_file(&path)?,
            }
            drop(open(&path, OpenMode::CreateNew));
            drop(freed);
            Ok(())
        })
        .await
    }

    async fn create_dir(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        self.run(move || create_private(&path).and_then(|()| owner::inherit_owner(&path))).await
    }

    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let path = self.path(path)?;
        self.run(move || {
            let entries = std::fs::read_dir(path)?;
            let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
            let mut names = names.collect::<io::Result<Vec<_>>>()?;
            names.sort();
            Ok(names)
        })
        .await
    }

    async fn sync_dir(&self, path: &str) -> io::Result<()> {
        let (path, sync) = (self.path(path)?, self.0.sync);
        self.run(move || if sync { platform::sync_path(&path) } else { Ok(()) }).await
    }

    fn subdirectory(&self, path: &str) -> OsDisk {
        let (root, threads, sync) = (self.0.root.join(path), self.0.threads.for_subdirectory(), self.0.sync);
        OsDisk(Arc::new(Directory {
            root,
            threads,
            lock: Mutex::new(None),
            sync,
            _parent: Some(self.clone()),
        }))
    }

    async fn lock(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        let file = self
            .run(move || {
                let file = open(&path, OpenMode::Create)?;
                platform::try_lock(&file)?;
                Ok(file)
            })
            .await?;
        *lock(&self.0.lock) = Some(file);
        Ok(())
    }

    async fn free_bytes(&self, path: &str) -> io::Result<u64> {
        let path = self.path(path)?;
        let space = self.run(move || platform::disk_space(&path)).await?;
        Ok(space.map_or(u64::MAX, |space| space.free_bytes))
    }

    async fn volume_bytes(&self, path: &str) -> u64 {
        let path = self.path(path);
        let space = self.run(move || platform::disk_space(&path?)).await;
        space.ok().flatten().map_or(u64::MAX, |space| space.total_bytes)
    }

    fn display(&self) -> String {
        self.0.root.display().to_string()
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_writes_get_zeros_ahead() {
        let path = std::env::temp_dir().join(format!("etched-os-{}-zeros-ahead", std::process::id()));
        let file = OpenFile::new(open(&path, OpenMode::Create).expect("a file"), false);
        file.set_len(32 * ZEROS_BYTES as u64).expect("space");
        let mut end = 0;
        let mut zeros_after = |count: usize, bytes: usize| {
            for _ in 0..count {
                file.write(end, &vec![1; bytes]).expect("written");
                end += bytes as u64;
            }
            lock(&file.unwritten).start - end
        };
        assert_eq!(zeros_after(1, 512), ZEROS_BYTES as u64);
        assert_eq!(zeros_after(200, 4 * LARGE_WRITE_BYTES), 0);
        assert_eq!(zeros_after(1, 512), 0, "one small write among large ones");
        assert!(zeros_after(200, 512) > 0);
        std::fs::remove_file(path).expect("removed");
    }

    #[test]
    fn a_sparse_copy_gets_its_blocks_back() {
        let path = std::env::temp_dir().join(format!("etched-os-{}-sparse", std::process::id()));
        let file = OpenFile::new(open(&path, OpenMode::Create).expect("a file"), false);
        file.raw.set_len(ZEROS_BYTES as u64).expect("a hole");
        assert!(platform::has_holes(&file.raw));
        file.set_len(ZEROS_BYTES as u64).expect("space");
        assert!(!platform::has_holes(&file.raw));
        std::fs::remove_file(path).expect("removed");
    }

    #[tokio::test]
    async fn a_file_system_without_a_size_is_not_full() {
        let disk = OsDisk::at("/proc".into(), false).expect("threads");
        assert_eq!((disk.free_bytes("").await.ok(), disk.volume_bytes("").await), (Some(u64::MAX), u64::MAX));
    }

    #[test]
    fn a_small_write_is_charged_one_page() {
        let charged = || {
            let io = std::fs::read_to_string("/proc/thread-self/io").expect("the kernel counts I/O");
            let bytes = io.lines().find_map(|line| line.strip_prefix("write_bytes: ")).expect("a line");
            bytes.parse::<usize>().expect("a number")
        };
        let path = std::env::temp_dir().join(format!("etched-os-{}-charged", std::process::id()));
        let file = OpenFile::new(open(&path, OpenMode::Create).expect("a file"), true);
        let write = |offset: usize, bytes: usize| {
            file.write(offset as u64, &vec![1; bytes]).and_then(|()| file.sync()).expect("written");
        };
        file.set_len(8 * ZEROS_BYTES as u64).expect("space");
        write(0, 2 * ZEROS_BYTES);
        file.typical_bytes.store(0, Ordering::Relaxed);
        write(2 * ZEROS_BYTES, 512);
        // Into the data, as in a reused segment, and into the zeros behind it.
        for start in [ZEROS_BYTES, 2 * ZEROS_BYTES] {
            let before = charged();
            (0..20).for_each(|sector| write(start + 512 * sector, 512));
            let bytes = (charged() - before) / 20;
            // Without a journal, a sync also writes the inode.
            assert!(bytes <= 3 * rustix::param::page_size(), "{bytes} bytes for each write");
        }
        std::fs::remove_file(path).expect("removed");
    }
}
