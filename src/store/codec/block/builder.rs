//! Assembles a block. Raw values go to the output at once. The others wait until the end, when they are sorted.

use super::index::{Location, Packs};
use super::whole_packs::WholePacks;
use crate::store::codec::compressed::{self, Encoding};
use crate::store::codec::table::encode_entry;
use crate::types::compression::{Effort, compress, is_compressible};
use crate::types::{KeyValue, PackSummary, Value};

/// A pack is full at this size. A get decompresses a whole one, while twice the size would save only a fifth.
const PACK_BYTES: usize = 64 * 1024;
/// The packed records with which a block is full at the latest. Larger blocks compress better and suit lists, but a
/// writer has all their values in memory, and so has a reader in revision order.
pub(crate) const MAX_PACKED_BYTES: u64 = 8 << 20;

pub(crate) struct BlockBuilder {
    encoding: Encoding,
    entries: Vec<u8>,
    /// The part of `entries` whose values are not packed.
    unpacked_entry_bytes: u64,
    /// The packed values with their entries.
    packed_bytes: u64,
    packs: Packs,
    stored_packs: Vec<u8>,
    /// In the order of their entries.
    large: Vec<(KeyValue, Location)>,
    /// The values that have no pack yet, with their positions in `large`.
    waiting: Vec<(usize, Value<'static>)>,
}

/// A finished block.
pub(crate) struct Built {
    /// What precedes the index.
    pub value_bytes: u64,
    pub index_bytes: u64,
    /// CRC-32C of the index.
    pub checksum: u32,
    /// The length of the block without compression.
    pub plain_bytes: u64,
    pub packs: Packs,
    pub large: Vec<(KeyValue, Location)>,
}

impl BlockBuilder {
    pub fn new(encoding: Encoding) -> Self {
        let (entries, unpacked_entry_bytes, packed_bytes, packs, stored_packs, large, waiting) =
            Default::default();
        BlockBuilder {
            encoding,
            entries,
            unpacked_entry_bytes,
            packed_bytes,
            packs,
            stored_packs,
            large,
            waiting,
        }
    }

    pub fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// What has gone to the output so far.
    pub fn raw_bytes(&self) -> u64 {
        self.packs.raw_bytes
    }

    pub fn unpacked_entry_bytes(&self) -> u64 {
        self.unpacked_entry_bytes
    }

    pub fn packed_bytes(&self) -> u64 {
        self.packed_bytes
    }

    /// Appends a record, whose `value` is only used if it is large.
    pub fn push(&mut self, record: &KeyValue, value: Value<'_>, output: &mut Vec<u8>) {
        if record.summary().is_none() || self.encoding == Encoding::Plain || !is_compressible(&value) {
            return self.push_raw(record, &value, output);
        }
        assert_eq!(value.len(), record.value_len(), "a value has its length");
        self.waiting.push((self.large.len(), value.into_owned()));
        self.push_packed(record, 0, 0);
    }

    /// The same without compression.
    pub fn push_raw(&mut self, record: &KeyValue, value: &[u8], output: &mut Vec<u8>) {
        if record.summary().is_some() {
            assert_eq!(value.len(), record.value_len(), "a value has its length");
            self.large.push((record.clone(), Location::Raw(self.packs.raw_bytes)));
            self.packs.raw_bytes += value.len() as u64;
            output.extend_from_slice(value);
        }
        self.unpacked_entry_bytes += self.push_entry(record, false);
    }

    /// Copies `whole`, and returns the number of its first pack. All their records must follow in this block.
    pub fn adopt(&mut self, whole: &WholePacks) -> u32 {
        assert!(whole.is_empty() || self.encoding == Encoding::Compressed, "a plain block has no packs");
        sometimes!("a pack is copied without compressing it again", !whole.is_empty());
        let first = self.packs.summaries.len() as u32;
        for (summary, stored) in whole.packs() {
            self.packs.summaries.push(*summary);
            self.stored_packs.extend_from_slice(stored);
        }
        first
    }

    /// Appends a record whose value is at `offset` in an [adopted](BlockBuilder::adopt) pack.
    pub fn push_packed(&mut self, record: &KeyValue, pack: u32, offset: u32) {
        self.large.push((record.clone(), Location::Packed { pack, offset }));
        self.packed_bytes += self.push_entry(record, true) + record.value_len() as u64;
    }

    /// Returns its length.
    fn push_entry(&mut self, record: &KeyValue, is_packed: bool) -> u64 {
        let before = self.entries.len();
        encode_entry(record, is_packed, &mut self.entries);
        self.packs.block_end = record.revision();
        (self.entries.len() - before) as u64
    }

    fn pack_waiting(&mut self) {
        let (mut waiting, mut plain) = (std::mem::take(&mut self.waiting), Vec::new());
        // Stable, so the versions of a key stay in their order.
        waiting.sort_by_key(|(at, _)| self.large[*at].0.key());
        let full_bytes = knob!(PACK_BYTES, 300);
        for (at, value) in waiting {
            if plain.len() >= full_bytes || plain.len() + value.len() > 2 * full_bytes {
                self.end_pack(&mut plain);
            }
            let (pack, offset) = (self.packs.summaries.len() as u32, plain.len() as u32);
            self.large[at].1 = Location::Packed { pack, offset };
            plain.extend_from_slice(&value);
        }
        self.end_pack(&mut plain);
    }

    fn end_pack(&mut self, plain: &mut Vec<u8>) {
        if plain.is_empty() {
            return;
        }
        let stored = compress(plain, Effort::Fast);
        self.packs.summaries.push(PackSummary {
            stored_bytes: stored.len() as u32,
            plain_bytes: plain.len() as u32,
            checksum: crc32c::crc32c(&stored),
        });
        self.stored_packs.extend_from_slice(&stored);
        plain.clear();
    }

    /// Appends the rest of the block to `output`.
    pub fn finish(mut self, output: &mut Vec<u8>) -> Built {
        self.pack_waiting();
        output.extend_from_slice(&self.stored_packs);
        let index_start = output.len();
        let plain_index_bytes = match self.encoding {
            Encoding::Plain => {
                output.extend_from_slice(&self.entries);
                self.entries.len()
            }
            Encoding::Compressed => {
                let mut plain = self.packs.encode_head(self.large.iter().map(|(_, location)| *location));
                plain.extend_from_slice(&self.entries);
                compressed::encode_into(output, &plain, Effort::Fast);
                plain.len()
            }
        };
        let (index, BlockBuilder { packs, large, stored_packs, .. }) = (&output[index_start..], self);
        Built {
            value_bytes: packs.raw_bytes + stored_packs.len() as u64,
            index_bytes: index.len() as u64,
            checksum: crc32c::crc32c(index),
            plain_bytes: packs.raw_bytes + packs.plain_bytes() + plain_index_bytes as u64,
            packs,
            large,
        }
    }
}
