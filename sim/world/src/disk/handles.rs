//! The disk as the node's program uses it.

use std::io;
use std::sync::{Arc, Mutex};

use etched::runtime::{BlockFile, Disk, File, OpenMode};

use super::{BadWrite, DiskNode, Holder, Inode, Kind, SyncEvent, WriteStep};
use crate::blocking::{self, add_delay};
use crate::process_id::{ProcessId, current_process};
use crate::{Activity, Fact, NodeId, WorldState, lock};

/// One directory of a node's disk.
#[derive(Clone)]
pub struct SimDisk {
    pub(super) world: Arc<WorldState>,
    pub(super) disk: Arc<DiskNode>,
    pub(super) owner: Option<ProcessId>,
    prefix: String,
    locks: Arc<Locks>,
}

/// The locks of a handle. They end with its last clone and the last handle of a folder in it.
#[derive(Default)]
struct Locks {
    taken: Mutex<Vec<SimLock>>,
    _parent: Option<Arc<Locks>>,
}

/// The lock of a file or folder, until it is dropped or its process ends.
pub struct SimLock {
    disk: Arc<DiskNode>,
    inode: Inode,
    holder: Holder,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        self.disk.medium().locks.retain(|inode, other| (*inode, *other) != (self.inode, self.holder));
    }
}

/// An open file.
#[derive(Clone)]
pub struct SimFile(OpenFile);

/// An open file for synchronous use.
pub struct SimBlockFile(pub(super) OpenFile);

#[derive(Clone)]
pub(super) struct OpenFile {
    world: Arc<WorldState>,
    disk: Arc<DiskNode>,
    /// The process that opened the file; `None` if the runner did. Operations fail once it has ended.
    owner: Option<ProcessId>,
    id: usize,
    _descriptor: Arc<Inode>,
    path: Arc<str>,
    /// Whether the storage engine has it open as one of its tables.
    is_table: bool,
}

impl SimDisk {
    pub(crate) fn root(world: Arc<WorldState>, disk: Arc<DiskNode>) -> Self {
        let owner = world.owner_process(disk.node);
        SimDisk { world, disk, owner, prefix: String::new(), locks: Arc::default() }
    }

    pub(super) fn take_lock(&self, inode: Inode, holder: Holder) -> Option<SimLock> {
        let locks = &mut self.disk.medium().locks;
        locks.retain(|_, other| self.world.is_alive(other.process));
        let is_free = locks.get(&inode).is_none_or(|other| *other == holder && holder.is_shared_in_process);
        locks.extend(is_free.then_some((inode, holder)));
        is_free.then(|| SimLock { disk: self.disk.clone(), inode, holder })
    }

    fn path(&self, path: &str) -> io::Result<String> {
        let plain = path.split('/').all(|part| part != ".." && part != ".") && !path.starts_with('/');
        if !plain {
            let why = format!("{path:?} is not a plain path inside the data directory");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        Ok(match (self.prefix.as_str(), path) {
            ("", path) => path.to_string(),
            (prefix, "") => prefix.to_string(),
            (prefix, path) => format!("{prefix}/{path}"),
        })
    }

    /// Waits for the delay of an operation on names, then begins it.
    async fn step(&self, what: &str, path: &str) -> io::Result<()> {
        let (ns, failed) = self.disk.delay(&self.world, self.owner, false)?;
        self.disk.wait(&self.world, ns).await;
        self.disk.begin(&self.world, self.owner, what, path)?;
        failed.map_or(Ok(()), Err)
    }

    pub(super) fn open_now(&self, path: &str, mode: OpenMode) -> io::Result<OpenFile> {
        if matches!(mode, OpenMode::Create | OpenMode::CreateNew)
            && self.disk.medium().tree.find_file(path).is_err()
        {
            self.world.report(NodeId(self.disk.node), Activity::Created);
        }
        let mut medium = self.disk.medium();
        let id = match (medium.tree.find_file(path), mode) {
            (Err(_), OpenMode::Create) | (_, OpenMode::CreateNew) => medium.tree.create(path, Kind::File)?,
            (found, _) => found?,
        };
        let (world, disk) = (self.world.clone(), self.disk.clone());
        Ok(OpenFile {
            world,
            disk,
            owner: self.owner,
            id,
            _descriptor: medium.tree.open(id),
            path: path.into(),
            is_table: false,
        })
    }
}

impl OpenFile {
    async fn step(&self, what: &str, sync: bool) -> io::Result<()> {
        let (ns, failed) = self.disk.delay(&self.world, self.owner, sync)?;
        self.disk.wait(&self.world, ns).await;
        self.disk.begin(&self.world, self.owner, what, &self.path)?;
        self.fails(sync, failed)
    }

