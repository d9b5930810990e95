//! The packs that a new block can copy from older ones without compressing them again.

use std::collections::BTreeMap;

use crate::types::{KeyValue, PackId, PackSummary, Place};

/// The packs whose values all belong to some records. A pack that also has another value is never copied, because
/// deleted and compacted data would reach peers and backups in it.
#[derive(Default)]
pub(crate) struct WholePacks {
    packs: Vec<(PackSummary, Vec<u8>)>,
    /// For each record, the position of its pack in `packs` and the offset of its value there.
    places: Vec<Option<(u32, u32)>>,
}

impl WholePacks {
    /// Whether [`WholePacks::read`] may find any.
    pub fn may_exist(records: &[KeyValue]) -> bool {
        records.iter().any(|record| record.pack_id().is_some())
    }

    /// Leaves out a pack that cannot be read or is corrupt, so its values take the usual way to a repair. Blocks.
    pub fn read(records: &[KeyValue]) -> WholePacks {
        let mut by_pack: BTreeMap<PackId, Vec<(usize, Place)>> = BTreeMap::new();
        for (at, place) in records.iter().enumerate().filter_map(|(at, it)| Some((at, it.place()?))) {
            if let Some(id) = place.file.as_pack().map(|pack| pack.id) {
                by_pack.entry(id).or_default().push((at, place));
            }
        }
        let mut whole = WholePacks { packs: Vec::new(), places: vec![None; records.len()] };
        for (PackId { summary, .. }, values) in by_pack {
            let bytes: usize = values.iter().map(|(at, _)| records[*at].value_len()).sum();
            let pack = values[0].1.file.as_pack().filter(|_| bytes == summary.plain_bytes as usize);
            let stored = pack.and_then(|pack| pack.read_stored().ok());
            let Some(stored) = stored.filter(|stored| summary.verify(stored).is_ok()) else { continue };
            for (at, place) in values {
                whole.places[at] = Some((whole.packs.len() as u32, place.offset as u32));
            }
            whole.packs.push((summary, stored));
        }
        whole
    }

    pub fn is_empty(&self) -> bool {
        self.packs.is_empty()
    }

    pub(super) fn packs(&self) -> &[(PackSummary, Vec<u8>)] {
        &self.packs
    }

    /// The pack and offset of the value of the record at this position, if it is in one of these.
    pub fn place_of(&self, record: usize) -> Option<(u32, u32)> {
        self.places.get(record).copied().flatten()
    }
}
