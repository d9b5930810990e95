//! Verifies the files of a running member's checkpoint as the next start would find them, and their values too.

use std::sync::Arc;

use super::MANIFEST;
use super::error::CheckpointError;
use super::folder::{Claim, Folder};
use super::layout::Table;
use super::reader::{Named, open_listed};
use super::tables::Tables;
use crate::runtime::{BlockFile, Disk, OpenMode, Runtime};
use crate::store::codec::manifest::BlockRef;
use crate::types::{Revision, ValueFile};

/// The verification of one table. It holds up no save.
pub(crate) struct TableScrub<R: Runtime> {
    folder: Arc<Folder<R>>,
    claim: Claim,
    length: u64,
    blocks: std::vec::IntoIter<BlockRef>,
    file: Option<<R::Disk as Disk>::BlockFile>,
}

/// What a step has found.
#[derive(Default)]
pub(crate) struct Findings {
    /// Without compression.
    pub bytes: u64,
    /// The records whose values are corrupt on the disk.
    pub corrupt: Vec<Revision>,
}

/// Whether a file must be written anew. Other errors may pass, and are only logged.
fn is_corrupt<T>(read: &Result<T, CheckpointError>) -> bool {
    read.as_ref().is_err_and(is_corruption)
}

fn is_corruption(error: &CheckpointError) -> bool {
    tracing::warn!(%error, "a file of the checkpoint cannot be verified");
    error.is_damage() || error.is_unreadable()
}

/// Opens a file by its name, so that reads come from the disk.
fn open_afresh<D: Disk>(disk: &D, name: &str, length: u64) -> Result<D::BlockFile, CheckpointError> {
    open_listed(|name| disk.block_file(name, OpenMode::Read), name, length).inspect(BlockFile::drop_cache)
}

impl<R: Runtime> TableScrub<R> {
    /// Marks the table for a rewrite.
    pub fn note_damage(&self) {
        self.claim.open.note_damage();
    }

    /// Verifies the next block; `None` after the last. Marks the table for a rewrite if an index is corrupt. Blocks.
    pub fn step(&mut self) -> Option<Findings> {
        let (block, open) = (self.blocks.next()?, &self.claim.open);
        let (stored_bytes, mut corrupt) = (block.value_bytes + block.index_bytes, Vec::new());
        let file =
            self.file.take().map_or_else(|| open_afresh(&self.folder.disk, &open.name, self.length), Ok);
        let verified = file.and_then(|file| {
            let file = Named(&open.name, self.file.insert(file));
            file.for_each_value(&block, |entry, value| {
                if value.is_err_and(is_corruption) {
                    corrupt.push(Revision { main: entry.fields.mod_revision, sub: entry.fields.sub });
                }
            })
        });
        if is_corrupt(&verified) {
            sometimes!("a scrub finds a corrupt index");
            open.note_damage();
            // The rewrite reads all values anyway.
            self.blocks = Vec::new().into_iter();
        }
        self.folder.activity.scrubbed_bytes.add(stored_bytes);
        Some(Findings { bytes: verified.unwrap_or(stored_bytes), corrupt })
    }
}

impl<R: Runtime> Tables<R> {
    /// The numbers of the tables.
    pub fn numbers(&self) -> Vec<u64> {
        self.layout.tables.iter().map(Table::number).collect()
    }

    /// `None` if the table is gone.
    pub fn begin_scrub(&self, number: u64) -> Option<TableScrub<R>> {
        let table = self.layout.tables.iter().find(|table| table.number() == number)?;
        let (folder, claim, blocks) =
            (self.folder.clone(), table.claim.clone(), table.to_ref().blocks.into_iter());
        Some(TableScrub { folder, claim, length: table.length, blocks, file: None })
    }

    /// Whether the manifest, the leases or the v2 store are corrupt on the disk. The next save then writes them anew.
    pub async fn needs_save_to_repair(&self) -> bool {
        let Some(checksum) = self.manifest_checksum else { return false };
        let (disk, files) = (self.folder.disk.clone(), [self.leases.file.clone(), self.v2.file.clone()]);
        let verified = R::spawn_blocking("scrub", move || {
            let corrupt_files = files.into_iter().flatten().filter(|(stored, Claim { open, .. })| {
                let file = open_afresh(&disk, &open.name, stored.length);
                is_corrupt(&file.and_then(|file| Named(&open.name, &file).verify(*stored)))
            });
            let has_corrupt_file = corrupt_files.map(|(_, claim)| claim.open.note_damage()).count() > 0;
            let read = open_afresh(&disk, MANIFEST, 0).and_then(|file| Named(MANIFEST, &file).read_all());
            let has_corrupt_manifest =
                is_corrupt(&read) || read.is_ok_and(|bytes| crc32c::crc32c(&bytes) != checksum);
            if has_corrupt_manifest {
                sometimes!("a scrub finds a corrupt manifest");
                tracing::error!(file = MANIFEST, "{}", CheckpointError::WRITTEN_ANEW);
            }
            has_corrupt_file || has_corrupt_manifest
        });
        verified.await.unwrap_or(false)
    }
}