    fn step_now(&self, what: &str, sync: bool) -> io::Result<()> {
        let (ns, failed) = self.disk.delay(&self.world, self.owner, sync)?;
        add_delay(ns);
        self.disk.begin(&self.world, self.owner, what, &self.path)?;
        self.fails(sync, failed)
    }

    fn fails(&self, sync: bool, failed: Option<io::Error>) -> io::Result<()> {
        if sync && failed.is_some() {
            self.disk.medium().fail_sync(self.id);
            self.record(|node, path| Fact::SyncFailed { node, path });
        }
        failed.map_or(Ok(()), Err)
    }

    fn read(&self, offset: u64, length: usize) -> Vec<u8> {
        let mut read = Vec::with_capacity(length.min(self.len() as usize));
        self.world.count_moved(read.capacity());
        read.extend_from_slice(self.disk.medium().tree.content(self.id).read(offset, length));
        read
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.world.count_moved(data.len());
        let mut medium = self.disk.medium();
        // The files of a checkpoint grow as they are written. The others are allocated in advance.
        if medium.is_on_full_volume(&self.path) && self.path.contains("checkpoint/") {
            return Err(io::ErrorKind::StorageFull.into());
        }
        medium.check_growth(self.id, offset + data.len() as u64)?;
        let bad_write = medium.bad_write.take_if(|_| self.is_table);
        medium.mishaps.has_damaged |= bad_write.is_some();
        let content = medium.tree.content_mut(self.id);
        match bad_write {
            None => content.write(offset, data),
            Some(bad_write) => {
                content.set_length(content.length().max(offset + data.len() as u64));
                if let BadWrite::Misdirected(choice) = bad_write {
                    content.write(choice % (content.length() - data.len() as u64 + 1), data);
                }
            }
        }
        drop(medium);
        etched::sometimes!("a write to a table is lost or misdirected", bad_write.is_some());
        self.record(|node, path| Fact::Written { node, path });
        Ok(())
    }

    /// Records a fact about this file.
    fn record(&self, fact: impl FnOnce(NodeId, String) -> Fact) {
        let node = NodeId(self.disk.node);
        self.disk.facts.add(self.world.true_now(), || fact(node, self.path.to_string()));
    }

    /// Makes the file durable. The sync hook is called before the node learns that the sync is done.
    fn sync(&self) {
        let image = {
            let mut medium = self.disk.medium();
            medium.tree.content_mut(self.id).sync();
            medium.tree.content(self.id).durable().clone()
        };
        self.record(|node, path| Fact::Synced { node, path });
        let event = SyncEvent { node: NodeId(self.disk.node), path: &self.path, image: &image };
        self.world.synced(&event);
    }

    /// Allocates the whole length, as the production runtime does for the log.
    fn set_len(&self, length: u64) -> io::Result<()> {
        let mut medium = self.disk.medium();
        if medium.is_on_full_volume(&self.path) && length > medium.tree.content(self.id).length() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        medium.check_growth(self.id, length)?;
        medium.tree.content_mut(self.id).set_length(length);
        Ok(())
    }

    fn len(&self) -> u64 {
        self.disk.medium().tree.content(self.id).length()
    }
}

impl File for SimFile {
    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        self.0.step("read", false).await?;
        Ok(self.0.read(offset, length))
    }

    async fn write_sync(&self, offset: u64, data: impl AsRef<[u8]> + Send + 'static) -> io::Result<()> {
        self.0.step("write", false).await?;
        let bytes = offset..offset + data.as_ref().len() as u64;
        let lacks_space = |step| {
            let error = self.0.disk.medium().check_overwrite(step, self.0.id, bytes.clone());
            // An ambush at a probe may use the disk, so the medium must not be locked.
            etched::sometimes!("an overwrite finds the disk full", error.is_some());
            error
        };
        let sync_error = lacks_space(WriteStep::Sync);
        self.0.fails(false, lacks_space(WriteStep::Write))?;
        self.0.write(offset, data.as_ref())?;
        self.0.step("sync", true).await?;
        self.0.fails(true, sync_error)?;
        self.0.sync();
        Ok(())
    }

    async fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.step("set_len", false).await?;
        self.0.set_len(length)
    }

    async fn len(&self) -> io::Result<u64> {
        Ok(self.0.len())
    }
}

impl std::fmt::Debug for SimBlockFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SimBlockFile({})", self.0.path)
    }
}

