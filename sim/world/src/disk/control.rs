//! Control of a disk by the runner: delays, errors, power cuts and bit rot.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::{BadWrite, DiskNode, Inode, Kind, Mishaps, Tree};
use crate::Cause;
use crate::rng::Latency;

/// Delays and faults of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskFaults {
    /// Time of reads, writes and operations on names.
    pub operation: Latency,
    /// Time of a sync.
    pub sync: Latency,
    /// Chance that an operation other than a sync fails.
    pub error_ppm: u32,
    /// Chance that a sync fails.
    pub sync_error_ppm: u32,
    /// Chance that an operation takes `stall_ns` longer.
    pub stall_ppm: u32,
    /// Length of a stall.
    pub stall_ns: u64,
    /// Whether asynchronous operations wait until this is false again.
    pub is_hung: bool,
    /// Writes beyond this many bytes fail: the disk is full.
    pub capacity_bytes: Option<u64>,
    /// Where an overwrite fails if its bytes do not fit beside the old ones. `None` if it happens in place.
    pub overwrite_fails_in: Option<WriteStep>,
}

/// The step at which a file system that copies on write notices that it has no space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteStep {
    Write,
    /// Any sector of the write may then be lost.
    Sync,
}

impl Default for DiskFaults {
    fn default() -> Self {
        DiskFaults {
            operation: Latency::uniform_us(5, 50),
            sync: Latency::uniform_us(100, 2000),
            error_ppm: 0,
            sync_error_ppm: 0,
            stall_ppm: 0,
            stall_ns: 0,
            is_hung: false,
            capacity_bytes: None,
            overwrite_fails_in: None,
        }
    }
}

/// One of the two file systems of a member that has its log on a separate disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volume {
    Data,
    Log,
}

impl Volume {
    pub(super) fn of(path: &str) -> Volume {
        if path.split('/').any(|name| name == etched::store::wal::DIRECTORY) {
            Volume::Log
        } else {
            Volume::Data
        }
    }
}

/// A copy of a disk's durable content.
#[derive(Clone, Debug)]
pub struct DiskCopy(Files);

/// The contents of files by path. As in `ls -F`, `@` follows the path of a link, whose content is its target, and `/`
/// that of an empty folder.
pub type Files = BTreeMap<String, Vec<u8>>;

/// The synced bytes under the present or the durable names.
fn image(tree: &Tree, is_durable: bool) -> Files {
    let paths = tree.paths(is_durable);
    let entry = |(path, inode): (&String, &Inode)| match tree.kind(*inode) {
        Kind::File => Some((path.clone(), tree.content(*inode).durable().to_vec())),
        Kind::Link(target) => Some((format!("{path}@"), target.clone().into_bytes())),
        Kind::Folder => {
            let folder = format!("{path}/");
            (!paths.keys().any(|other| other.starts_with(&folder))).then(|| (folder, Vec::new()))
        }
    };
    paths.iter().filter_map(entry).collect()
}

/// Controls one node's disk.
pub struct DiskControl {
    pub(crate) disk: Arc<DiskNode>,
}

impl DiskControl {
    /// Replaces delays and faults.
    pub fn set_faults(&self, faults: DiskFaults) {
        let mut medium = self.disk.medium();
        medium.mishaps.was_full |= faults.capacity_bytes.is_some();
        (medium.faults, medium.delays_end_ns) = (faults, None);
    }

    /// Announces when the current faults will end. Blocking work draws the delays of all its operations at once, so
    /// those that begin after the end would otherwise be slow too.
    pub fn end_delays_at(&self, time_ns: u64) {
        self.disk.medium().delays_end_ns = Some(time_ns);
    }

    pub fn mishaps(&self) -> Mishaps {
        self.disk.medium().mishaps
    }

    /// Lets the next operation fail, unless the faults end first.
    pub fn fail_next(&self) {
        self.disk.medium().fails_next = true;
    }

    /// Lets operations hang until the faults end or change.
    pub fn hang(&self) {
        self.disk.medium().faults.is_hung = true;
    }

    pub fn is_hung(&self) -> bool {
        self.disk.medium().faults.is_hung
    }

    /// Cuts the machine's power after `operations` more operations have begun.
    pub fn cut_after(&self, operations: u64) {
        self.end_after(operations, Cause::PowerCut);
    }

    /// The same for a kill, which thus interrupts blocking work between two of its operations.
    pub fn kill_after(&self, operations: u64) {
        self.end_after(operations, Cause::Killed);
    }

