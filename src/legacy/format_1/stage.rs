//! Writes the files of format 2 beside those of format 1, and switches to them.
//!
//! No file leaves its folder, because the log may be on another disk.

use std::io;

use rand_chacha::rand_core::Rng;

use super::directory::OldDirectory;
use super::files::{self, IDENTITY};
use super::log::LogReader;
use crate::legacy::format_1::codec::batch::Segment;
use crate::legacy::format_1::codec::convert_entry;
use crate::legacy::format_1::codec::identity::{Owner, encode_switching};
use crate::legacy::format_2;
use crate::runtime::{Disk, File, OpenMode, Runtime, names_in};
use crate::store::codec::identity::{self, Identity};
use crate::store::codec::log::sector::{SECTOR_BYTES, stamped};
use crate::store::codec::log::{BatchBuilder, EntryRef, Record, SegmentEnd, SegmentStart};
use crate::store::wal::parse_segment_name;
use crate::store::{checkpoint, wal};
use crate::types::Member;

/// Ending of a file of format 2 before the switch. Builds of format 1 ignore such files.
const STAGED: &str = ".format-2";
/// The identity for the time of the switch, before it gets its name.
const SWITCHING: &str = "switching.format-2";
const FOLDERS: [&str; 2] = [wal::DIRECTORY, checkpoint::DIRECTORY];

/// Writes all files, then commits the directory to the [`switch`]. Returns the number of segments.
pub(super) async fn commit<R: Runtime>(
    disk: &R::Disk,
    old: OldDirectory,
    members: Vec<Member>,
) -> io::Result<u64> {
    let segments = old.generations.len() as u64;
    remove_staged(disk).await?;
    remove_unused_segments(disk, &old.generations).await?;
    if let Err(error) = write_all::<R>(disk, old, members).await {
        // Gives the space back. If this fails as well, the next attempt removes the files.
        let _ = remove_staged(disk).await;
        return Err(error);
    }
    disk.rename(SWITCHING, IDENTITY).await?;
    Ok(segments)
}

/// Gives the new files their names. May be repeated after any step.
pub(super) async fn switch<D: Disk>(disk: &D, segments: u64) -> io::Result<()> {
    disk.sync_dir("").await?;
    if files::generations(disk).await?.len() as u64 != segments {
        return Err(io::Error::other(format!(
            "its log does not have the {segments} segments that it had before"
        )));
    }
    for folder in FOLDERS {
        for name in names_in(disk, folder).await? {
            if let Some(target) = name.strip_suffix(STAGED) {
                disk.rename(&format!("{folder}/{name}"), &format!("{folder}/{target}")).await?;
            }
        }
    }
    if !mutant!(MigrationSwitchNotSynced) {
        sync_folders(disk).await?;
    }
    disk.rename(&format!("{IDENTITY}{STAGED}"), IDENTITY).await?;
    disk.sync_dir("").await
}

async fn sync_folders<D: Disk>(disk: &D) -> io::Result<()> {
    for folder in FOLDERS {
        match disk.sync_dir(folder).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            synced => synced?,
        }
    }
    Ok(())
}

/// Removes what an attempt has written. The old build may have run since.
async fn remove_staged<D: Disk>(disk: &D) -> io::Result<()> {
    for folder in ["", wal::DIRECTORY, checkpoint::DIRECTORY] {
        for name in names_in(disk, folder).await? {
            if name.ends_with(STAGED) {
                disk.remove(format!("{folder}/{name}").trim_start_matches('/')).await?;
            }
        }
    }
    Ok(())
}

/// Format 2 must not reuse a file of format 1: it would take the old bytes for damaged sector stamps.
async fn remove_unused_segments<D: Disk>(disk: &D, used: &[u64]) -> io::Result<()> {
    for name in names_in(disk, wal::DIRECTORY).await? {
        let is_unused = match name.strip_suffix(".spare") {
            Some(stem) => parse_segment_name(&format!("{stem}.log")).is_some(),
            None => parse_segment_name(&name).is_some_and(|generation| !used.contains(&generation)),
        };
        if is_unused {
            disk.remove(&format!("{}/{name}", wal::DIRECTORY)).await?;
        }
    }
    Ok(())
}

async fn write_all<R: Runtime>(disk: &R::Disk, old: OldDirectory, members: Vec<Member>) -> io::Result<()> {
    write_log(disk, &old.generations, &members).await?;
    if let Some(mut loaded) = old.checkpoint {
        loaded.state.list_first_members(&members);
        let (folder, name) =
            (disk.subdirectory(checkpoint::DIRECTORY), format!("{}{STAGED}", format_2::FILE));
        format_2::write::<R>(folder, name, loaded).await.map_err(|error| {
            let kind = if error.is_disk_full() { io::ErrorKind::StorageFull } else { io::ErrorKind::Other };
            io::Error::new(kind, error.to_string())
        })?;
    }
    let Owner { member_id, cluster_id } = old.summary.owner;
    let directory = R::rng("data directory").next_u64().max(1);
    let new = Identity { member_id, cluster_id, directory, is_founder: true, has_old_files: false, members };
    write_file(disk, &format!("{IDENTITY}{STAGED}"), identity::encode(&new), 0).await?;
    write_file(disk, SWITCHING, encode_switching(old.summary.owner, old.generations.len() as u64), 0).await?;
    sync_folders(disk).await?;
    disk.sync_dir("").await
}

/// Converts the log batch by batch, so that votes, truncations and uncommitted entries stay what they were.
async fn write_log<D: Disk>(disk: &D, generations: &[u64], members: &[Member]) -> io::Result<()> {
    let (mut reader, mut previous, mut crc) = (LogReader::default(), None, 0);
    let end = |log: &[u8]| u32::try_from(log.len()).expect("segments are below 4 GiB");
    for &generation in generations {
        let old = files::read_segment(disk, generation).await?;
        let (mut log, file_bytes) = (Vec::new(), old.len().next_multiple_of(SECTOR_BYTES) as u64);
        let converted = reader.segment(Segment { generation, bytes: &old }, |_, records| {
            let mut builder = BatchBuilder::new(generation, end(&log), end(&log), crc);
            for record in records {
                match record {
                    Record::SegmentStart(start) => {
                        builder.push(&Record::SegmentStart(SegmentStart { previous, file_bytes, ..*start }))
                    }
                    Record::Entry(entry) => {
                        builder.push(&Record::Entry(EntryRef::new(&convert_entry(entry, members)?)))
                    }
                    other => builder.push(other),
                };
            }
            let (batch, checksum) = builder.finish();
            log.extend_from_slice(&batch);
            crc = checksum;
            Ok(())
        });
        converted.map_err(io::Error::other)?;
        drop(old);
        previous = Some(SegmentEnd { generation, end: end(&log) });
        write_file(disk, &(files::segment_path(generation) + STAGED), stamped(generation, &log), file_bytes)
            .await?;
    }
    Ok(())
}

/// Writes and syncs a new file. Zeros fill it up to `length`.
async fn write_file<D: Disk>(disk: &D, path: &str, content: Vec<u8>, length: u64) -> io::Result<()> {
    let file = disk.open(path, OpenMode::CreateNew).await?;
    file.set_len(length.max(content.len() as u64)).await?;
    file.write_sync(0, content).await
}
