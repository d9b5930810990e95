//! Reads the index of a block, which says where the values of its records are.

use std::borrow::Cow;
use std::sync::Arc;

use crate::store::codec::compressed::{self, Encoding};
use crate::store::codec::table::{Entry, decode_entry};
use crate::store::codec::{CodecError, decode_first, encoded};
use crate::types::compression::MAX_PLAIN_BYTES;
use crate::types::{Pack, PackId, PackSummary, Place, Revision, ValueFile};

const SUBJECT: &str = "table index";

/// The last revision; the stored length, plain length and checksum of each pack; and the pack and offset of each packed
/// entry.
type HeadV1 = ((i64, u32), Vec<(u32, u32, u32)>, Vec<(u32, u32)>);

/// Where a block has a large value. Ordered like the bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Location {
    /// At this offset in the block.
    Raw(u64),
    /// At this offset among the decompressed bytes of the pack with this number.
    Packed { pack: u32, offset: u32 },
}

/// The packs of a block.
#[derive(Clone, Debug, Default)]
pub(crate) struct Packs {
    /// The length of the raw values, which precede them.
    pub raw_bytes: u64,
    pub summaries: Vec<PackSummary>,
    /// The last revision in the block.
    pub block_end: Revision,
}

impl Packs {
    /// For the block at `block_offset` of its file.
    pub fn ids(&self, block_offset: u64) -> impl Iterator<Item = PackId> {
        self.summaries.iter().scan(block_offset + self.raw_bytes, |next, summary| {
            let offset = std::mem::replace(next, *next + u64::from(summary.stored_bytes));
            Some(PackId { block_end: self.block_end, offset, summary: *summary })
        })
    }

    pub fn plain_bytes(&self) -> u64 {
        self.summaries.iter().map(|pack| u64::from(pack.plain_bytes)).sum()
    }

    /// Turns the locations in the block at `block_offset` of `file` into places.
    pub fn placer(&self, file: Arc<dyn ValueFile>, block_offset: u64) -> impl Fn(Location) -> Place + use<> {
        let packs: Vec<Arc<Pack>> =
            self.ids(block_offset).map(|id| Arc::new(Pack::new(file.clone(), id))).collect();
        move |location| match location {
            Location::Raw(offset) => Place { file: file.clone(), offset: block_offset + offset },
            Location::Packed { pack, offset } => {
                Place { file: packs[pack as usize].clone(), offset: offset.into() }
            }
        }
    }

    /// The head of the index, with the `locations` of the block's large values in the order of their entries.
    pub(super) fn encode_head(&self, locations: impl Iterator<Item = Location>) -> Vec<u8> {
        let summaries = self.summaries.iter().map(|it| (it.stored_bytes, it.plain_bytes, it.checksum));
        let places = locations.filter_map(|location| match location {
            Location::Raw(_) => None,
            Location::Packed { pack, offset } => Some((pack, offset)),
        });
        let head: HeadV1 = ((self.block_end.main, self.block_end.sub), summaries.collect(), places.collect());
        encoded(&head)
    }
}

pub(crate) struct Index<'a> {
    pub packs: Packs,
    /// The pack and offset of each packed entry.
    places: Vec<(u32, u32)>,
    plain: Cow<'a, [u8]>,
    head_bytes: usize,
}

fn malformed(reason: String) -> CodecError {
    CodecError::Malformed { subject: SUBJECT, reason }
}

impl<'a> Index<'a> {
    /// `value_bytes` of the block precede the index.
    pub fn decode(stored: &'a [u8], encoding: Encoding, value_bytes: u64) -> Result<Self, CodecError> {
        if encoding == Encoding::Plain {
            let packs = Packs { raw_bytes: value_bytes, ..Packs::default() };
            return Ok(Index { packs, places: Vec::new(), plain: stored.into(), head_bytes: 0 });
        }
        let plain = compressed::decode(SUBJECT, stored)?;
        let (((main, sub), listed, places), head_bytes) = decode_first::<HeadV1>(SUBJECT, &plain)?;
        let (mut summaries, mut raw_bytes) = (Vec::with_capacity(listed.len()), value_bytes);
        for (stored_bytes, plain_bytes, checksum) in listed {
            let is_possible = stored_bytes > 0 && plain_bytes as usize <= MAX_PLAIN_BYTES;
            raw_bytes = raw_bytes
                .checked_sub(stored_bytes.into())
                .filter(|_| is_possible)
                .ok_or_else(|| malformed(format!("pack {} has an impossible length", summaries.len())))?;
            summaries.push(PackSummary { stored_bytes, plain_bytes, checksum });
        }
        let packs = Packs { raw_bytes, summaries, block_end: Revision { main, sub } };
        Ok(Index { packs, places, plain, head_bytes })
    }

    /// The length of the whole block without compression.
    pub fn plain_block_bytes(&self) -> u64 {
        self.packs.raw_bytes + self.packs.plain_bytes() + self.plain.len() as u64
    }

    /// Calls `visit` with each entry, and the location of its value if that is large. All of the value lies inside the
    /// raw values or inside its pack.
    pub fn for_each<'b>(
        &'b self,
        mut visit: impl FnMut(Entry<'b>, Option<Location>),
    ) -> Result<(), CodecError> {
        let (mut rest, mut raw_end, mut places) = (&self.plain[self.head_bytes..], 0, self.places.iter());
        while !rest.is_empty() {
            let entry = decode_entry(&mut rest)?;
            let Some(length) = entry.large.map(|large| u64::from(large.length)) else {
                visit(entry, None);
                continue;
            };
            let location = if entry.is_packed {
                let fits = |(pack, offset): &&(u32, u32)| {
                    let pack = self.packs.summaries.get(*pack as usize);
                    length > 0
                        && pack.is_some_and(|pack| u64::from(*offset) + length <= pack.plain_bytes.into())
                };
                places.next().filter(fits).map(|&(pack, offset)| Location::Packed { pack, offset })
            } else {
                raw_end += length;
                (raw_end <= self.packs.raw_bytes).then_some(Location::Raw(raw_end - length))
            };
            let outside = || {
                malformed(format!(
                    "the value of revision {} lies outside its block",
                    entry.fields.mod_revision
                ))
            };
            visit(entry, Some(location.ok_or_else(outside)?));
        }
        Ok(())
    }
}
