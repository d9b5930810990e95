//! Repair of a damaged log: everything from the first damage on is removed.
//!
//! The removed entries may have been acknowledged. So a member never repairs its log by itself; an operator decides.

use crate::runtime::{Disk, File, OpenMode, Runtime};
use crate::store::codec::log::sector::SECTOR_BYTES;
use crate::types::LogPosition;

use super::newest_segment::NewestSegment;
use super::scan;
use super::segment::{DIRECTORY, list, segment_name};
use super::{WalError, parse_segment_name};

/// A repaired log.
#[derive(Debug)]
pub struct Repair {
    /// What was wrong, in the order of the repair. Empty if the log was intact.
    pub found: Vec<WalError>,
    /// Position of the last entry that is left.
    pub last: Option<LogPosition>,
}

/// Removes damaged parts of the log in the data directory `root`, and all that follows them. Fails if entries are
/// missing at the beginning of the log, or if another build wrote it.
pub async fn repair<R: Runtime>(root: &R::Disk) -> Result<Repair, WalError> {
    let folder = root.subdirectory(DIRECTORY);
    let mut found = Vec::new();
    loop {
        let error = match scan::read::<R>(root, &folder, u64::MAX).await {
            Ok(scan) => return Ok(Repair { found, last: scan.recovered.last }),
            Err(error) => error,
        };
        match &error {
            WalError::Corrupt { file, offset, .. } => cut::<R>(root, &folder, file, *offset).await?,
            WalError::Shortened { file, file_bytes, .. } => {
                let segment = open::<R>(&folder, file).await?;
                let extended = segment.set_len(*file_bytes).await;
                extended.map_err(|error| WalError::io(file, error))?;
                segment.write_sync(0, Vec::new()).await.map_err(|error| WalError::io(file, error))?;
            }
            WalError::Deleted { newest, .. } => set_newest::<R>(root, *newest).await?,
            WalError::Io { .. } | WalError::Format { .. } | WalError::Missing { .. } => return Err(error),
        }
        found.push(error);
    }
}

/// Removes the log from `offset` in the segment `file` on.
async fn cut<R: Runtime>(root: &R::Disk, folder: &R::Disk, file: &str, offset: u64) -> Result<(), WalError> {
    let failed = |error| WalError::io(file, error);
    let damaged = parse_segment_name(file).unwrap_or(0);
    let kept = if offset == 0 { damaged.saturating_sub(1) } else { damaged };
    set_newest::<R>(root, kept).await?;
    for generation in list(folder).await?.segments.into_iter().rev().filter(|generation| *generation > kept) {
        // Earlier removals must be durable, also those of a repair that was killed. Otherwise a power cut could leave a
        // gap, and the segments below a gap count as purged.
        folder.sync_dir("").await.map_err(failed)?;
        folder.remove(&segment_name(generation)).await.map_err(failed)?;
    }
    folder.sync_dir("").await.map_err(failed)?;
    if offset == 0 {
        return Ok(());
    }
    let segment = open::<R>(folder, file).await?;
    // The sector of `offset` keeps its stamp, because it also holds the end of the last intact batch.
    let sector_end = offset.next_multiple_of(SECTOR_BYTES as u64);
    let length = segment.len().await.map_err(failed)?;
    let stamp = segment.read_at(sector_end.saturating_sub(8), 8).await.map_err(failed)?;
    let mut zeros = vec![0; (length.max(sector_end) - offset) as usize];
    let in_sector = (sector_end - offset) as usize;
    if in_sector >= stamp.len() {
        zeros[in_sector - stamp.len()..in_sector].copy_from_slice(&stamp);
    }
    segment.write_sync(offset, zeros).await.map_err(failed)
}

async fn set_newest<R: Runtime>(root: &R::Disk, generation: u64) -> Result<(), WalError> {
    let failed = |error| WalError::io(&root.display(), error);
    NewestSegment::open(root).await.map_err(failed)?.set(generation).await.map_err(failed)
}

async fn open<R: Runtime>(folder: &R::Disk, file: &str) -> Result<<R::Disk as Disk>::File, WalError> {
    folder.open(file, OpenMode::Write).await.map_err(|error| WalError::io(file, error))
}
