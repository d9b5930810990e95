//! Log and checkpoint of a data directory.

use super::NodeConfig;
use super::advice::Damage;
use super::recovery::{self, Recovery};
use crate::legacy::{self, format_2};
use crate::raft::{OpenStorage, Start};
use crate::runtime::{Disk, MIN_VOLUME_BYTES, Runtime, is_disk_full, names_in};
use crate::store::checkpoint::{self, CheckpointError, Loaded, Opened, Tables};
use crate::store::codec::identity::Identity;
use crate::store::wal::remains::Mended;
use crate::store::wal::scan::Scan;
use crate::store::wal::{self, Recovered, Wal, WalError, WalOptions};
use crate::types::OpenError;
use crate::types::{LogPosition, Payload};

/// The checkpoint that a takeover from etcd has written, with its content. Clients wait, so the member opens
/// without reading it again.
pub struct Imported<R: Runtime>(pub(super) Opened<R>);

/// The recovered contents of a data directory.
pub(super) struct Storage<R: Runtime> {
    pub(super) wal: Wal<R>,
    pub(super) recovered: Recovered,
    pub(super) checkpoint: Opened<R>,
    /// The recovery that this start completes.
    pub(super) due: Option<Recovery>,
}

impl<R: Runtime> Storage<R> {
    /// Opens log and checkpoint, which must fit together. Errors name the remedy.
    pub(super) async fn open(
        disk: &R::Disk,
        config: &NodeConfig,
        imported: Option<Imported<R>>,
    ) -> Result<Self, OpenError> {
        let damage = Damage::of(disk.display());
        let due = Recovery::due(disk, config).await?;
        let (wal, recovered) = open_log::<R>(disk, config).await?;
        let opened = match imported {
            Some(Imported(checkpoint)) => Ok(checkpoint),
            None => open_checkpoint::<R>(disk, config.segment_bytes).await,
        };
        let checkpoint = match opened {
            Ok(checkpoint) => checkpoint,
            Err(error) => {
                return Err(damage.checkpoint(&error, checkpoint_file(disk).await?.zip(Some(&recovered))));
            }
        };
        let storage = Storage { wal, recovered, checkpoint, due };
        storage.check_log(&damage, config).await?;
        Ok(storage)
    }

    /// `None` without a checkpoint.
    pub(super) fn loaded(&self) -> Option<&Loaded> {
        self.checkpoint.loaded.as_ref()
    }

    /// Refuses a checkpoint whose log is gone, because acknowledged writes may be lost. A member that goes on alone
    /// continues its log behind the checkpoint.
    async fn check_log(&self, damage: &Damage, config: &NodeConfig) -> Result<(), OpenError> {
        let Some(loaded) = self.loaded() else { return Ok(()) };
        let Recovered { last, vote, .. } = self.recovered;
        if config.force_new_cluster && last.is_none_or(|last| last.index < loaded.applied.index) {
            let purged = self.wal.purge(loaded.applied).await;
            return purged.map_err(|error| damage.io("the write-ahead log", &error));
        }
        if last.is_none() && vote.is_none() { Err(damage.no_log(true)) } else { Ok(()) }
    }

    /// Hands the storage over to consensus. Returns the recovery that is due until consensus has opened.
    pub(super) async fn for_consensus(
        self,
        disk: &R::Disk,
        start: &Start,
        identity: &Identity,
    ) -> Result<(OpenStorage<R>, Option<Recovery>), OpenError> {
        let due = recovery::begin(self.due, start, (disk, &self.wal), identity).await?;
        Ok((OpenStorage { disk: disk.clone(), wal: self.wal, checkpoint: self.checkpoint }, due))
    }
}

async fn open_checkpoint<R: Runtime>(disk: &R::Disk, table_bytes: u64) -> Result<Opened<R>, CheckpointError> {
    Box::pin(format_2::convert::<R>(disk, table_bytes)).await?;
    Tables::open(disk, table_bytes, async { Ok(()) }).await
}

/// Errors: the volume of the data directory `disk` or of its log is so small that the alarm NOSPACE might never end.
pub(super) async fn check_volumes(disk: &impl Disk) -> Result<(), OpenError> {
    for (folder, what) in [("", "data directory"), (wal::DIRECTORY, "the write-ahead log of")] {
        let bytes = disk.volume_bytes(folder).await;
        if bytes < MIN_VOLUME_BYTES {
            return Err(OpenError::Config(format!(
                "the volume of {what} {} is too small: it has {} MB, and a member needs {} MB of space; enlarge it, \
                 or use another one",
                disk.display(),
                bytes / 1_000_000,
                MIN_VOLUME_BYTES / 1_000_000
            )));
        }
    }
    Ok(())
}

