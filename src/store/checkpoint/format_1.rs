//! Reads a checkpoint of format 1, which differs only in its meta row, and writes its successor.

use super::{CheckpointError, Loaded, format_2};
use crate::runtime::Runtime;
use crate::store::codec::format_1;
use crate::store::codec::meta::Meta;

/// Loads and verifies the checkpoint in `folder`. Changes nothing.
pub(crate) async fn read<R: Runtime>(folder: R::Disk) -> Result<Loaded, CheckpointError> {
    let work =
        R::spawn_blocking("checkpoint", move || format_2::read(&folder, format_1::meta::decode, |_| Ok(())));
    work.await.map_err(|_| CheckpointError::Stopped)?
}

/// Writes a checkpoint of format 2 to the new file `name` in `folder`. Its content is durable on return.
pub(crate) async fn write<R: Runtime>(
    folder: R::Disk,
    name: String,
    loaded: Loaded,
) -> Result<(), CheckpointError> {
    let Loaded { state, applied, membership } = loaded;
    let meta = Meta { applied, membership, state: state.meta(), rows: 0 };
    format_2::write::<R>(folder, name, state.view(), meta).await
}
