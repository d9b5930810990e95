//! Reads a checkpoint of format 1, which differs only in its meta row.

use super::codec;
use crate::legacy::format_2;
use crate::runtime::Runtime;
use crate::store::checkpoint::{CheckpointError, Loaded};

/// Loads and verifies the checkpoint in `folder`. Changes nothing.
pub(super) async fn read<R: Runtime>(folder: R::Disk) -> Result<Loaded, CheckpointError> {
    let work =
        R::spawn_blocking("checkpoint", move || format_2::read(&folder, codec::meta::decode, |_| Ok(())));
    work.await.map_err(|_| CheckpointError::Stopped)?
}
