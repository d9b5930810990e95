//! Migrates a data directory from format 1 to format 2 (docs/internals/format.md, "Migration").
//!
//! 1. Read and verify everything (`directory`). A refusal changes nothing.
//! 2. Write each file in format 2 beside the old one (`stage`). The directory is still a valid one of format 1.
//! 3. Replace the identity by one that no released build accepts. From here on a start continues with step 4.
//! 4. Rename the new files over the old ones, the identity last.

pub(crate) mod codec;
mod directory;
mod files;
mod log;
mod recover;
mod stage;

pub(crate) use codec::identity::Format;
#[cfg(mutants)]
pub use codec::identity::Owner;
pub use directory::Summary;
pub(crate) use directory::{OldDirectory, format};
pub(crate) use log::LogReader;
pub(crate) use recover::{Whole, interrupted_migration, log_damage, read_whole, repair};

use std::io;

use crate::runtime::{Disk, Runtime, is_disk_full};
use crate::store::codec::format_1::UPGRADE_TOGETHER;
use crate::types::{Member, OpenError};

/// Migrates the locked data directory `disk`, which was read as `old`. See [`Summary::first_members`] for `members`.
pub(crate) async fn migrate<R: Runtime>(
    disk: &R::Disk,
    old: OldDirectory,
    members: &[Member],
) -> Result<(), OpenError> {
    let path = disk.display();
    tracing::info!(path, "migrating the data directory from format 1 to format 2");
    if members.len() > 1 {
        tracing::warn!("{UPGRADE_TOGETHER}");
    }
    if old.is_torn {
        tracing::warn!("dropping an incomplete write at the end of the log");
    }
    let committed = stage::commit::<R>(disk, old, members.to_vec()).await;
    complete(disk, committed.map_err(|error| interrupted(&path, &error))?).await
}

/// Step 4, for a directory that is [`Format::Switching`].
pub(crate) async fn complete(disk: &impl Disk, segments: u64) -> Result<(), OpenError> {
    let path = disk.display();
    stage::switch(disk, segments).await.map_err(|error| interrupted(&path, &error))?;
    tracing::info!(path, "migrated the data directory to format 2; builds of format 1 can no longer open it");
    Ok(())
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
