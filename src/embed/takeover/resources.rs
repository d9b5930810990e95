//! The memory and disk space that a member needs for etcd's data.

use std::path::Path;

use crate::etcd::files::EtcdDatabase;
use crate::etcd::import::{EtcdMember, with_database};
use crate::node::NodeConfig;
use crate::node::directory::paths::EtcdFiles;
use crate::runtime::{BlockFile, Disk, FileSystem, Runtime, fit_to_volume};

/// Memory for each stored revision besides its bytes, at the peak of an import.
const RECORD_BYTES: u64 = 256;
/// A long key and the largest value that stays in memory.
const MAX_RESIDENT_BYTES: u64 = 768;
/// Fewer bytes than a stored revision takes in etcd's database.
const MIN_STORED_BYTES: u64 = 48;
/// Segments of the log: one in use, and the reserve below which a member raises NOSPACE.
const SEGMENTS: u64 = 3;
pub const MB: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needs {
    pub memory_bytes: u64,
    checkpoint_bytes: u64,
    log_bytes: u64,
}

impl Needs {
    /// For this many stored revisions with so many bytes.
    pub fn of(records: u64, bytes: u64, config: &NodeConfig) -> Needs {
        let resident = bytes.min(records.saturating_mul(MAX_RESIDENT_BYTES)) + records * RECORD_BYTES;
        Needs {
            memory_bytes: resident + resident / 4,
            checkpoint_bytes: bytes + records * RECORD_BYTES / 2,
            log_bytes: SEGMENTS * config.segment_bytes,
        }
    }

    pub fn disk_bytes(&self) -> u64 {
        self.checkpoint_bytes + self.log_bytes
    }

    /// Errors: the disk of `member` or of `log` lacks space.
    pub async fn check_disks(&self, host: &impl FileSystem, member: &Path, log: &Path) -> Result<(), String> {
        let segment_bytes = self.log_bytes / SEGMENTS;
        let (free, _) = measure(host, member, segment_bytes).await?;
        let (free_for_log, segment_bytes) = measure(host, log, segment_bytes).await?;
        let log_bytes = SEGMENTS * segment_bytes;
        // Two disks hardly have the same free space.
        let needed = self.checkpoint_bytes + if free == free_for_log { log_bytes } else { 0 };
        for (path, free, needed) in [(member, free, needed), (log, free_for_log, log_bytes)] {
            if free < needed {
                let (path, free, needed) = (path.display(), free / MB, needed.div_ceil(MB));
                return Err(format!(
                    "the takeover needs {needed} MB on the disk of {path}, which has {free} MB free; free some space, \
                     or compact etcd"
                ));
            }
        }
        Ok(())
    }

    /// Errors: `available` bytes of memory are too few.
    pub fn check_memory(&self, available: Option<u64>) -> Result<(), String> {
        let Some(available) = available.filter(|available| *available < self.memory_bytes) else {
            return Ok(());
        };
        Err(format!(
            "the takeover needs {} MB of memory, and {} MB are available; Etched keeps all keys in memory, \
             so add memory, or compact etcd",
            self.memory_bytes.div_ceil(MB),
            available / MB
        ))
    }
}

/// The free space of the volume of `folder`, and what `segment_bytes` becomes there.
async fn measure(host: &impl FileSystem, folder: &Path, segment_bytes: u64) -> Result<(u64, u64), String> {
    let free = async {
        let disk = host.disk(folder, false)?;
        std::io::Result::Ok((disk.free_bytes("").await?, fit_to_volume(&disk, "", segment_bytes).await))
    };
    free.await.map_err(|error| format!("cannot read the free space of {}: {error}", folder.display()))
}

/// Errors: the machine is too small. The database is only read if its length leaves a doubt, because clients may wait.
pub(super) async fn check<H: FileSystem>(
    files: &EtcdFiles<H>,
    etcd: &EtcdMember,
    config: &NodeConfig,
) -> Result<(), String> {
    let (host, path) = (files.host().clone(), etcd.database_path.clone());
    let check = async |records, bytes| {
        let needs = Needs::of(records, bytes, config);
        needs.check_memory(H::Runtime::memory().map(|memory| memory.available_bytes))?;
        needs.check_disks(files.host(), &files.member, &files.log).await
    };
    let length = host.open_file(&path).and_then(|file| file.len()).map_err(|error| files.failed(error))?;
    if check(length / MIN_STORED_BYTES, 0).await.is_ok() {
        return Ok(());
    }
    let measured = H::Runtime::spawn_blocking("etcd's database", move || {
        with_database(&host, &path, EtcdDatabase::measure)
    });
    let (records, bytes) = measured.await.map_err(|error| error.to_string())??;
    check(records, bytes).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::OsHost;

    #[tokio::test]
    async fn data_that_does_not_fit_is_refused() {
        let (config, folder) = (NodeConfig::new("a", Vec::new()), std::env::temp_dir());
        let [small, huge] =
            [(1000, 0), (1 << 40, 1 << 50)].map(|(records, bytes)| Needs::of(records, bytes, &config));
        assert_eq!(
            Needs::of(1000, 1 << 30, &config).check_memory(Some(2 * MB)),
            Ok(()),
            "values stay on the disk"
        );
        assert_eq!([small.check_memory(Some(MB)), huge.check_memory(None)], [Ok(()), Ok(())]);
        assert!(huge.check_memory(Some(1 << 40)).is_err_and(|error| error.contains("MB of memory")));
        assert_eq!(small.check_disks(&OsHost, &folder, &folder).await, Ok(()));
        assert!(
            huge.check_disks(&OsHost, &folder, &folder).await.is_err_and(|error| error.contains("MB free"))
        );
    }
}
