//! Migrates a data directory of format 1 with the flags of a start.

use super::{InitialMember, NodeConfig, OpenError};
use crate::legacy::format_1::{self, Format, OldDirectory};
use crate::runtime::{Disk, Runtime, names_in};
use crate::state::members::id;
use crate::store::wal;
use crate::types::Member;

/// Whether `disk`, whose log is in `log`, needs a migration. Changes nothing. Errors: the refusals of [`migrate`].
pub(super) async fn is_due<R: Runtime>(
    disk: &R::Disk,
    log: &R::Disk,
    config: &NodeConfig,
) -> Result<bool, OpenError> {
    let format = format_1::format(disk).await?;
    // A log that was just moved to `--wal-dir` is verified once the start has linked it.
    if let Format::One(owner) = format
        && (has_log(&disk.subdirectory(wal::DIRECTORY)).await? || !has_log(log).await?)
    {
        first_members(&OldDirectory::read::<R>(disk, owner).await?, disk, config)?;
    }
    Ok(format != Format::Later)
}

/// Migrates the locked data directory `disk` if it has format 1. Leaves all others alone.
pub(super) async fn migrate<R: Runtime>(disk: &R::Disk, config: &NodeConfig) -> Result<(), OpenError> {
    match format_1::format(disk).await? {
        Format::Later => Ok(()),
        Format::Switching { segments } => format_1::complete(disk, segments).await,
        Format::One(owner) => {
            let old = OldDirectory::read::<R>(disk, owner).await?;
            let members = first_members(&old, disk, config)?;
            Box::pin(format_1::migrate::<R>(disk, old, &members)).await
        }
    }
}

fn first_members(
    old: &OldDirectory,
    disk: &impl Disk,
    config: &NodeConfig,
) -> Result<Vec<Member>, OpenError> {
    let founder = |InitialMember { name, peer_urls }: &InitialMember| Member {
        id: id::member_id(peer_urls, &config.initial_cluster_token),
        name: name.clone(),
        peer_urls: peer_urls.clone(),
        ..Member::default()
    };
    let founders: Vec<Member> = config.initial_cluster.iter().map(founder).collect();
    old.summary.first_members(&disk.display(), &founders, &config.name)
}

async fn has_log(folder: &impl Disk) -> Result<bool, OpenError> {
    let names = names_in(folder, "").await.map_err(|error| {
        OpenError::Disk(format!("cannot read data directory {}: {error}; check the disk", folder.display()))
    })?;
    Ok(names.iter().any(|name| wal::segment::is_log_file(name)))
}
