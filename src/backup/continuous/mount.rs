//! A backup directory may be on a share. While that is not mounted, the directory is missing or empty, and a backup
//! there would be lost with this machine. So a member notes in its data directory that it has seen a backup in a place.

use std::io;

use crate::backup::archive::{History, ObjectStore};
use crate::runtime::{Disk, OpenMode};

/// An empty file in the data directory.
pub(crate) fn note(store: &dyn ObjectStore) -> String {
    format!("backup-{:08x}", crc32c::crc32c(format!("{store:?}").as_bytes()))
}

/// Whether the member with the data directory `disk` has seen a backup in `store`.
pub(crate) async fn has_seen_backup(disk: &impl Disk, store: &dyn ObjectStore) -> io::Result<bool> {
    match disk.open(&note(store), OpenMode::Read).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        opened => opened.map(|_| true),
    }
}

/// `is_expected` says whether the cluster has saved something there. Errors: the backup has vanished with its directory,
/// or cannot be reached.
pub(super) async fn check(disk: &impl Disk, store: &dyn ObjectStore, is_expected: bool) -> io::Result<()> {
    if !store.may_be_unmounted() {
        return Ok(());
    }
    let names = store.list("").await?;
    if names.is_empty() && (is_expected || has_seen_backup(disk, store).await?) {
        return Err(io::Error::other(format!(
            "the backup directory {store:?} has become empty or missing; mount its share, or start a new \
             backup by creating any file in it"
        )));
    }
    // The file of an upload that is under way does not count: a crash may remove it.
    let Some(history) = names.iter().find(|name| History::parse(name).is_some()) else { return Ok(()) };
    if !has_seen_backup(disk, store).await? && !store.list(history).await?.is_empty() {
        // Without space for the note, the next check tries again.
        if disk.open(&note(store), OpenMode::Create).await.is_ok() {
            let _ = disk.sync_dir("").await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::archive::Directory;
    use crate::runtime::memory::MemoryDisk;
    use crate::tests::{GOOD_LOOKUPS, TestDisk, block_on};

    #[test]
    fn an_empty_share_is_not_accepted_because_the_note_cannot_be_opened() {
        let path = std::env::temp_dir().join(format!("etched-mount-{}", std::process::id()));
        block_on(async {
            let (disk, store) = (TestDisk::at(&path), Directory::new(MemoryDisk::default(), "n0"));
            check(&disk, &store, false).await.expect("a new backup is empty");
            check(&disk, &store, true).await.expect_err("another member has saved one there");
            disk.open(&note(&store), OpenMode::Create).await.expect("a note");
            GOOD_LOOKUPS.set(Some(0));
            check(&disk, &store, false).await.expect_err("the share may be unmounted");
        });
        std::fs::remove_dir_all(path).expect("it was created");
    }
}
