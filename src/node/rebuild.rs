//! A start that rebuilds its corrupt checkpoint from another member first.

use super::advice::Damage;
use super::storage::open_log;
use super::{NodeConfig, OpenError, open};
use crate::codec::peer::Hello;
use crate::raft;
use crate::runtime::{Disk, Runtime};

/// What the preflight has found.
#[derive(Debug)]
pub(crate) struct Rebuild {
    /// The error of the start if no member helps.
    pub(super) refusal: OpenError,
    /// The addresses of the members that accept this one, and what it says to each.
    pub(super) donors: Vec<(String, Hello)>,
}

impl Rebuild {
    pub async fn run<R: Runtime>(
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
