//! The files of a data directory of format 1.

use std::io;

use crate::legacy::format_1::codec::batch::Segment;
use crate::runtime::{Disk, File, OpenMode, names_in};
pub(super) use crate::store::codec::identity::FILE as IDENTITY;
use crate::store::wal::{self, parse_segment_name, segment_name};

/// The content of a file, up to `limit` bytes.
pub(super) async fn read<D: Disk>(disk: &D, path: &str, limit: u32) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read).await?;
    file.read_at(0, file.len().await?.min(limit.into()) as usize).await
}

pub(super) fn segment_path(generation: u64) -> String {
    format!("{}/{}", wal::DIRECTORY, segment_name(generation))
}

pub(super) async fn read_segment<D: Disk>(disk: &D, generation: u64) -> io::Result<Vec<u8>> {
    read(disk, &segment_path(generation), u32::MAX).await
}

/// The generations of all segment files, oldest first.
pub(super) async fn generations<D: Disk>(disk: &D) -> io::Result<Vec<u64>> {
    Ok(names_in(disk, wal::DIRECTORY).await?.iter().filter_map(|name| parse_segment_name(name)).collect())
}

/// The generations that make up the log. A crash may have left others: a newest one whose creation it interrupted,
/// and purged ones below a gap.
pub(super) async fn current_generations<D: Disk>(disk: &D) -> io::Result<Vec<u64>> {
    let mut all = generations(disk).await?;
    if let Some((&generation, older)) = all.split_last()
        && generation.checked_sub(1) == Some(older.last().copied().unwrap_or(0))
        && !(Segment { generation, bytes: &read_segment(disk, generation).await? }).is_started()
    {
        all.pop();
    }
    let gap = all.windows(2).rposition(|pair| pair[0].checked_add(1) != Some(pair[1]));
    Ok(all.split_off(gap.map_or(0, |gap| gap + 1)))
}
