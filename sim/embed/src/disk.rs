//! A disk in memory whose syncs take time, so that a crash may come before the end of one.

use std::io;
use std::marker::PhantomData;
use std::time::Duration;

use etched::runtime::memory::{MemoryDisk, MemoryFile};
use etched::runtime::{BlockFile, Disk, File, OpenMode};

use crate::simulator::Simulator;

/// One directory. Clones share it.
#[derive(Clone)]
pub struct SimDisk<S> {
    disk: MemoryDisk,
    sync_time: Duration,
    simulator: PhantomData<S>,
}

/// An open file.
#[derive(Clone)]
pub struct SimFile<S> {
    file: MemoryFile,
    sync_time: Duration,
    simulator: PhantomData<S>,
}

impl<S> SimDisk<S> {
    pub fn new(disk: MemoryDisk, sync_time: Duration) -> Self {
        SimDisk { disk, sync_time, simulator: PhantomData }
    }
}

impl<S: Simulator> Disk for SimDisk<S> {
    type File = SimFile<S>;
    type BlockFile = MemoryFile;

    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<SimFile<S>> {
        let file = self.disk.block_file(path, mode)?;
        Ok(SimFile { file, sync_time: self.sync_time, simulator: PhantomData })
    }
    fn block_file(&self, path: &str, mode: OpenMode) -> io::Result<MemoryFile> {
        self.disk.block_file(path, mode)
    }
    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to).await
    }
    async fn remove(&self, path: &str) -> io::Result<()> {
        self.disk.remove(path).await
    }
    async fn create_dir(&self, path: &str) -> io::Result<()> {
        self.disk.create_dir(path).await
    }
    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        self.disk.list(path).await
    }
    async fn sync_dir(&self, path: &str) -> io::Result<()> {
        S::sleep_until(S::now() + self.sync_time).await;
        self.disk.sync_dir(path).await
    }
    fn subdirectory(&self, path: &str) -> Self {
        SimDisk::new(self.disk.subdirectory(path), self.sync_time)
    }
    async fn lock(&self, path: &str) -> io::Result<()> {
        self.disk.lock(path).await
    }
    async fn free_bytes(&self, path: &str) -> io::Result<u64> {
        self.disk.free_bytes(path).await
    }
    fn display(&self) -> String {
        self.disk.display()
    }
}

impl<S: Simulator> File for SimFile<S> {
    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        self.file.read_at(offset, length).await
    }
    async fn write_sync(&self, offset: u64, data: impl AsRef<[u8]> + Send + 'static) -> io::Result<()> {
        self.file.write_all_at(offset, data.as_ref())?;
        S::sleep_until(S::now() + self.sync_time).await;
        self.file.sync()
    }
    async fn set_len(&self, length: u64) -> io::Result<()> {
        File::set_len(&self.file, length).await
    }
    async fn len(&self) -> io::Result<u64> {
        File::len(&self.file).await
    }
}
