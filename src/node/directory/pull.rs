//! Replaces a corrupt checkpoint by the state of another member.

use super::storage::open_log;
use crate::node::advice::Damage;
use crate::node::{NodeConfig, OpenError};
use crate::raft;
use crate::runtime::{Disk, Runtime};
use crate::store::codec::peer::Hello;
use crate::transport::tls::SecureNet;

/// Sends the `requests` to their addresses in turn. Errors: `refusal` if no member helps.
pub(super) async fn run<R: Runtime>(
    config: &NodeConfig,
    net: &SecureNet<R>,
    disk: &R::Disk,
    requests: &[(String, Hello)],
    refusal: OpenError,
) -> Result<(), OpenError> {
    let (wal, _) = open_log::<R>(disk, config).await?;
    for (from, hello) in requests {
        tracing::error!(
            from,
            "the checkpoint is corrupt and is being rebuilt from another member; check the disk"
        );
        match raft::rebuild((disk, config.segment_bytes), &wal, (net, from, hello)).await {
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
    Err(refusal)
}
