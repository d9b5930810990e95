//! Converts a data directory from format 2 to format 3, in bounded memory.
//!
//! While the database exists it is the checkpoint, and any tables beside it are an unfinished copy. Older builds open a
//! directory only if its identity has format 2. So the copy is written first, then the identity, and the database is
//! removed last. An interruption at any step leaves a directory that this build opens, and so does one of 0.1.4's
//! conversion in the other direction.

use std::io;

use super::{FILE, read};
use crate::runtime::{Disk, File, OpenMode, Runtime, names_in, replace_file};
use crate::store::checkpoint::{self, CheckpointError, DIRECTORY, write_converted};
use crate::store::codec::{identity, meta};

/// What older builds leave beside the database: one under construction, and the mark of a failed sync.
const LEFTOVERS: [&str; 2] = ["next.redb", "suspect"];

/// Converts the locked data directory `disk` as far as it has format 2. Its log stays as it is.
pub(crate) async fn convert<R: Runtime>(disk: &R::Disk, table_bytes: u64) -> Result<(), CheckpointError> {
    let (folder, failed) = (disk.subdirectory(DIRECTORY), |error| CheckpointError::io(DIRECTORY, error));
    let names = names_in(disk, DIRECTORY).await.map_err(failed)?;
    let [unfinished, suspect] = LEFTOVERS.map(|name| names.iter().any(|other| other == name).then_some(name));
    remove(&folder, unfinished).await?;
    if !names.iter().any(|name| name == FILE) {
        fence(disk).await.map_err(failed)?;
        return remove(&folder, suspect).await;
    }
    let (path, source) = (folder.display(), folder.clone());
    tracing::info!(path, "converting the checkpoint from format 2 to format 3");
    write_converted::<R>(disk, table_bytes, move |each| read(&source, meta::decode, each)).await?;
    sometimes!("a converted checkpoint is complete beside the old one");
    fence(disk).await.map_err(failed)?;
    remove(&folder, Some(FILE)).await?;
    folder.sync_dir("").await.map_err(|error| CheckpointError::io(FILE, error))?;
    remove(&folder, suspect).await?;
    R::release_memory();
    tracing::info!(path, "converted the checkpoint to format 3");
    Ok(())
}

/// Keeps builds of older formats from opening the directory.
async fn fence(disk: &impl Disk) -> io::Result<()> {
    let file = disk.open(identity::FILE, OpenMode::Read).await?;
    let stored = file.read_at(0, file.len().await?.min(1 << 20) as usize).await?;
    drop(file);
    let wanted = identity::encode_current(&identity::decode(&stored).map_err(io::Error::other)?);
    // The last process may have ended between the rename and the sync.
    if stored == wanted { disk.sync_dir("").await } else { replace_file(disk, identity::FILE, wanted).await }
}

async fn remove(folder: &impl Disk, name: Option<&str>) -> Result<(), CheckpointError> {
    let Some(name) = name else { return Ok(()) };
    checkpoint::remove(folder, name).await
}
