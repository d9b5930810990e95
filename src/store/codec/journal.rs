//! The file `journal`: who has caused each revision, and when.
//!
//! It is an array of slots of [`SLOT_BYTES`], in no order. A slot has a checksum and one [`Block`], padded with zeros.

use super::mirror::{Mirror, convert, mirror};
use super::{checked, decode_first, encode_into};
use crate::state::insight::history::Author;
use crate::state::insight::pb::write::Cause;

pub(crate) const SLOT_BYTES: usize = 4096;
/// The most that these parts take: all but the authors and notes, an author besides its name, and a note.
const HEAD_BYTES: usize = 40;
const AUTHOR_BYTES: usize = 24;
const NOTE_BYTES: usize = 7;
/// The room for authors and notes.
pub(crate) const BLOCK_ROOM: usize = SLOT_BYTES - HEAD_BYTES;

/// The notes of consecutive revisions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Block {
    pub first_revision: i64,
    /// The times of the notes count from here, in milliseconds since 1970.
    pub base_ms: i64,
    /// Each with its user's name.
    pub authors: Vec<(Author, String)>,
    pub notes: Vec<Note>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    /// An index into the block's authors. A slot has room for fewer than 256.
    pub author: u8,
    /// `None` if the member was catching up.
    pub offset_ms: Option<i32>,
}

impl Block {
    /// The room that a note takes, together with a new author if it has one, whose user has this name.
    pub fn room_for(new_user: Option<&str>) -> usize {
        NOTE_BYTES + new_user.map_or(0, |name| AUTHOR_BYTES + name.len())
    }

    /// The revision after its last one.
    pub fn end(&self) -> i64 {
        self.first_revision + self.notes.len() as i64
    }
}

convert!(u8 as u8: |value| *value, |wire| wire);
convert!(i32 as i32: |value| *value, |wire| wire);
convert!(i32 as Cause: |cause| (*cause).into(), |number| Cause::try_from(number).unwrap_or_default());

mirror! {
    struct AuthorV1 for Author {
        cause: i32,
        member: u64,
        user: Option<u64>,
    }
}

mirror! {
    struct NoteV1 for Note {
        author: u8,
        offset_ms: Option<i32>,
    }
}

mirror! {
    struct BlockV1<'a> for Block {
        first_revision: i64,
        base_ms: i64,
        #[serde(borrow)]
        authors: Vec<(AuthorV1, &'a str)>,
        notes: Vec<NoteV1>,
    }
}

/// The slot of a block in the data directory with the id `directory`.
pub(crate) fn encode(directory: u64, block: &Block) -> Vec<u8> {
    let mut slot = vec![0; 4];
    encode_into(&mut slot, &(directory, BlockV1::of(block)));
    assert!(slot.len() <= SLOT_BYTES, "a block ends before it outgrows its slot");
    slot.resize(SLOT_BYTES, 0);
    let checksum = crc32c::crc32c(&slot[4..]);
    slot[..4].copy_from_slice(&checksum.to_le_bytes());
    slot
}

/// `None` if the slot is unused, torn, or was written by an earlier member in the same place.
pub(crate) fn decode(directory: u64, slot: &[u8]) -> Option<Block> {
    const SUBJECT: &str = "journal";
    let ((writer, block), _) =
        decode_first::<(u64, BlockV1<'_>)>(SUBJECT, checked(SUBJECT, slot).ok()?).ok()?;
    let block: Block = block.restore();
    let is_valid = (1..i64::MAX / 2).contains(&block.first_revision)
        && block.notes.iter().all(|note| usize::from(note.author) < block.authors.len());
    (writer == directory && is_valid).then_some(block)
}