pub(super) async fn open_log<R: Runtime>(
    disk: &R::Disk,
    config: &NodeConfig,
) -> Result<(Wal<R>, Recovered), OpenError> {
    let options = WalOptions {
        segment_bytes: config.segment_bytes,
        max_wals: usize::try_from(config.max_wals).unwrap_or(usize::MAX),
        ..WalOptions::default()
    };
    let is_full = |error: &WalError| matches!(error, WalError::Io { error, .. } if is_disk_full(error));
    let mut opened = Wal::<R>::open(disk.clone(), options.clone()).await;
    // With copy on write, even the few bytes that a start writes need new blocks.
    if opened.as_ref().is_err_and(is_full) && checkpoint::remove_reserve(disk).await {
        opened = Wal::<R>::open(disk.clone(), options).await;
    }
    // Recovery has held a whole segment.
    R::release_memory();
    opened.map_err(|error| match is_full(&error) {
        true => OpenError::Disk(format!(
            "cannot open the write-ahead log in data directory {}: {error}; free some space on its disk",
            disk.display()
        )),
        false => Damage::of(disk.display()).log(&error),
    })
}

/// A replacement for the damaged log in `folder`, if the damage has hit nothing that the checkpoint lacks.
/// Errors: a read has failed, and a retry may find one.
pub(crate) async fn mended_log<R: Runtime>(
    disk: &R::Disk,
    folder: &R::Disk,
) -> Result<Option<Mended>, OpenError> {
    let damage = Damage::of(disk.display());
    match wal::scan::read::<R>(disk, folder, u64::MAX).await {
        Err(error) if error.is_inconclusive() => return Err(damage.log(&error)),
        Err(error) if !error.is_io() && !error.is_newer_format() => {}
        _ => return Ok(None),
    }
    let meta = checkpoint::if_usable(legacy::peek_meta::<R>(disk).await);
    let Some(meta) = meta.map_err(|error| damage.checkpoint(&error, None))? else { return Ok(None) };
    let applied = meta.as_ref().map(|meta| meta.applied);
    let remains = match wal::remains::read::<R>(disk, folder, applied.map_or(0, |at| at.index + 1)).await {
        Ok(remains) => remains,
        Err(error) if error.is_inconclusive() => return Err(damage.log(&error)),
        Err(_) => return Ok(None),
    };
    let keeps_members =
        !remains.entries.values().any(|entry| matches!(entry.payload, Payload::Membership(_)));
    let members = meta.map(|meta| meta.state.members).filter(|members| members.len() == 1 && keeps_members);
    Ok(remains.mended(applied, members.map(|members| members[0].id)))
}

/// The log in `folder` after a checkpoint that ends at `applied`. Writes nothing.
pub(super) async fn read_log<R: Runtime>(
    disk: &R::Disk,
    folder: &R::Disk,
    applied: Option<LogPosition>,
    damage: &Damage,
) -> Result<Scan, OpenError> {
    let next = applied.map_or(0, |applied| applied.index + 1);
    let scan = wal::scan::read::<R>(disk, folder, next).await.map_err(|error| match error {
        WalError::Deleted { newest: 0, .. } => damage.no_log(applied.is_some()),
        other => damage.log(&other),
    })?;
    match scan.recovered.purged {
        Some(purged) if purged.index >= next => Err(damage.gap(next, purged.index)),
        _ => Ok(scan),
    }
}

/// Whether the data directory `disk` has a file or folder with one of these `names`.
pub(super) async fn has_any(disk: &impl Disk, names: &[&str]) -> Result<bool, OpenError> {
    let listed = names_in(disk, "").await.map_err(|error| {
        OpenError::Disk(format!("cannot list data directory {}: {error}; check the disk", disk.display()))
    })?;
    Ok(listed.iter().any(|name| names.contains(&name.as_str())))
}

/// The checkpoint's main file in the data directory `disk`, if it has one.
pub(super) async fn checkpoint_file(disk: &impl Disk) -> Result<Option<&'static str>, OpenError> {
    legacy::main_file(disk).await.map_err(|error| Damage::of(disk.display()).io("the checkpoint", &error))
}
