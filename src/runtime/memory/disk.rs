//! A disk in memory. A power cut loses changes that were not synced.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use super::medium::{Change, FileId, Loss, Medium, NameChange};
use crate::runtime::sync::Mutex;
use crate::runtime::{BlockFile, Disk, File, OpenMode, lock};

/// One directory in memory; clones share it.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    medium: Arc<Mutex<Medium>>,
    prefix: String,
}

#[derive(Clone)]
pub struct MemoryFile {
    medium: Arc<Mutex<Medium>>,
    id: FileId,
}

impl std::fmt::Debug for MemoryFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "MemoryFile({})", self.id)
    }
}

impl MemoryDisk {
    /// Makes the power fail during operation `step`, counted from the last cut.
    pub fn fail_at(&self, step: u64) {
        lock(&self.medium).fails_at = Some(step);
    }

    /// Fills the disk, so that no file can grow, or makes space again.
    pub fn set_full(&self, is_full: bool) {
        lock(&self.medium).is_full = is_full;
    }

    /// Fills the disk at operation `step`, counted from the last cut.
    #[cfg(test)]
    pub(crate) fn fill_at(&self, step: u64) {
        lock(&self.medium).fills_at = Some(step);
    }

    /// Lets syncs fail while the disk is full, as if it found space for writes only then.
    #[cfg(test)]
    pub(crate) fn fail_full_syncs(&self) {
        lock(&self.medium).fails_full_syncs = true;
    }

    /// Fails one block read, after `count` that succeed.
    #[cfg(test)]
    pub(crate) fn fail_read_after(&self, count: u64) {
        lock(&self.medium).good_reads = Some(count);
    }

    /// Number of operations since the last cut.
    pub fn operations(&self) -> u64 {
        lock(&self.medium).operations
    }

    /// Cuts the power and turns it on again.
    pub fn cut(&self, loss: Loss) {
        lock(&self.medium).cut(loss);
    }

    /// Moves the disk into another machine: returns it with its content. For all handles so far the power is off.
    pub fn take(&self) -> MemoryDisk {
        let mut medium = lock(&self.medium);
        let taken = std::mem::take(&mut *medium);
        medium.fails_at = Some(0);
        MemoryDisk { medium: Arc::new(Mutex::new(taken)), prefix: self.prefix.clone() }
    }

    /// Bytes that all files occupy, removed ones included while they are open or their removal is not synced.
    pub fn used_bytes(&self) -> usize {
        lock(&self.medium).used_bytes()
    }

    /// Restarts the node without a power cut. Unsynced changes stay visible, but are still not durable.
    pub fn restart(&self) {
        let mut medium = lock(&self.medium);
        medium.fails_at = None;
        medium.operations = 0;
    }

    /// Changes the durable bytes of a file directly.
    pub fn damage(&self, path: &str, change: impl FnOnce(&mut Vec<u8>)) {
        lock(&self.medium).change_directly(path, |content| {
            change(&mut content.current);
            content.durable = content.current.clone();
        });
    }

    /// Renames a file directly, or removes it (`None`).
    pub fn misplace(&self, path: &str, to: Option<&str>) {
        let mut medium = lock(&self.medium);
        if let Some(id) = medium.names.remove(path)
            && let Some(to) = to
        {
            medium.names.insert(to.to_owned(), id);
        }
        medium.durable_names = medium.names.clone();
    }

    /// All file names, with their folders.
    pub fn names(&self) -> Vec<String> {
        lock(&self.medium).names.keys().cloned().collect()
    }

    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }
}

