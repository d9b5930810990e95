//! Control of a disk by the runner: delays, errors, power cuts and bit rot.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::DiskNode;
use super::content::Content;
use crate::world::rng::Latency;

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
    /// Writes beyond this many bytes fail: the disk is full.
    pub capacity_bytes: Option<u64>,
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
            capacity_bytes: None,
        }
    }
}

/// A copy of a disk's durable content.
#[derive(Clone, Debug)]
pub struct DiskCopy(Vec<(String, Vec<u8>)>);

/// The contents of files by path.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Controls one node's disk.
pub struct DiskControl {
    pub(in crate::world) disk: Arc<DiskNode>,
}

impl DiskControl {
    /// Replaces delays and faults.
    pub fn set_faults(&self, faults: DiskFaults) {
        self.disk.medium().faults = faults;
    }

    /// Cuts the machine's power after `operations` more operations have begun.
    pub fn cut_after(&self, operations: u64) {
        let mut medium = self.disk.medium();
        medium.cut_at = Some(medium.operations + operations);
    }

    /// The durable bytes of a file whose name is durable.
    pub fn synced_image(&self, path: &str) -> Option<Vec<u8>> {
        let medium = self.disk.medium();
        let id = medium.durable_names.get(path)?;
        Some(medium.contents[*id].durable().to_vec())
    }

    /// The names of all files.
    pub fn files(&self) -> Vec<String> {
        self.disk.medium().names.keys().cloned().collect()
    }

    /// The files whose name or bytes a power cut could change. Files of zeros are left out.
    pub fn at_risk(&self) -> Vec<String> {
        let medium = self.disk.medium();
        let kept = |(name, id): &(&String, &usize)| {
            let content = &medium.contents[**id];
            content.is_blank() || (medium.durable_names.get(*name) == Some(*id) && content.is_durable())
        };
        medium.names.iter().filter(|file| !kept(file)).map(|(name, _)| name.clone()).collect()
    }

    /// Bytes of all files.
    pub fn used_bytes(&self) -> u64 {
        self.disk.medium().used_bytes()
    }

    /// The durable files and their durable bytes.
    pub fn copy(&self) -> DiskCopy {
        let medium = self.disk.medium();
        let durable = |(path, id): (&String, &usize)| (path.clone(), medium.contents[*id].durable().to_vec());
        DiskCopy(medium.durable_names.iter().map(durable).collect())
    }

    /// Replaces all files by those of a copy.
    pub fn restore(&self, copy: DiskCopy) {
        let mut medium = self.disk.medium();
        medium.wipe();
        for (path, bytes) in copy.0 {
            let id = medium.contents.len();
            medium.contents.push(Content::with_bytes(bytes));
            medium.names.insert(path.clone(), id);
            medium.durable_names.insert(path, id);
        }
    }

    /// The files as a power cut that loses all it can would leave them.
    pub fn durable_files(&self) -> Files {
        self.copy().0.into_iter().collect()
    }

    /// The synced bytes of all files, under the names that they have now.
    pub fn synced_files(&self) -> Files {
        let medium = self.disk.medium();
        medium
            .names
            .iter()
            .map(|(path, id)| (path.clone(), medium.contents[*id].durable().to_vec()))
            .collect()
    }

    /// Replaces all files.
    pub fn set_files(&self, files: &Files) {
        self.restore(DiskCopy(files.clone().into_iter().collect()));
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

    /// Makes the disk report this much free space, whatever is written. `None` for the true number.
    pub fn report_free(&self, bytes: Option<u64>) {
        self.disk.medium().reported_free = bytes;
    }

    /// Replaces delays and faults by the usual ones.
    pub fn end_faults(&self) {
        let mut medium = self.disk.medium();
        medium.faults = medium.usual.clone();
    }

    /// Replaces the disk by an empty one.
    pub fn wipe(&self) {
        self.disk.medium().wipe();
    }

    /// Flips the bits of `mask` in one durable byte. False if there is no such file.
    pub fn rot(&self, path: &str, offset: u64, mask: u8) -> bool {
        let mut medium = self.disk.medium();
        let Some(id) = medium.names.get(path).copied() else { return false };
        medium.contents[id].rot(usize::try_from(offset).unwrap_or(usize::MAX), mask);
        true
    }

    /// The same, but the operating system still has the right byte. It gives it up when somebody asks for that, or when the
    /// power is cut.
    pub fn rot_behind_cache(&self, path: &str, offset: u64, mask: u8) {
        let mut medium = self.disk.medium();
        if let Some(id) = medium.names.get(path).copied() {
            medium.contents[id].rot_behind_cache(usize::try_from(offset).unwrap_or(usize::MAX), mask);
        }
    }
}