impl BlockFile for SimBlockFile {
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        const EIO: i32 = 5;
        // Only members have an account.
        let is_member = etched::types::allocations::owner() != 0;
        assert!(
            !self.0.is_table || blocking::is_running() || !is_member,
            "a read of a table blocks the thread of Raft or of a connection"
        );
        self.0.step_now("read", false)?;
        let (unreadable, end) = (self.0.disk.medium().unreadable.clone(), offset + buffer.len() as u64);
        if unreadable.is_some_and(|(id, bytes)| id == self.0.id && offset < bytes.end && bytes.start < end) {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        let read = self.0.read(offset, buffer.len());
        if read.len() < buffer.len() {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the file ends before that"));
        }
        buffer.copy_from_slice(&read);
        Ok(())
    }

    fn write_all_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.step_now("write", false)?;
        self.0.write(offset, data)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.step_now("set_len", false)?;
        self.0.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.step_now("sync", true)?;
        self.0.sync();
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.len())
    }

    fn drop_cache(&self) {
        self.0.disk.medium().tree.content_mut(self.0.id).drop_cache();
    }
}

impl Disk for SimDisk {
    type File = SimFile;
    type BlockFile = SimBlockFile;

    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<SimFile> {
        let path = self.path(path)?;
        self.step("open", &path).await?;
        self.open_now(&path, mode).map(SimFile)
    }

    fn block_file(&self, path: &str, mode: OpenMode) -> io::Result<SimBlockFile> {
        let path = self.path(path)?;
        self.disk.begin(&self.world, self.owner, "open", &path)?;
        let is_table = self.prefix.ends_with("checkpoint") && path.ends_with(".table");
        self.open_now(&path, mode).map(|file| SimBlockFile(OpenFile { is_table, ..file }))
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.path(from)?, self.path(to)?);
        self.step("rename", &from).await?;
        self.disk.medium().tree.rename(&from, &to)?;
        let fact = || Fact::Renamed { node: NodeId(self.disk.node), path: to.clone() };
        self.disk.facts.add(self.world.true_now(), fact);
        self.world.report(NodeId(self.disk.node), Activity::Renamed(&to));
        Ok(())
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        self.step("remove", &path).await?;
        self.disk.medium().tree.remove(&path)?;
        self.world.report(NodeId(self.disk.node), Activity::Removed(&path));
        Ok(())
    }

    async fn create_dir(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        self.step("create_dir", &path).await?;
        self.disk.medium().tree.create_folders(&path)
    }

    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let folder = self.path(path)?;
        self.step("list", &folder).await?;
        self.disk.medium().tree.list(&folder)
    }

    async fn sync_dir(&self, path: &str) -> io::Result<()> {
        let folder = self.path(path)?;
        self.step("sync_dir", &folder).await?;
        self.disk.medium().tree.sync_folder(&folder)?;
        let fact = || Fact::FolderSynced { node: NodeId(self.disk.node), path: folder };
        self.disk.facts.add(self.world.true_now(), fact);
        Ok(())
    }

    fn subdirectory(&self, path: &str) -> SimDisk {
        let prefix = self.path(path).expect("folders of the product have plain names");
        let (world, disk) = (self.world.clone(), self.disk.clone());
        let locks = Arc::new(Locks { taken: Mutex::default(), _parent: Some(self.locks.clone()) });
        SimDisk { world, disk, owner: self.owner, prefix, locks }
    }

    async fn lock(&self, path: &str) -> io::Result<()> {
        let path = self.path(path)?;
        self.step("lock", &path).await?;
        let holder = Holder { process: current_process(), is_shared_in_process: true };
        let taken = self.take_lock(self.open_now(&path, OpenMode::Create)?.id, holder);
        let held = || io::Error::new(io::ErrorKind::WouldBlock, "another process holds the lock");
        lock(&self.locks.taken).push(taken.ok_or_else(held)?);
        Ok(())
    }

    async fn free_bytes(&self, path: &str) -> io::Result<u64> {
        let medium = self.disk.medium();
        if medium.is_on_full_volume(&self.path(path)?) {
            return Ok(0);
        }
        let capacity = medium.faults.capacity_bytes.unwrap_or(u64::MAX);
        Ok(medium.reported_free.unwrap_or(capacity.saturating_sub(medium.tree.used_bytes())))
    }

    fn display(&self) -> String {
        format!("{}/{}", NodeId(self.disk.node).mount_point(), self.prefix).trim_end_matches('/').to_owned()
    }
}