    fn end_after(&self, operations: u64, cause: Cause) {
        let mut medium = self.disk.medium();
        medium.end_at = Some((medium.operations + operations, cause));
    }

    /// The durable bytes of a file whose name is durable.
    pub fn synced_image(&self, path: &str) -> Option<Vec<u8>> {
        self.edit(|tree| Some(tree.content(tree.find_durable(path)?).durable().to_vec()))
    }

    /// Reads or changes the file system, without delays and faults.
    pub fn edit<T>(&self, edit: impl FnOnce(&mut Tree) -> T) -> T {
        edit(&mut self.disk.medium().tree)
    }

    /// The paths of all regular files.
    pub fn files(&self) -> Vec<String> {
        self.files_where(|_, _, _| true)
    }

    /// The same without empty files, such as the placeholders that a member leaves.
    pub fn files_with_content(&self) -> Vec<String> {
        self.files_where(|tree, _, inode| tree.content(inode).length() > 0)
    }

    fn files_where(&self, is_wanted: impl Fn(&Tree, &str, Inode) -> bool) -> Vec<String> {
        self.edit(|tree| {
            let mut paths = tree.paths(false);
            paths.retain(|path, inode| *tree.kind(*inode) == Kind::File && is_wanted(tree, path, *inode));
            paths.into_keys().collect()
        })
    }

    /// The files whose name or bytes a power cut could change. Files of zeros are left out.
    pub fn at_risk(&self) -> Vec<String> {
        self.files_where(|tree, path, inode| {
            let content = tree.content(inode);
            !content.is_blank() && (tree.find_durable(path) != Some(inode) || !content.is_durable())
        })
    }

    /// The files whose names and writes are synced, and that [`Self::rot_behind_cache`] has put at risk.
    pub fn with_hidden_rot(&self) -> Vec<String> {
        self.files_where(|tree, path, inode| {
            tree.find_durable(path) == Some(inode) && tree.content(inode).hides_rot()
        })
    }

    /// Bytes of all files.
    pub fn used_bytes(&self) -> u64 {
        self.edit(|tree| tree.used_bytes())
    }

    /// The length with which the file `path` is sure to survive a power cut. `None` if its name may not.
    pub fn durable_bytes(&self, path: &str) -> Option<u64> {
        self.edit(|tree| Some(tree.content(tree.find_durable(path)?).durable().len() as u64))
    }

    /// The bytes of the file that is now called `path`, unless a power cut could change them.
    pub fn content_if_synced(&self, path: &str) -> Option<Arc<Vec<u8>>> {
        self.edit(|tree| {
            let content = tree.content(*tree.paths(false).get(path)?);
            content.is_durable().then(|| content.durable().clone())
        })
    }

    /// The length of the file `path`; 0 if there is none.
    pub fn file_bytes(&self, path: &str) -> u64 {
        self.edit(|tree| tree.paths(false).get(path).map_or(0, |inode| tree.content(*inode).length()))
    }

    /// Bytes of the files that are deleted, but still open.
    pub fn deleted_bytes(&self) -> u64 {
        self.edit(|tree| tree.deleted_bytes())
    }

    /// The size of each table in the folders that have an open one, and the number of its open descriptors. Other
    /// folders are copies that an operator has left.
    pub fn table_usage(&self) -> Vec<(u64, usize)> {
        self.edit(|tree| {
            let descriptors = |inode: Inode| tree.open_files().filter(|open| *open == inode).count();
            let mut folders: BTreeMap<String, Vec<(u64, usize)>> = BTreeMap::new();
            for (path, inode) in tree.paths(false) {
                if let Some((folder, _)) = path.rsplit_once('/').filter(|_| path.ends_with(".table")) {
                    let usage = (tree.content(inode).length(), descriptors(inode));
                    folders.entry(folder.to_owned()).or_default().push(usage);
                }
            }
            folders
                .into_values()
                .filter(|tables| tables.iter().any(|(_, open)| *open > 0))
                .flatten()
                .collect()
        })
    }

    /// The durable files and their durable bytes.
    pub fn copy(&self) -> DiskCopy {
        DiskCopy(self.durable_files())
    }

    /// Replaces all files by those of a copy.
    pub fn restore(&self, copy: DiskCopy) {
        self.set_files(&copy.0);
    }

    /// The files as a power cut that loses all it can would leave them.
    pub fn durable_files(&self) -> Files {
        self.edit(|tree| image(tree, true))
    }

