//! The files of a member that another one has replaced in its data directory.
//!
//! Nothing proves that the cluster has all their data, so they move to a folder that is a data directory by itself.
//! Only an operator removes it. A second loss of data waits for that, because something keeps going wrong. A removal
//! is deliberate, so a removed member may leave further folders while half of the volume is free.

use std::io::{self, ErrorKind};

use crate::legacy;
use crate::runtime::{Disk, File, OpenMode, names_in, replace_file};
use crate::store::codec::contacts;
use crate::store::{checkpoint, wal};

/// The folder's name, before the ID of the new member.
const PREFIX: &str = "replaced-by-";
const COPY_STEP_BYTES: usize = 4 << 20;

fn folder(successor: u64) -> String {
    format!("{PREFIX}{successor:x}")
}

/// The size of the checkpoint. Errors: the reason in words.
pub(super) async fn saved_bytes(disk: &impl Disk) -> Result<u64, String> {
    let (mut bytes, failed) = (0, |error| format!("cannot read {}: {error}", disk.display()));
    for name in names_in(disk, checkpoint::DIRECTORY).await.map_err(failed)? {
        if name != checkpoint::RESERVE {
            let file = disk.open(&format!("{}/{name}", checkpoint::DIRECTORY), OpenMode::Read).await;
            bytes += file.map_err(failed)?.len().await.map_err(failed)?;
        }
    }
    Ok(bytes)
}

/// Whether a store of `bytes` can be kept beside its successor. Errors: the reason in words.
pub(super) async fn check_room(disk: &impl Disk, bytes: u64, is_removed: bool) -> Result<(), String> {
    let (path, failed) = (disk.display(), |error| format!("cannot read {}: {error}", disk.display()));
    let free = disk.free_bytes("").await.map_err(failed)?;
    let allows_more = is_removed && free >= disk.volume_bytes("").await / 2;
    for name in disk.list("").await.map_err(failed)?.iter().filter(|name| name.starts_with(PREFIX)) {
        // An interrupted replacement leaves a folder without data.
        if !allows_more && disk.list(name).await.map_err(failed)?.iter().any(|inner| inner == wal::DIRECTORY)
        {
            return Err(format!(
                "{path}/{name} still has the data of an earlier replacement; move that folder elsewhere or delete it"
            ));
        }
    }
    if free < bytes {
        return Err(format!(
            "{path} has {free} bytes free, but needs {bytes} to keep the old data beside the new"
        ));
    }
    Ok(())
}

/// Makes [`clear`] keep the files. `identity` is the name of the old member's.
pub(super) async fn mark_kept(disk: &impl Disk, identity: &str, successor: u64) -> io::Result<()> {
    let folder = folder(successor);
    disk.create_dir(&folder).await?;
    copy(disk, identity, &format!("{folder}/{identity}")).await?;
    disk.sync_dir(&folder).await?;
    disk.sync_dir("").await
}

/// Makes room for the member `successor`. Can be repeated after a crash.
pub(super) async fn clear(disk: &impl Disk, successor: u64) -> io::Result<()> {
    let folder = folder(successor);
    // Released builds leave no mark.
    let has_checkpoint = legacy::main_file(disk).await.map_err(io::Error::other)?.is_some();
    let has_data = has_checkpoint || disk.list("").await?.contains(&folder);
    if has_data && !mutant!(ReplacedDataErased) {
        move_to(disk, &folder).await?;
        let path = format!("{}/{folder}", disk.display());
        tracing::warn!(path, "the data of the replaced member is kept until you remove it");
    }
    remove(disk).await?;
    replace_file(disk, "contacts", contacts::encode(&Default::default())).await
}

async fn move_to(disk: &impl Disk, folder: &str) -> io::Result<()> {
    type IsData = fn(&str) -> bool;
    let is_data: [(_, IsData); 3] = [
        (wal::DIRECTORY, |name| wal::parse_segment_name(name).is_some()),
        (checkpoint::DIRECTORY, |name| name != checkpoint::RESERVE && !name.ends_with(".tmp")),
        ("", |name| name == wal::NEWEST_SEGMENT),
    ];
    for (source, is_data) in is_data {
        let target = if source.is_empty() { folder.to_owned() } else { format!("{folder}/{source}") };
        disk.create_dir(&target).await?;
        disk.sync_dir(folder).await?;
        disk.sync_dir("").await?;
        for name in names_in(disk, source).await?.iter().filter(|name| is_data(name)) {
            let (from, to) = (format!("{source}/{name}"), format!("{target}/{name}"));
            let from = from.trim_start_matches('/');
            match disk.rename(from, &to).await {
                // The original is removed with the files that are no data.
                Err(error) if error.kind() == ErrorKind::CrossesDevices => copy(disk, from, &to).await?,
                renamed => renamed?,
            }
            sometimes!("a replacement moves a file of the old member aside");
        }
        disk.sync_dir(&target).await?;
    }
    Ok(())
}

async fn copy(disk: &impl Disk, from: &str, to: &str) -> io::Result<()> {
    let (original, copy) = (disk.open(from, OpenMode::Read).await?, disk.open(to, OpenMode::Create).await?);
    let length = original.len().await?;
    copy.set_len(length).await?;
    for offset in (0..length).step_by(COPY_STEP_BYTES) {
        let step = (length - offset).min(COPY_STEP_BYTES as u64) as usize;
        copy.write_sync(offset, original.read_at(offset, step).await?).await?;
    }
    Ok(())
}

/// Removes log and checkpoint.
pub(super) async fn remove(disk: &impl Disk) -> io::Result<()> {
    let is_missing = |error: &io::Error| error.kind() == ErrorKind::NotFound;
    match disk.remove(wal::NEWEST_SEGMENT).await {
        Err(error) if !is_missing(&error) => return Err(error),
        _ => disk.sync_dir("").await?,
    }
    for folder in [wal::DIRECTORY, checkpoint::DIRECTORY] {
        let names = match disk.list(folder).await {
            Err(error) if is_missing(&error) => continue,
            listed => listed?,
        };
        // A log on a disk of its own shares its folder with other files.
        for name in names.iter().filter(|name| folder != wal::DIRECTORY || wal::segment::is_log_file(name)) {
            disk.remove(&format!("{folder}/{name}")).await?;
        }
        disk.sync_dir(folder).await?;
    }
    Ok(())
}
