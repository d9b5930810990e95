//! Reads a member's folder, for a start or for an offline command. Writes nothing.

use super::inventory::{Checkpoint, Contents, Copies, Files, Inventory};
use super::recovery::Recovery;
use crate::legacy::{self, format_1};
use crate::node::advice::Damage;
use crate::node::members::identity;
use crate::runtime::{Disk, Runtime, names_in};
use crate::state::members::Members;
use crate::store::checkpoint::{self, LocalRepair, check_unmarked, peek_manifest, plan_repair};
use crate::store::codec::command_of;
use crate::store::codec::meta::Meta;
use crate::store::codec::takeover::RECORD;
use crate::store::wal::{self, remains::Mended};
use crate::types::{Command, LogEntry, Member, OpenError, Payload};

/// An inventory, and the data behind it that a plan may need.
pub(crate) struct Survey {
    pub inventory: Inventory,
    pub data: Data,
}

#[derive(Default)]
pub(crate) struct Data {
    /// The log's entries after the checkpoint.
    pub(super) entries: Vec<LogEntry>,
    /// Set if the log [is mendable](Files::is_log_mendable).
    pub mended: Option<Mended>,
    /// Set if the checkpoint has [`Copies`].
    pub(super) repair: Option<LocalRepair>,
    /// Set if the folder has format 1 and is intact.
    pub(super) format_1: Option<Box<format_1::OldDirectory>>,
}

/// Surveys the member's folder `disk`. `log` is the folder of its log, which `disk` may have no link to yet.
///
/// Damage is a finding. Errors: the disk has failed, or the format cannot be told.
pub(crate) async fn survey<R: Runtime>(disk: &R::Disk, log: Option<&R::Disk>) -> Result<Survey, OpenError> {
    let (mut data, inner_log) = (Data::default(), disk.subdirectory(wal::DIRECTORY));
    let contents = match format_1::format(disk).await? {
        format_1::Format::Later => {
            Contents::Current(Box::new(read_files::<R>(disk, log.unwrap_or(&inner_log), &mut data).await?))
        }
        format_1::Format::Switching { segments } => Contents::HalfMigrated { segments },
        format_1::Format::One(_)
            if let Some(log) = log
                && !has_log(&inner_log).await?
                && has_log(log).await? =>
        {
            Contents::Format1WithMovedLog
        }
        format_1::Format::One(owner) => {
            let read = format_1::OldDirectory::read::<R>(disk, owner).await;
            Contents::Format1(read.map(|old| data.format_1.insert(Box::new(old)).summary.clone()))
        }
    };
    Ok(Survey { inventory: Inventory { path: disk.display(), contents }, data })
}

async fn read_files<R: Runtime>(disk: &R::Disk, log: &R::Disk, data: &mut Data) -> Result<Files, OpenError> {
    let damage = Damage::of(disk.display());
    let manifest = async || peek_manifest::<R>(disk).await.map_err(|error| damage.checkpoint(&error, None));
    let (identity, top) = (identity::decoded(disk).await?, names(disk).await?);
    let saved = names(&disk.subdirectory(checkpoint::DIRECTORY)).await?;
    let is_data =
        |name: &String| name == checkpoint::MANIFEST || name.ends_with(".redb") || name.ends_with(".table");
    let has_data = saved.iter().any(is_data)
        || has_log(log).await?
        || has_log(&disk.subdirectory(wal::DIRECTORY)).await?;
    let (applied, mut meta) = match legacy::peek_meta::<R>(disk).await {
        Ok(meta) => (Ok(meta.as_ref().map(|meta| meta.applied)), meta),
        Err(error) => (Err(error), manifest().await?),
    };
    let first = if applied.is_ok() { 0 } else { u64::MAX };
    let scan = wal::scan::read::<R>(disk, log, meta.as_ref().map_or(first, |it| it.applied.index + 1)).await;
    let mut files = Files {
        identity,
        has_data,
        checkpoint: Checkpoint {
            has_folder: top.iter().any(|name| name == checkpoint::DIRECTORY),
            main_file: legacy::main_file_among(&saved),
            applied,
            mark: check_unmarked(disk).await.err(),
            listed: None,
            copies: Ok(None),
        },
        has_segments: scan.as_ref().is_ok_and(|scan| scan.has_segments),
        log: scan.map(|scan| {
            data.entries = scan.entries;
            scan.recovered
        }),
        is_log_mendable: false,
        members: Vec::new(),
        recovery: Recovery::read(log).await,
        is_taken_over: top.iter().any(|name| name == RECORD),
    };
    if files.gap().is_some() && meta.is_none() {
        meta = manifest().await?;
    }
    find_repairs::<R>((disk, log), meta.as_ref(), &mut files, data).await?;
    files.checkpoint.listed = meta.as_ref().map(|meta| meta.applied);
    if meta.is_some() || !files.needs_checkpoint() {
        files.members = members_after(meta, &data.entries);
    }
    Ok(files)
}