    /// The synced bytes of all files, under the names that they have now.
    pub fn synced_files(&self) -> Files {
        self.edit(|tree| image(tree, false))
    }

    /// Replaces all files.
    pub fn set_files(&self, files: &Files) {
        let tree = &mut self.disk.medium().tree;
        tree.wipe();
        for (path, bytes) in files {
            let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
            let created = tree.create_folders(folder).and_then(|()| match path.strip_suffix('@') {
                Some(link) => tree.create(link, Kind::Link(String::from_utf8_lossy(bytes).into())).map(drop),
                None if path.ends_with('/') => Ok(()),
                None => tree.create_file(path, bytes.clone()),
            });
            created.expect("the paths form a tree");
        }
        tree.sync();
    }

    /// The number of operations that have begun.
    pub fn operations(&self) -> u64 {
        self.disk.medium().operations
    }

    /// Changes the delays of the disk for good.
    pub fn set_usual(&self, usual: DiskFaults) {
        self.disk.medium().usual = usual;
        self.end_faults();
    }

    /// Changes the usual time of a sync, without ending any fault.
    pub fn set_usual_sync(&self, sync: crate::rng::Latency) {
        let mut medium = self.disk.medium();
        if medium.faults.sync == medium.usual.sync {
            medium.faults.sync = sync;
        }
        medium.usual.sync = sync;
    }

    /// Makes the disk report this much free space, whatever is written. `None` for the true number.
    pub fn report_free(&self, bytes: Option<u64>) {
        let mut medium = self.disk.medium();
        (medium.reported_free, medium.mishaps.was_full) = (bytes, true);
    }

    /// Leaves no space on one volume until the faults end.
    pub fn fill_volume(&self, volume: Volume) {
        let mut medium = self.disk.medium();
        (medium.full_volume, medium.mishaps.was_full) = (Some(volume), true);
    }

    /// Replaces delays and faults by the usual ones.
    pub fn end_faults(&self) {
        let mut medium = self.disk.medium();
        (medium.faults, medium.delays_end_ns) = (medium.usual.clone(), None);
        (medium.full_volume, medium.bad_write, medium.fails_next) = (None, None, false);
    }

    /// Replaces the disk by an empty one.
    pub fn wipe(&self) {
        self.edit(Tree::wipe);
    }

    /// Makes reads of these bytes of a file fail with EIO, as after a checksum error of the file system.
    pub fn make_unreadable(&self, path: &str, bytes: Range<u64>) {
        let mut medium = self.disk.medium();
        medium.mishaps.has_damaged = true;
        medium.unreadable = medium.tree.find_file(path).ok().map(|id| (id, bytes));
    }

    /// Whether `path` leads to that file. If not, the disk forgets the fault.
    pub fn is_unreadable(&self, path: &str) -> bool {
        let mut medium = self.disk.medium();
        let found = medium.tree.find_file(path).ok();
        medium.unreadable.take_if(|(id, _)| Some(*id) != found);
        medium.unreadable.is_some()
    }

    /// Lets the next write to a table go wrong, unless the faults end first.
    pub fn spoil_write(&self, bad_write: BadWrite) {
        self.disk.medium().bad_write = Some(bad_write);
    }

    /// The paths of the checkpoint's tables, without their placeholders.
    pub fn tables(&self) -> Vec<String> {
        self.files_where(|tree, path, inode| path.ends_with(".table") && tree.content(inode).length() > 0)
    }

    /// Flips the bits of `mask` in one durable byte. False if there is no such file.
    pub fn rot(&self, path: &str, offset: u64, mask: u8) -> bool {
        let mut medium = self.disk.medium();
        let Ok(id) = medium.tree.find_file(path) else { return false };
        medium.mishaps.has_damaged = true;
        medium.tree.content_mut(id).rot(usize::try_from(offset).unwrap_or(usize::MAX), mask);
        true
    }

    /// The same, but the operating system still has the right byte. It gives it up when somebody asks for that, or when the
    /// power is cut.
    pub fn rot_behind_cache(&self, path: &str, offset: u64, mask: u8) {
        let mut medium = self.disk.medium();
        if let Ok(id) = medium.tree.find_file(path) {
            medium.mishaps.has_damaged = true;
            medium.tree.content_mut(id).rot_behind_cache(usize::try_from(offset).unwrap_or(usize::MAX), mask);
        }
    }
}
