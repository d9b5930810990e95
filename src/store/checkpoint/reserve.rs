//! Disk space that is set aside, because freeing space first takes some: a delete needs a log segment, dropping a table
//! needs a new manifest, and shrinking a table needs a copy of its live records.

use std::io;
use std::sync::atomic::Ordering;

use super::folder::Folder;
use crate::runtime::{Departure, Disk, File, OpenMode, Runtime};

/// It has no content, and nothing depends on its existence.
pub(super) const FILE: &str = "reserve";
/// The reserve is a multiple of this part of a table, so that its size rarely changes.
const STEP_PART: u64 = 8;
/// The part of a table that the log gets at a time: one short segment.
const LOG_PART: u64 = 16;

#[derive(Default)]
pub(super) struct Reserve {
    /// The length of the file, once this process has set it.
    bytes: Option<u64>,
    /// Whether the log's part stays free, because the log needs space for every write.
    pub spares_log: bool,
}

impl Reserve {
    /// Reserves the size of the largest table. A failure leaves the rest to the next call.
    pub async fn fill<R: Runtime>(&mut self, folder: &Folder<R>, largest_table_bytes: u64) {
        let table_bytes = folder.table_bytes();
        let step = table_bytes.div_ceil(STEP_PART);
        let wanted = largest_table_bytes.clamp(1, table_bytes).next_multiple_of(step);
        if self.bytes != Some(wanted) {
            let spared = if self.spares_log { table_bytes / LOG_PART } else { 0 };
            self.set(folder, resize(&folder.disk, spared, |_| wanted).await.ok());
        }
    }

    /// Frees enough for a short segment of the log, and keeps the rest for the checkpoint that will release older ones.
    pub async fn lend_to_log<R: Runtime>(&mut self, folder: &Folder<R>) {
        let part = folder.table_bytes() / LOG_PART;
        if folder.disk.free_bytes("").await.is_ok_and(|free| free < folder.table_bytes()) {
            self.set(folder, resize(&folder.disk, 0, |length| length - part.min(length / 2)).await.ok());
        }
    }

    fn set<R: Runtime>(&mut self, folder: &Folder<R>, bytes: Option<u64>) {
        self.bytes = bytes;
        folder.activity.reserved_bytes.store(bytes.unwrap_or(0), Ordering::Relaxed);
    }

    /// Returns whether that has freed any space.
    pub async fn release<R: Runtime>(&mut self, folder: &Folder<R>) -> bool {
        let is_freed =
            self.bytes != Some(0) && folder.placeholders.vacate(FILE, Departure::Remove).await.is_ok();
        self.set(folder, Some(0));
        sometimes!("a full disk takes the reserve", is_freed);
        is_freed
    }
}

/// Frees the reserve of the data directory `disk` before its checkpoint is opened. Returns whether there was one.
pub(crate) async fn remove_reserve(disk: &impl Disk) -> bool {
    disk.remove(&format!("{}/{FILE}", super::DIRECTORY)).await.is_ok()
}

/// `wanted` gets the old length. Returns the new one, which is less if growing would not leave `spared` bytes free.
async fn resize(disk: &impl Disk, spared: u64, wanted: impl FnOnce(u64) -> u64) -> io::Result<u64> {
    let file = disk.open(FILE, OpenMode::Create).await?;
    let (before, free) = (file.len().await?, disk.free_bytes("").await.unwrap_or(u64::MAX));
    let length = wanted(before).min(before.saturating_add(free.saturating_sub(spared)));
    file.set_len(length).await.map(|()| length)
}
