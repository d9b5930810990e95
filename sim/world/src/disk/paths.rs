//! Blocking operations on names, which take no time, and locks.

use std::io;
use std::sync::Arc;

use etched::runtime::{BlockFile, OpenMode};

use super::handles::{SimBlockFile, SimDisk, SimLock};
use super::tree::{Inode, Kind, Tree};
use super::{DiskNode, Holder};
use crate::process_id::current_process;

/// Lookups are mostly answered from memory, so they fail this many times less often than other operations.
const LOOKUPS_PER_ACCESS: u32 = 4;

/// A file that is open for appending. Its writes are neither traced nor synced.
pub struct SimAppender {
    disk: Arc<DiskNode>,
    inode: Inode,
}

impl io::Write for SimAppender {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let mut medium = self.disk.medium();
        let content = medium.tree.content_mut(self.inode);
        content.write(content.length(), data);
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Paths are those of the [`Tree`].
impl SimDisk {
    /// Looks names up. That may fail, but does not count as an operation.
    pub fn look_up<T>(&self, look: impl FnOnce(&Tree) -> io::Result<T>) -> io::Result<T> {
        DiskNode::check_owner(&self.world, self.owner)?;
        let mut medium = self.disk.medium();
        let ppm = medium.faults.error_ppm / LOOKUPS_PER_ACCESS;
        if self.owner.is_some() && (medium.ended.is_some() || medium.errors.chance_ppm(ppm)) {
            return Err(io::Error::other("simulated I/O error"));
        }
        look(&medium.tree)
    }

    /// Changes names in the operation `what`.
    pub fn change<T>(
        &self,
        what: &str,
        path: &str,
        change: impl FnOnce(&mut Tree) -> io::Result<T>,
    ) -> io::Result<T> {
        let (_, failed) = self.disk.delay(&self.world, self.owner, false)?;
        self.disk.begin(&self.world, self.owner, what, path)?;
        failed.map_or_else(|| change(&mut self.disk.medium().tree), Err)
    }

    pub fn sync_folder(&self, path: &str) -> io::Result<()> {
        self.change("sync_dir", path, |tree| tree.sync_folder(path))
    }

    /// Creates a file and syncs its content.
    pub fn create_file(&self, path: &str, content: &[u8]) -> io::Result<()> {
        let file = SimBlockFile(
            self.change("open", path, |_| Ok(())).and_then(|()| self.open_now(path, OpenMode::CreateNew))?,
        );
        file.write_all_at(0, content).and_then(|()| file.sync())
    }

    /// Opens or creates a file. Also returns its length.
    pub fn append(&self, path: &str) -> io::Result<(SimAppender, u64)> {
        self.change("open", path, |tree| {
            let inode = tree.find_file(path).or_else(|_| tree.create(path, Kind::File))?;
            Ok((SimAppender { disk: self.disk.clone(), inode }, tree.content(inode).length()))
        })
    }

    /// `None` if the lock is held, even by this process.
    pub fn lock_path(&self, path: &str) -> io::Result<Option<SimLock>> {
        let (inode, process) = (self.look_up(|tree| tree.find(path))?, current_process());
        Ok(self.take_lock(inode, Holder { process, is_shared_in_process: false }))
    }
}