impl Disk for MemoryDisk {
    type File = MemoryFile;
    type BlockFile = MemoryFile;

    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<MemoryFile> {
        self.block_file(path, mode)
    }
    fn block_file(&self, path: &str, mode: OpenMode) -> io::Result<MemoryFile> {
        let id = lock(&self.medium).open(self.path(path), mode)?;
        Ok(MemoryFile { medium: self.medium.clone(), id })
    }
    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut medium = lock(&self.medium);
        let id = medium.names.get(&self.path(from)).ok_or(io::ErrorKind::NotFound)?.clone();
        medium.change_name(NameChange::Set(self.path(to), id))
    }
    async fn remove(&self, path: &str) -> io::Result<()> {
        let mut medium = lock(&self.medium);
        medium.names.get(&self.path(path)).ok_or(io::ErrorKind::NotFound)?;
        medium.change_name(NameChange::Remove(self.path(path)))
    }
    async fn create_dir(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }
    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let folder = if path.is_empty() { self.prefix.clone() } else { format!("{}{path}/", self.prefix) };
        let medium = lock(&self.medium);
        let inside = medium.names.keys().filter_map(|name| name.strip_prefix(&folder));
        let names: BTreeSet<&str> = inside.filter_map(|name| name.split('/').next()).collect();
        Ok(names.into_iter().map(str::to_owned).collect())
    }
    async fn sync_dir(&self, path: &str) -> io::Result<()> {
        let folder = if path.is_empty() { self.prefix.clone() } else { self.path(path) + "/" };
        let mut medium = lock(&self.medium);
        Medium::ended(medium.step()?)?;
        medium.sync_names(&folder);
        Ok(())
    }
    fn subdirectory(&self, path: &str) -> MemoryDisk {
        MemoryDisk { medium: self.medium.clone(), prefix: format!("{}{path}/", self.prefix) }
    }
    async fn lock(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }
    async fn free_bytes(&self, _path: &str) -> io::Result<u64> {
        Ok(u64::MAX)
    }
    fn display(&self) -> String {
        format!("memory:{}", self.prefix)
    }
}

impl File for MemoryFile {
    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut medium = lock(&self.medium);
        let bytes = &medium.content(&self.id)?.current;
        let from = (offset as usize).min(bytes.len());
        Ok(bytes[from..from.saturating_add(length).min(bytes.len())].to_vec())
    }
    async fn write_sync(&self, offset: u64, data: impl AsRef<[u8]> + Send + 'static) -> io::Result<()> {
        lock(&self.medium).change(&self.id, Change::Write(offset as usize, data.as_ref().to_vec()))?;
        super::yield_now().await;
        lock(&self.medium).sync(&self.id)
    }
    async fn set_len(&self, length: u64) -> io::Result<()> {
        lock(&self.medium).change(&self.id, Change::Length(length as usize))
    }
    async fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.medium).content(&self.id)?.current.len() as u64)
    }
}

impl BlockFile for MemoryFile {
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut medium = lock(&self.medium);
        if let Some(count) = medium.good_reads {
            medium.good_reads = count.checked_sub(1);
            if count == 0 {
                return Err(io::Error::other("the read has failed"));
            }
        }
        let bytes = &medium.content(&self.id)?.current;
        let range = bytes.get(offset as usize..offset as usize + buffer.len());
        buffer.copy_from_slice(range.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
    fn write_all_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        lock(&self.medium).change(&self.id, Change::Write(offset as usize, data.to_vec()))
    }
    fn set_len(&self, length: u64) -> io::Result<()> {
        lock(&self.medium).change(&self.id, Change::Length(length as usize))
    }
    fn sync(&self) -> io::Result<()> {
        lock(&self.medium).sync(&self.id)
    }
    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.medium).content(&self.id)?.current.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::memory::{Loss, run};

    #[test]
    fn removed_files_are_freed_once_their_removal_is_durable() {
        let disk = MemoryDisk::default();
        run(async {
            for name in ["a", "b", "c"] {
                let file = disk.open(name, OpenMode::Create).await?;
                file.write_sync(0, vec![1; 1000]).await?;
            }
            disk.sync_dir("").await?;
            let open = disk.open("c", OpenMode::Read).await?;
            disk.rename("a", "b").await?;
            disk.remove("c").await?;
            assert_eq!(disk.used_bytes(), 3000, "a power cut could bring them back");
            disk.sync_dir("").await?;
            assert_eq!(disk.used_bytes(), 2000, "one is still open");
            assert_eq!(open.read_at(0, 2000).await?.len(), 1000);
            drop(open);
            disk.sync_dir("").await?;
            assert_eq!(disk.used_bytes(), 1000);
            io::Result::Ok(())
        })
        .unwrap()
        .unwrap();
    }

    #[test]
    fn a_taken_disk_is_out_of_reach() {
        let disk = MemoryDisk::default();
        run(async {
            let file = disk.open("a", OpenMode::Create).await?;
            file.write_sync(0, vec![1; 10]).await?;
            let taken = disk.take();
            file.write_sync(0, vec![2; 10]).await.expect_err("the power is off");
            disk.open("b", OpenMode::Create).await.expect_err("the power is off");
            taken.cut(Loss::None);
            assert_eq!(taken.names(), ["a"]);
            assert_eq!(taken.open("a", OpenMode::Read).await?.read_at(0, 10).await?, [1; 10]);
            io::Result::Ok(())
        })
        .unwrap()
        .unwrap();
    }
}
