//! Migrates a data directory from format 1 to format 2 (docs/internals/format.md, "Migration").
//!
//! 1. Read and verify everything (`directory`). A refusal changes nothing.
//! 2. Write each file in format 2 beside the old one (`stage`). The directory is still a valid one of format 1.
//! 3. Replace the identity by one that no released build accepts. From here on a start continues with step 4.
//! 4. Rename the new files over the old ones, the identity last.

mod directory;
mod files;
mod log;
mod recover;
mod stage;

pub(crate) use log::LogReader;
pub(crate) use recover::{Whole, log_damage, read_whole, repair};

use std::io;

use super::NodeConfig;
use super::open_error::OpenError;
use crate::runtime::{Disk, Runtime, is_disk_full, names_in};
use crate::state::members::id;
use crate::store::codec::format_1::UPGRADE_TOGETHER;
use crate::store::codec::format_1::identity::Format;
use crate::store::wal;
use crate::types::Member;
use directory::OldDirectory;

/// Where a migration begins.
enum Step {
    Stage { old: Box<OldDirectory>, members: Vec<Member> },
    Switch { segments: u64 },
}

/// Whether `disk`, whose log is in `log`, needs a migration. Changes nothing. Errors: the refusals of [`migrate`].
pub(in crate::node) async fn is_due<R: Runtime>(
    disk: &R::Disk,
    log: &R::Disk,
    config: &NodeConfig,
) -> Result<bool, OpenError> {
    if !is_unfinished(disk).await? {
        return Ok(false);
    }
    let unreadable = |error| directory::unreadable(&disk.display(), &error);
    // A log that was just moved to `--wal-dir` is verified once the start has linked it.
    if files::generations(disk).await.map_err(unreadable)?.is_empty()
        && names_in(log, "").await.map_err(unreadable)?.iter().any(|name| wal::segment::is_log_file(name))
    {
        return Ok(true);
    }
    Ok(pending::<R>(disk, config).await?.is_some())
}

/// Whether the directory has format 1, or is being migrated from it.
pub(in crate::node) async fn is_unfinished(disk: &impl Disk) -> Result<bool, OpenError> {
    Ok(directory::format(disk).await? != Format::Later)
}

async fn pending<R: Runtime>(disk: &R::Disk, config: &NodeConfig) -> Result<Option<Step>, OpenError> {
    let step = match directory::format(disk).await? {
        Format::Later => return Ok(None),
        Format::Switching { segments } => Step::Switch { segments },
        Format::One(owner) => {
            let old = Box::new(OldDirectory::read::<R>(disk, owner).await?);
            old.require_log(disk).await?;
            check_owner(&old, config, &disk.display())?;
            Step::Stage { members: first_members(&old, config, &disk.display())?, old }
        }
    };
    Ok(Some(step))
}

/// Migrates the locked data directory `disk` if it has format 1. Leaves all others alone.
pub(in crate::node) async fn migrate<R: Runtime>(
    disk: &R::Disk,
    config: &NodeConfig,
) -> Result<(), OpenError> {
    let Some(step) = pending::<R>(disk, config).await? else { return Ok(()) };
    let path = disk.display();
    let segments = match step {
        Step::Switch { segments } => segments,
        Step::Stage { old, members } => {
            tracing::info!(path, "migrating the data directory from format 1 to format 2");
            if members.len() > 1 {
                tracing::warn!("{UPGRADE_TOGETHER}");
            }
            if old.is_torn {
                tracing::warn!("dropping an incomplete write at the end of the log");
            }
            stage::commit::<R>(disk, *old, members).await.map_err(|error| interrupted(&path, &error))?
        }
    };
    stage::switch(disk, segments).await.map_err(|error| interrupted(&path, &error))?;
    tracing::info!(path, "migrated the data directory to format 2; builds of format 1 can no longer open it");
    Ok(())
}

/// Refuses flags that describe another member of the directory's cluster.
fn check_owner(old: &OldDirectory, config: &NodeConfig, path: &str) -> Result<(), OpenError> {
    let (name, owner) = (&config.name, old.owner.member_id);
    let own = config.initial_cluster.iter().find(|initial| initial.name == *name);
    match own.map(|own| id::member_id(&own.peer_urls, &config.initial_cluster_token)) {
        Some(meant) if meant != owner && old.voters.contains(&meant) => Err(OpenError::Config(format!(
            "data directory {path} belongs to member {owner:x}, but the flags describe member {meant:x}; start {name:?} \
             with its own directory"
        ))),
        _ => Ok(()),
    }
}

/// The first members. Format 1 stored the peer URLs of a member only once it had started, so the flags must name the
/// others. An id is a hash of the peer URLs, which is why all members arrive at the same list.
fn first_members(old: &OldDirectory, config: &NodeConfig, path: &str) -> Result<Vec<Member>, OpenError> {
    let token = &config.initial_cluster_token;
    let urls = config.initial_cluster.iter().map(|initial| &initial.peer_urls);
    let members = old.members(urls.map(|urls| (id::member_id(urls, token), urls.clone())).collect());
    let known = members.iter().filter(|member| !member.peer_urls.is_empty());
    let known: Vec<u64> = known.map(|member| member.id).collect();
    let is_complete = match old.voters.len() {
        0 => id::cluster_id(&known) == old.owner.cluster_id,
        voters => known.len() == voters,
    };
    if is_complete {
        return Ok(members);
    }
    Err(OpenError::Config(format!(
        "data directory {path} has format 1 and does not hold the peer URLs of all members; start it once with the \
         --initial-cluster and --initial-cluster-token that it was created with"
    )))
}

fn interrupted(path: &str, error: &io::Error) -> OpenError {
    let remedy =
        if is_disk_full(error) { "free as much space as the directory occupies" } else { "check the disk" };
    OpenError::Disk(format!(
        "cannot migrate data directory {path} to format 2: {error}; no data is lost: {remedy}, then restart"
    ))
}

#[cfg(test)]
mod tests;
