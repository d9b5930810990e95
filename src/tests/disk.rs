//! Real files whose operations take no virtual time.

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use super::TestRuntime;
use crate::os::{OsBlockFile, OsDisk, OsFile};
use crate::runtime::{Disk, File, OpenMode, Runtime, yield_now};

thread_local! {
    /// The time that a write of a log takes.
    pub static SYNC_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// The free space of all disks.
    pub static FREE_BYTES: Cell<u64> = const { Cell::new(u64::MAX) };
    /// The size of all disks.
    pub static VOLUME_BYTES: Cell<u64> = const { Cell::new(u64::MAX) };
    /// The number of lookups (listings and opens) that succeed before one fails. `None` after that.
    pub static GOOD_LOOKUPS: Cell<Option<u32>> = const { Cell::new(None) };
}

/// The text of the error that follows the [`GOOD_LOOKUPS`].
pub const LOOKUP_FAILURE: &str = "the lookup has failed";

fn count_lookup() -> io::Result<()> {
    match GOOD_LOOKUPS.replace(GOOD_LOOKUPS.get().and_then(|count| count.checked_sub(1))) {
        Some(0) => Err(io::Error::other(LOOKUP_FAILURE)),
        _ => Ok(()),
    }
}

/// A directory without syncs.
#[derive(Clone)]
pub struct TestDisk(OsDisk);

#[derive(Clone)]
pub struct TestFile(OsFile);

impl TestDisk {
    /// Creates the directory if it is missing.
    pub fn at(path: &Path) -> TestDisk {
        TestDisk(OsDisk::open(path, false).expect("a directory"))
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Lets other tasks run, then blocks the thread until the I/O thread has done `operation`. An idle runtime would
/// advance its clock.
async fn at_once<T>(operation: impl Future<Output = T>) -> T {
    yield_now().await;
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut operation = pin!(tokio::task::unconstrained(operation));
    loop {
        match operation.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(result) => return result,
            Poll::Pending => thread::park(),
        }
    }
}

impl Disk for TestDisk {
    type File = TestFile;
    type BlockFile = OsBlockFile;

    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<TestFile> {
        count_lookup()?;
        at_once(Disk::open(&self.0, path, mode)).await.map(TestFile)
    }
    fn block_file(&self, path: &str, mode: OpenMode) -> io::Result<OsBlockFile> {
        count_lookup()?;
        self.0.block_file(path, mode)
    }
    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        at_once(self.0.rename(from, to)).await
    }
    async fn remove(&self, path: &str) -> io::Result<()> {
        at_once(self.0.remove(path)).await
    }
    async fn create_dir(&self, path: &str) -> io::Result<()> {
        at_once(self.0.create_dir(path)).await
    }
    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        count_lookup()?;
        at_once(self.0.list(path)).await
    }
    async fn sync_dir(&self, path: &str) -> io::Result<()> {
        at_once(self.0.sync_dir(path)).await
    }
    fn subdirectory(&self, path: &str) -> Self {
        TestDisk(self.0.subdirectory(path))
    }
    async fn lock(&self, path: &str) -> io::Result<()> {
        at_once(self.0.lock(path)).await
    }
    async fn free_bytes(&self, _path: &str) -> io::Result<u64> {
        Ok(FREE_BYTES.get())
    }
    async fn volume_bytes(&self, _path: &str) -> u64 {
        VOLUME_BYTES.get()
    }
    fn display(&self) -> String {
        self.0.display()
    }
}

impl File for TestFile {
    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        at_once(self.0.read_at(offset, length)).await
    }
    async fn write_sync(&self, offset: u64, data: impl AsRef<[u8]> + Send + 'static) -> io::Result<()> {
        if !SYNC_TIME.get().is_zero() {
            TestRuntime::sleep(SYNC_TIME.get()).await;
        }
        at_once(self.0.write_sync(offset, data)).await
    }
    async fn set_len(&self, length: u64) -> io::Result<()> {
        at_once(self.0.set_len(length)).await
    }
    async fn len(&self) -> io::Result<u64> {
        at_once(self.0.len()).await
    }
}