/// Looks for what can replace the damaged one of log and checkpoint, if the other is intact.
async fn find_repairs<R: Runtime>(
    (disk, log): (&R::Disk, &R::Disk),
    meta: Option<&Meta>,
    files: &mut Files,
    data: &mut Data,
) -> Result<(), OpenError> {
    match (&files.log, &files.checkpoint.applied) {
        (Ok(log), _) if files.needs_checkpoint() => {
            let reach = |it: &LocalRepair| match it.may_lose_values() {
                true => Copies::WithoutValues,
                false => Copies::Complete,
            };
            let repair = plan_repair::<R>(disk, log.purged).await;
            files.checkpoint.copies = repair.map(|repair| repair.map(|it| reach(data.repair.insert(it))));
        }
        (Err(error), &Ok(applied)) if !error.is_io() && !error.is_newer_format() => {
            let remains = match wal::remains::read::<R>(disk, log, applied.map_or(0, |at| at.index + 1)).await
            {
                Ok(remains) => remains,
                Err(error) if error.is_inconclusive() => return Err(Damage::of(disk.display()).log(&error)),
                Err(_) => return Ok(()),
            };
            let keeps_members =
                !remains.entries.values().any(|entry| matches!(entry.payload, Payload::Membership(_)));
            let members = meta.map(|meta| &meta.state.members).filter(|all| all.len() == 1 && keeps_members);
            data.mended = remains.mended(applied, members.map(|members| members[0].id));
            files.is_log_mendable = data.mended.is_some();
        }
        _ => {}
    }
    Ok(())
}

/// The member list of the checkpoint with `meta`, after the later ones of `entries`.
fn members_after(meta: Option<Meta>, entries: &[LogEntry]) -> Vec<Member> {
    let next = meta.as_ref().map_or(0, |meta| meta.applied.index + 1);
    let listed = meta.and_then(|it| Members::restore(it.state.members, it.state.removed_members).ok());
    let (mut members, later) =
        (listed.unwrap_or_default(), entries.iter().filter(|it| it.position.index >= next));
    for envelope in later.filter_map(|entry| command_of(&entry.payload).ok().flatten()) {
        match envelope.command {
            // An impossible change has no effect.
            Command::Members(change) => drop(members.change(&change)),
            Command::Publish(member) => members.publish(&member),
            _ => {}
        }
    }
    members.iter().cloned().collect()
}

/// The names in `folder`, which may be missing.
async fn names(folder: &impl Disk) -> Result<Vec<String>, OpenError> {
    names_in(folder, "").await.map_err(|error| {
        OpenError::Disk(format!("cannot list data directory {}: {error}; check the disk", folder.display()))
    })
}

async fn has_log(folder: &impl Disk) -> Result<bool, OpenError> {
    Ok(names(folder).await?.iter().any(|name| wal::segment::is_log_file(name)))
}
