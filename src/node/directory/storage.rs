//! Opens the log and the checkpoint of a member that may start.

use super::recovery::{self, Recovery};
use crate::legacy::{self, format_2};
use crate::node::advice::Damage;
use crate::node::{NodeConfig, OpenError};
use crate::raft::{OpenStorage, Start};
use crate::runtime::{Disk, MIN_VOLUME_BYTES, Runtime, is_disk_full};
use crate::store::checkpoint::{self, CheckpointError, Loaded, Opened, Tables};
use crate::store::codec::identity::Identity;
use crate::store::wal::{self, Recovered, Wal, WalError, WalOptions};

/// The checkpoint that a takeover from etcd has written, with its content. Clients wait, so the member opens
/// without reading it again.
pub struct Imported<R: Runtime>(pub(in crate::node) Opened<R>);

/// The recovered contents of a data directory.
pub(in crate::node) struct Storage<R: Runtime> {
    pub(in crate::node) wal: Wal<R>,
    pub(in crate::node) recovered: Recovered,
    pub(in crate::node) checkpoint: Opened<R>,
    /// The recovery that this start completes.
    pub(in crate::node) due: Option<Recovery>,
}

impl<R: Runtime> Storage<R> {
    /// Opens log and checkpoint. Errors name the remedy.
    pub(in crate::node) async fn open(
        disk: &R::Disk,
        config: &NodeConfig,
        imported: Option<Imported<R>>,
    ) -> Result<Self, OpenError> {
        let damage = Damage::of(disk.display());
        let due = Recovery::due(disk).await?;
        let (wal, recovered) = open_log::<R>(disk, config).await?;
        let opened = match imported {
            Some(Imported(checkpoint)) => Ok(checkpoint),
            None => open_checkpoint::<R>(disk, config.segment_bytes).await,
        };
        let checkpoint = match opened {
            Ok(checkpoint) => checkpoint,
            Err(error) => {
                let main = legacy::main_file(disk).await.map_err(|error| damage.checkpoint(&error, None))?;
                return Err(damage.checkpoint(&error, main.zip(Some(&recovered))));
            }
        };
        // A member that goes on alone continues its log behind the checkpoint.
        if let Some(Loaded { applied, .. }) = checkpoint.loaded
            && config.force_new_cluster
            && recovered.last.is_none_or(|last| last.index < applied.index)
        {
            wal.purge(applied).await.map_err(|error| damage.io("the write-ahead log", &error))?;
        }
        Ok(Storage { wal, recovered, checkpoint, due })
    }

    /// `None` without a checkpoint.
    pub(in crate::node) fn loaded(&self) -> Option<&Loaded> {
        self.checkpoint.loaded.as_ref()
    }

    /// Hands the storage over to consensus. Returns the recovery that is due until consensus has opened.
    pub(in crate::node) async fn for_consensus(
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
    Tables::open(disk, table_bytes).await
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
