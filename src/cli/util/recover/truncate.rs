//! `etched util recover DIR --truncate-log`: cuts the damaged end off a log, after making a copy of the whole.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;

use crate::legacy::{self, format_1};
use crate::node::directory::inventory::Contents;
use crate::node::directory::{Data, Survey, survey_stopped};
use crate::node::{Recovery, Survivor};
use crate::runtime::{Disk, File, OpenMode, Runtime, names_in, replace_file};
use crate::store::codec::command_of;
use crate::store::wal::{Repair, WalError, repair};
use crate::store::{checkpoint, wal};
use crate::types::{LogEntry, Payload};

/// The text to print. `shown` is the path of the data directory `disk`.
pub(super) async fn run<R: Runtime>(disk: &R::Disk, shown: &str) -> Result<String, String> {
    let locked = disk.lock("LOCK").await;
    locked.map_err(|error| format!("cannot lock {shown}: {error}; stop the member that uses it"))?;
    let unwritten =
        |error: io::Error| format!("cannot write in {shown}: {error}; check the disk and its free space");
    let unread =
        |error: &dyn Display| format!("cannot read {shown}: {error}; nothing was changed, check the disk");
    let hopeless = |error: WalError| {
        format!("the log in {shown} cannot be repaired: {error}; replace this member or restore a backup")
    };
    let Survey { inventory, data: Data { mended, .. } } = survey_stopped::<R>(disk).await?;
    if let Some(mended) = mended {
        mended.write(disk).await.map_err(unwritten)?;
        return Ok(
            "Repaired the log. The corrupt part was no longer needed, so nothing is lost.\n".to_owned()
        );
    }
    let mut intact = unsaved_entries::<R>(disk).await.map_err(|error| unread(&error))?;
    let has_format_1 = !matches!(inventory.contents, Contents::Current(_));
    let damage = match inventory.contents {
        Contents::Current(files) => files.log.err(),
        _ => format_1::log_damage(disk).await?,
    };
    match damage {
        None => return Ok("The log is not corrupt. Nothing was changed.\n".to_owned()),
        Some(error) if error.is_inconclusive() => return Err(unread(&error)),
        Some(error @ WalError::Missing { .. }) => {
            return Ok(format!("The log cannot be repaired: {error}\n"));
        }
        Some(error @ WalError::Format { .. }) => return Err(hopeless(error)),
        Some(error) if leaves_nothing(disk, &error).await.map_err(|error| unread(&error))? => {
            return Err(hopeless(error));
        }
        Some(_) => {}
    }
    let kept = keep_copy(disk).await.map_err(unwritten)?;
    Recovery::Truncated { is_alone: false }.write(disk).await.map_err(unwritten)?;
    let Repair { found, last } = match has_format_1 {
        true => format_1::repair(disk).await?,
        false => match repair::<R>(disk).await {
            Err(error @ WalError::Missing { .. }) => {
                return Ok(format!("{kept}The log cannot be repaired: {error}\n"));
            }
            repaired => repaired.map_err(hopeless)?,
        },
    };
    let removed = intact.split_off(&last.map_or(0, |it| it.index + 1));
    let next = allow_start::<R>(disk, &removed).await.map_err(unwritten)?;
    let cuts: String = found.iter().map(|error| format!("Truncated the log here: {error}\n")).collect();
    let last = last.map_or("none".to_owned(), |last| format!("{} of term {}", last.index, last.term));
    Ok(format!(
        "{cuts}{kept}{}Last entry now: {last}. Later entries may have been acknowledged to clients, so any key may \
         now have an older value.\n{next}\n",
        list_outdated(&removed)
    ))
}

/// The intact entries after the checkpoint, also those behind the damage. Errors: the disk has failed to tell.
async fn unsaved_entries<R: Runtime>(disk: &R::Disk) -> Result<BTreeMap<u64, LogEntry>, String> {
    let meta = checkpoint::peek_manifest::<R>(disk).await.map_err(|error| error.to_string())?;
    let first = meta.map_or(0, |meta| meta.applied.index + 1);
    match wal::remains::read::<R>(disk, &disk.subdirectory(wal::DIRECTORY), first).await {
        Ok(remains) => Ok(remains.entries),
        Err(error) if error.is_inconclusive() => Err(error.to_string()),
        Err(_) => Ok(BTreeMap::new()),
    }
}

/// Whether cutting the log at `damage` would leave neither a log nor a checkpoint.
async fn leaves_nothing(disk: &impl Disk, damage: &WalError) -> Result<bool, String> {
    let is_at_start = match damage {
        WalError::Corrupt { file, offset: 0, .. } => wal::parse_segment_name(file) == Some(1),
        other => matches!(other, WalError::Deleted { newest: 0, .. }),
    };
    Ok(is_at_start && legacy::main_file(disk).await.map_err(|error| error.to_string())?.is_none())
}

/// Copies the log's segments to a new folder of the data directory. Returns a line that names it.
async fn keep_copy(disk: &impl Disk) -> io::Result<String> {
    let mut segments = names_in(disk, wal::DIRECTORY).await?;
    segments.retain(|name| wal::parse_segment_name(name).is_some());
    if segments.is_empty() {
        disk.create_dir(wal::DIRECTORY).await?;
        return disk.sync_dir("").await.map(|()| String::new());
    }
    let taken = names_in(disk, "").await?;
    let mut names = (1..).map(|number: u32| format!("uncut-log-{number}"));
    let name = names.find(|name| !taken.contains(name)).unwrap_or_default();
    disk.create_dir(&name).await?;
    let copy = disk.subdirectory(&name);
    for segment in segments {
        let file = disk.open(&format!("{}/{segment}", wal::DIRECTORY), OpenMode::Read).await?;
        let length = usize::try_from(file.len().await?).map_err(io::Error::other)?;
        replace_file(&copy, &segment, file.read_at(0, length).await?).await?;
    }
    disk.sync_dir("").await?;
    Ok(format!("The whole log is kept in {} until you remove it.\n", copy.display()))
}

/// Lets a member without peers start as usual, unless the `removed` entries may have added one. Returns what comes next.
async fn allow_start<R: Runtime>(
    disk: &R::Disk,
    removed: &BTreeMap<u64, LogEntry>,
) -> io::Result<&'static str> {
    let keeps_members = !removed.values().any(|entry| matches!(entry.payload, Payload::Membership(_)));
    let is_alone = |left: Survivor| left.members().iter().map(|member| member.id).eq([left.member_id]);
    if !(keeps_members && Survivor::read_locked::<R>(disk).await.is_ok_and(is_alone)) {
        return Ok(
            "The member cannot rejoin its cluster. Replace it, or continue alone with --force-new-cluster.",
        );
    }
    Recovery::Truncated { is_alone: true }.write(disk).await?;
    Ok("The next start raises the revision, so clients will resync.")
}

/// One line for each key that the `removed` entries put, as far as they are intact.
fn list_outdated(removed: &BTreeMap<u64, LogEntry>) -> String {
    let mut keys = BTreeSet::new();
    for envelope in removed.values().filter_map(|entry| command_of(&entry.payload).ok().flatten()) {
        keys.extend(envelope.command.puts().into_iter().map(|put| put.key.clone()));
    }
    keys.iter().map(|key| format!("outdated: \"{}\"\n", key.escape_ascii())).collect()
}
