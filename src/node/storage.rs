//! Log and checkpoint of a data directory.

use std::fmt::Display;

use super::NodeConfig;
use super::open_error::{OpenError, remedy};
use crate::checkpoint::{Checkpoint, Loaded};
use crate::raft::ConsensusStorage;
use crate::runtime::{Disk, Runtime};
use crate::wal::{Recovered, Wal, WalOptions};

/// The recovered contents of a data directory.
pub(super) struct Storage<R: Runtime> {
    pub(super) wal: Wal<R>,
    pub(super) recovered: Recovered,
    pub(super) checkpoint: Checkpoint<R>,
    /// `None` without a checkpoint.
    pub(super) loaded: Option<Loaded>,
}

impl<R: Runtime> Storage<R> {
    /// Opens log and checkpoint. Errors name the remedy.
    pub(super) async fn open(disk: &R::Disk, config: &NodeConfig) -> Result<Self, OpenError> {
        let path = disk.display();
        let options = WalOptions {
            segment_bytes: config.segment_bytes,
            max_wals: usize::try_from(config.max_wals).unwrap_or(usize::MAX),
            ..WalOptions::default()
        };
        let (wal, recovered) = Wal::<R>::open(disk.clone(), options).await.map_err(|error| {
            let newer = error.is_newer_format();
            let unusable = unusable("the write-ahead log", &path, &error, error.is_io(), newer);
            match unusable {
                OpenError::Damaged(message) if !newer => OpenError::Damaged(format!(
                    "{message}, or run 'etched util recover {path}' to go on without the damaged part"
                )),
                other => other,
            }
        })?;
        let (checkpoint, loaded) = Checkpoint::<R>::open(disk.clone()).await.map_err(|error| {
            unusable("the checkpoint", &path, &error, error.is_io(), error.is_newer_format())
        })?;
        Ok(Storage { wal, recovered, checkpoint, loaded })
    }

    /// Opens log and checkpoint, which must fit together.
    pub(super) async fn open_for_start(disk: &R::Disk, config: &NodeConfig) -> Result<Self, OpenError> {
        let storage = Self::open(disk, config).await?;
        storage.check_log(disk, config).await?;
        Ok(storage)
    }

    /// Refuses a checkpoint whose log is gone, because acknowledged writes may be lost. A member that goes on alone
    /// continues its log behind the checkpoint.
    async fn check_log(&self, disk: &R::Disk, config: &NodeConfig) -> Result<(), OpenError> {
        let (Some(loaded), path) = (&self.loaded, disk.display()) else { return Ok(()) };
        let Recovered { last, vote, .. } = self.recovered;
        if config.force_new_cluster && last.is_none_or(|last| last.index < loaded.applied.index) {
            let purged = self.wal.purge(loaded.applied).await;
            return purged.map_err(|error| unusable("the write-ahead log", &path, &error, true, false));
        }
        if last.is_none() && vote.is_none() {
            return Err(OpenError::Damaged(format!(
                "data directory {path} has a checkpoint but no write-ahead log; {}, or start it with \
                 --force-new-cluster to go on alone without the writes after the checkpoint",
                remedy(false)
            )));
        }
        Ok(())
    }

    /// Hands the storage over to consensus.
    pub(super) fn for_consensus(self, disk: &R::Disk) -> ConsensusStorage<R> {
        let Storage { wal, checkpoint, loaded, .. } = self;
        ConsensusStorage { disk: disk.clone(), wal, checkpoint, loaded }
    }
}

fn unusable(part: &str, path: &str, error: &dyn Display, is_io: bool, is_newer_format: bool) -> OpenError {
    if is_io {
        return OpenError::Disk(format!(
            "cannot open {part} in data directory {path}: {error}; check the disk"
        ));
    }
    let remedy = remedy(is_newer_format);
    OpenError::Damaged(format!("{part} in data directory {path} is not usable: {error}; {remedy}"))
}
