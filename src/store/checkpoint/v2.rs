//! The store of the v2 API in a checkpoint: one file, which a save replaces if the store has changed.

use super::error::CheckpointError;
use super::folder::{Claim, Folder, Kind};
use crate::runtime::Runtime;
use crate::state::v2::Store;
use crate::store::codec::manifest::LeaseFileRef;
use crate::store::codec::v2;
use crate::types::Digest;

/// Unsynced bytes hold up the log's syncs.
const STEP_BYTES: u64 = 8 << 20;

#[derive(Clone, Default)]
pub(super) struct SavedV2 {
    /// `None` for an unused store.
    pub file: Option<(LeaseFileRef, Claim)>,
    pub digest: Digest,
}

impl SavedV2 {
    /// Blocks.
    pub fn updated<R: Runtime>(self, folder: &Folder<R>, store: &Store) -> Result<SavedV2, CheckpointError> {
        if store.is_unused() {
            return Ok(SavedV2::default());
        } else if self.digest == store.digest()
            && self.file.as_ref().is_some_and(|(_, it)| !it.open.is_damaged())
        {
            return Ok(self);
        }
        let claim = folder.create(Kind::V2)?;
        let (open, mut stored) =
            (&claim.open, LeaseFileRef { number: claim.open.number, length: 0, checksum: 0 });
        let file = open.descriptor()?;
        let mut synced = 0;
        for chunk in v2::chunks(store) {
            file.write_all_at(stored.length, &chunk).map_err(|error| open.failed(error))?;
            stored.length += chunk.len() as u64;
            stored.checksum = crc32c::crc32c_append(stored.checksum, &chunk);
            if stored.length - synced >= knob!(STEP_BYTES, 2000) {
                open.sync(&file)?;
                synced = stored.length;
            }
        }
        open.sync(&file)?;
        Ok(SavedV2 { file: Some((stored, claim)), digest: store.digest() })
    }
}
