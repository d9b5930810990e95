//! `etched util recover` on a locked directory of format 1, which stays in that format.

use std::collections::BTreeMap;
use std::io;

use super::directory::{OldDirectory, damaged, unreadable, unusable_log};
use super::files;
use super::log::{LogReader, next_index};
use crate::legacy::format_1::codec::convert_entry;
use crate::legacy::format_1::codec::identity::Owner;
use crate::runtime::{Disk, File, OpenMode};
use crate::state::State;
use crate::store::codec::command_of;
use crate::store::codec::log::Record;
use crate::store::wal::{self, Repair, WalError, parse_segment_name};
use crate::types::LogPosition;
use crate::types::OpenError;

/// A member's state after its whole log, committed or not.
pub(crate) struct Whole {
    pub(crate) member_id: u64,
    pub(crate) cluster_id: u64,
    pub(crate) last: Option<LogPosition>,
    pub(crate) state: State,
}

/// The refusal of an offline command for the directory `path`, whose migration has begun to switch its files.
pub(crate) fn interrupted_migration(path: &str) -> OpenError {
    OpenError::Config(format!(
        "the migration of {path} to format 2 was interrupted; start the member once to complete it"
    ))
}

/// Applies the log of `disk`, which was read as `old`. Changes nothing.
pub(crate) async fn read_whole(disk: &impl Disk, old: OldDirectory) -> Result<Whole, OpenError> {
    let path = disk.display();
    if old.checkpoint.is_none() {
        old.summary.require_log(&path)?;
    }
    let members = old.summary.members(BTreeMap::new());
    let applied = old.checkpoint.as_ref().map(|loaded| loaded.applied);
    let mut state = old.checkpoint.map_or_else(State::new, |loaded| loaded.state);
    state.list_first_members(&members);
    let mut entries = BTreeMap::new();
    let log = LogReader::read(disk, &old.generations, |record| {
        match record {
            Record::Entry(entry) if entry.position.index >= next_index(applied) => {
                entries.insert(entry.position.index, convert_entry(entry, &members)?);
            }
            Record::Truncated(after) => drop(entries.split_off(&next_index(*after))),
            _ => {}
        }
        Ok(())
    });
    let last = log.await.map_err(|error| unusable_log(&path, &error))?.last;
    for entry in entries.values() {
        if let Some(command) = command_of(&entry.payload).map_err(|error| damaged(&path, &error, ""))? {
            state.apply_deferring(&command);
        }
    }
    let Owner { member_id, cluster_id } = old.summary.owner;
    Ok(Whole { member_id, cluster_id, last: last.max(applied), state })
}

/// The first damage of the log, if it has any. Errors: it cannot be cut there.
pub(crate) async fn log_damage<D: Disk>(disk: &D) -> Result<Option<WalError>, OpenError> {
    Ok(examine(disk).await?.err().map(|(error, ..)| error))
}

/// The last entry of an intact log, or the first damage with its generation and offset.
async fn examine<D: Disk>(disk: &D) -> Result<Result<Option<LogPosition>, (WalError, u64, u64)>, OpenError> {
    let path = disk.display();
    let generations = files::current_generations(disk).await.map_err(|error| unreadable(&path, &error))?;
    let error = match LogReader::read(disk, &generations, |_| Ok(())).await {
        Ok(log) => return Ok(Ok(log.last)),
        Err(error) => error,
    };
    let WalError::Corrupt { file, offset, .. } = &error else { return Err(unusable_log(&path, &error)) };
    let (generation, offset) = (parse_segment_name(file).unwrap_or(u64::MAX), *offset);
    if offset == 0 && generations.first() == Some(&generation) {
        return Err(damaged(&path, &format!("{error}; a repair would leave nothing of the log"), ""));
    }
    Ok(Err((error, generation, offset)))
}

/// Removes the log from its first damage on, as [`wal::repair`] does.
pub(crate) async fn repair<D: Disk>(disk: &D) -> Result<Repair, OpenError> {
    let (path, mut found) = (disk.display(), Vec::new());
    loop {
        let (error, generation, offset) = match examine(disk).await? {
            Ok(last) => return Ok(Repair { found, last }),
            Err(damage) => damage,
        };
        cut(disk, generation, offset).await.map_err(|error| {
            OpenError::Disk(format!("cannot repair the log in {path}: {error}; check the disk"))
        })?;
        found.push(error);
    }
}

/// Removes the log from `offset` in the segment of `generation` on.
async fn cut<D: Disk>(disk: &D, generation: u64, offset: u64) -> io::Result<()> {
    for later in files::generations(disk).await?.into_iter().rev() {
        if later > generation {
            disk.remove(&files::segment_path(later)).await?;
            disk.sync_dir(wal::DIRECTORY).await?;
        }
    }
    let file = disk.open(&files::segment_path(generation), OpenMode::Write).await?;
    file.write_sync(offset, vec![0; file.len().await?.saturating_sub(offset) as usize]).await
}
