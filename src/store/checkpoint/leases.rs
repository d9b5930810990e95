//! The leases of a checkpoint: a file with all of them, and in the manifest those that have changed since. So a save
//! costs little even with a million leases, and a member with few has no such file.

use std::collections::BTreeMap;

use super::error::CheckpointError;
use super::folder::{Claim, Folder, Kind};
use crate::runtime::Runtime;
use crate::state::View;
use crate::store::codec::manifest::{self, LeaseFileRef};
use crate::types::{LeaseId, LeaseRecord};

/// The file is written anew once this part of the leases has changed...
const CHANGED_PART: usize = 8;
/// ... and more than this many. Few in tests and simulations, which have few leases.
const MIN_CHANGED: usize = if cfg!(any(test, mutants)) { 4 } else { 4096 };

#[derive(Clone, Default)]
pub(super) struct SavedLeases {
    pub file: Option<(LeaseFileRef, Claim)>,
    pub changed: BTreeMap<LeaseId, Option<LeaseRecord>>,
}

impl SavedLeases {
    /// All leases of `view`. Blocks.
    pub fn of<R: Runtime>(folder: &Folder<R>, view: &View) -> Result<SavedLeases, CheckpointError> {
        if view.leases().len() <= MIN_CHANGED {
            let changed = view.lease_records().map(|lease| (lease.id, Some(lease))).collect();
            return Ok(SavedLeases { file: None, changed });
        }
        sometimes!("a checkpoint writes a file of leases");
        let (bytes, claim) = (manifest::encode_leases(view.lease_records()), folder.create(Kind::Leases)?);
        let open = &claim.open;
        let file = open.descriptor()?;
        file.write_all_at(0, &bytes).map_err(|error| open.failed(error))?;
        open.sync(&file)?;
        let stored = LeaseFileRef {
            number: open.number,
            length: bytes.len() as u64,
            checksum: crc32c::crc32c(&bytes),
        };
        Ok(SavedLeases { file: Some((stored, claim)), changed: BTreeMap::new() })
    }

    /// The leases of `view`, which differ from these at most in `touched`. Blocks.
    pub fn updated<R: Runtime>(
        mut self,
        folder: &Folder<R>,
        view: &View,
        touched: &[LeaseId],
    ) -> Result<SavedLeases, CheckpointError> {
        for id in touched {
            match view.leases().get(*id).map(|lease| lease.record(*id)) {
                None if self.file.is_none() => self.changed.remove(id),
                lease => self.changed.insert(*id, lease),
            };
        }
        let is_damaged = self.file.as_ref().is_some_and(|(_, claim)| claim.open.is_damaged());
        if is_damaged || self.changed.len() > MIN_CHANGED.max(view.leases().len() / CHANGED_PART) {
            return SavedLeases::of(folder, view);
        }
        Ok(self)
    }
}
