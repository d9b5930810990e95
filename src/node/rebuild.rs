//! A start that first replaces damaged files by a good copy, its own or another member's.

use std::io;

use super::advice::Damage;
use super::storage::open_log;
use super::{NodeConfig, OpenError, open};
use crate::raft;
use crate::runtime::{Disk, Runtime};
use crate::store::checkpoint::{LocalRepair, discard_manifest};
use crate::store::codec::peer::Hello;
use crate::store::wal::remains::Mended;

/// What the preflight has found.
#[derive(Debug)]
pub(crate) enum Rebuild {
    /// The log is damaged only where the checkpoint has its entries.
    Log(Mended),
    /// The checkpoint has copies of its damaged parts.
    FromCopies(LocalRepair),
    /// The log still has all entries, so the checkpoint is not needed.
    FromLog,
    FromPeers(Donors),
}

impl Rebuild {
    pub async fn run<R: Runtime>(
        self,
        config: &NodeConfig,
        net: R::Net,
        disk: &R::Disk,
    ) -> Result<(), OpenError> {
        sometimes!("a start rebuilds corrupt files");
        let (part, source, rebuilt) = match self {
            Rebuild::FromPeers(donors) => return donors.pull::<R>(config, net, disk).await,
            Rebuild::Log(mended) => ("the write-ahead log", "its intact part", mended.write(disk).await),
            Rebuild::FromCopies(repair) => ("the checkpoint", "its second copy", repair.run::<R>(disk).await),
            Rebuild::FromLog => {
                ("the checkpoint", "the log", discard_manifest(disk).await.map_err(io::Error::other))
            }
        };
        tracing::error!("{part} is corrupt and is being rebuilt from {source}; check the disk");
        rebuilt.map_err(|error| Damage::of(disk.display()).io(part, &error))
    }
}

#[derive(Debug)]
pub(crate) struct Donors {
    /// The error of the start if no member helps.
    pub(super) refusal: OpenError,
    /// The addresses of the members that accept this one, and what it says to each.
    pub(super) donors: Vec<(String, Hello)>,
}

impl Donors {
    async fn pull<R: Runtime>(
        self,
        config: &NodeConfig,
        net: R::Net,
        disk: &R::Disk,
    ) -> Result<(), OpenError> {
        let net = open::peer_net::<R>(config, net)?;
        let (wal, _) = open_log::<R>(disk, config).await?;
        for (from, hello) in &self.donors {
            tracing::error!(
                from,
                "the checkpoint is corrupt and is being rebuilt from another member; check the disk"
            );
            match raft::rebuild((disk, config.segment_bytes), &wal, (&net, from, hello)).await {
                Ok(Ok(())) => {
                    tracing::info!(from, "rebuilt the checkpoint");
                    R::release_memory();
                    return Ok(());
                }
                Ok(Err(reason)) => tracing::warn!(from, reason, "that member has not sent its state"),
                Err(error) if error.is_disk_full() => {
                    sometimes!("a rebuild finds the disk full");
                    return Err(OpenError::Disk(format!(
                        "the checkpoint in data directory {} is corrupt, and the disk has no space for another \
                         member's copy: {error}; free some space on it and restart",
                        disk.display()
                    )));
                }
                Err(error) => return Err(Damage::of(disk.display()).io("the checkpoint", &error)),
            }
        }
        Err(self.refusal)
    }
}
