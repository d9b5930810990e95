//! The author and the time of each revision, in blocks that each have a slot in the journal's file. Pure.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::state::insight::history::Author;
use crate::state::insight::pb::Moment;
use crate::store::codec::journal::{BLOCK_ROOM, Block, Note};

#[derive(Default)]
pub(super) struct Notes {
    /// With their slots. Invariant: in revision order, and none overlaps the next.
    blocks: VecDeque<(usize, Arc<Block>)>,
    /// What the last block may still take.
    room: usize,
    /// Invariant: these and the slots of `blocks` are all numbers below their count.
    free_slots: BTreeSet<usize>,
    /// The notes before this revision are in the file.
    saved_end: i64,
}

impl Notes {
    /// Takes what the slots of a file have.
    pub fn load(slots: Vec<Option<Block>>) -> Notes {
        let mut notes = Notes { free_slots: (0..slots.len()).collect(), ..Notes::default() };
        let mut found: Vec<_> =
            slots.into_iter().enumerate().filter_map(|(slot, block)| Some((slot, block?))).collect();
        found.sort_by_key(|(_, block)| block.first_revision);
        for (slot, block) in found {
            if block.first_revision >= notes.end() {
                notes.free_slots.remove(&slot);
                notes.blocks.push_back((slot, Arc::new(block)));
            }
        }
        Notes { saved_end: notes.end(), ..notes }
    }

    /// The revision after the last note.
    pub fn end(&self) -> i64 {
        self.blocks.back().map_or(0, |(_, block)| block.end())
    }

    /// Notes a revision that comes after all others. `user_name` is called only for an author that is new to its block.
    pub fn push(
        &mut self,
        revision: i64,
        author: Author,
        time_ms: Option<i64>,
        user_name: impl Fn() -> String,
    ) {
        assert!(revision >= self.end(), "revisions are noted in order");
        if revision == self.end() && self.append(author, time_ms, &user_name).is_some() {
            return;
        }
        let slot = self.free_slots.pop_first().unwrap_or(self.blocks.len());
        let block = Block { first_revision: revision, base_ms: time_ms.unwrap_or(0), ..Block::default() };
        self.blocks.push_back((slot, Arc::new(block)));
        self.room = knob!(BLOCK_ROOM, 400);
        self.append(author, time_ms, &user_name).expect("an empty block takes any note");
    }

    /// `None` if the note needs a new block.
    fn append(&mut self, author: Author, time_ms: Option<i64>, user_name: impl Fn() -> String) -> Option<()> {
        let (_, block) = self.blocks.back_mut()?;
        let offset_ms = time_ms.map(|ms| i32::try_from(ms.saturating_sub(block.base_ms))).transpose().ok()?;
        let known = block.authors.iter().position(|(known, _)| *known == author);
        let name = known.is_none().then(user_name);
        self.room = self.room.checked_sub(Block::room_for(name.as_deref()))?;
        let block = Arc::make_mut(block);
        let index =
            u8::try_from(known.unwrap_or(block.authors.len())).expect("a slot has room for few authors");
        block.authors.extend(name.map(|name| (author, name)));
        block.notes.push(Note { author: index, offset_ms });
        Some(())
    }

    /// Forgets the notes from `revision` on.
    pub fn truncate(&mut self, revision: i64) {
        while let Some((slot, _)) = self.blocks.pop_back_if(|(_, block)| block.first_revision >= revision) {
            self.free_slots.insert(slot);
        }
        if let Some((_, block)) = self.blocks.back_mut() {
            let kept = (revision - block.first_revision) as usize;
            Arc::make_mut(block).notes.truncate(kept);
        }
        (self.room, self.saved_end) = (0, self.saved_end.min(self.end() - 1));
    }

    /// Forgets the blocks that end before `revision`.
    pub fn forget_before(&mut self, revision: i64) {
        while let Some((slot, _)) = self.blocks.pop_front_if(|(_, block)| block.end() <= revision) {
            self.free_slots.insert(slot);
        }
    }

    /// The blocks that differ from the file, with their slots.
    pub fn unsaved(&self) -> Vec<(usize, Arc<Block>)> {
        let saved = self.blocks.partition_point(|(_, block)| block.end() <= self.saved_end);
        self.blocks.range(saved..).cloned().collect()
    }

    pub fn note_saved(&mut self, end: i64) {
        self.saved_end = end.min(self.end());
    }

    pub fn copy(&self) -> Chronicle {
        Chronicle(self.blocks.iter().map(|(_, block)| block.clone()).collect())
    }
}

/// The notes at one moment, for a reader.
pub(super) struct Chronicle(Vec<Arc<Block>>);

fn time_of(block: &Block, note: Note) -> Option<i64> {
    note.offset_ms.map(|offset| block.base_ms.saturating_add(offset.into()))
}

impl Chronicle {
    /// The author of `revision`, its user's name, and the time.
    pub fn get(&self, revision: i64) -> Option<(Author, &str, Option<i64>)> {
        let block = self.0.get(self.0.partition_point(|block| block.end() <= revision))?;
        let note = *block.notes.get(usize::try_from(revision - block.first_revision).ok()?)?;
        let (author, user) = &block.authors[usize::from(note.author)];
        Some((*author, user, time_of(block, note)))
    }

    /// Where a store that has `revision` now was at `time_ms`. Missing notes, and a clock that went back, widen the result.
    pub fn moment(&self, time_ms: i64, revision: i64) -> Moment {
        let (mut last_before, mut first_after) = (0, revision + 1);
        for block in &self.0 {
            for (noted, note) in (block.first_revision..=revision).zip(&block.notes) {
                match time_of(block, *note) {
                    Some(ms) if ms <= time_ms => last_before = noted,
                    Some(_) => first_after = first_after.min(noted),
                    None => {}
                }
            }
        }
        // The empty store has revision 1, and no note.
        let last_before = last_before.max(i64::from(first_after == 2));
        Moment { earliest: last_before.min(first_after - 1), latest: last_before.max(first_after - 1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::insight::pb::write::Cause;
    use crate::store::codec::journal::{decode, encode};

    fn author(number: u64) -> Author {
        Author { cause: Cause::Request, member: u64::MAX - number % 3, user: Some(u64::MAX - number) }
    }

    fn save(notes: &mut Notes, file: &mut Vec<Vec<u8>>) {
        for (slot, block) in notes.unsaved() {
            file.resize(file.len().max(slot + 1), Vec::new());
            file[slot] = encode(u64::MAX, &block);
            notes.note_saved(block.end());
        }
    }

    #[test]
    fn the_file_has_every_note_that_is_not_compacted_and_reuses_its_slots() {
        // The longest encodings, many and few authors, long names, and jumps of the clock.
        let first = 1 << 50;
        let number = |revision: i64| (revision % if revision & 2048 == 0 { 500 } else { 2 }).cast_unsigned();
        let time = |revision: i64| (revision % 97 != 0).then_some((1 << 41) + (revision - first) * 1_000_000);
        let name = |revision: i64| "n".repeat(number(revision) as usize % 260);
        let (mut notes, mut file) = (Notes::default(), Vec::new());
        for revision in first..first + 40_000 {
            notes.push(revision, author(number(revision)), time(revision), || name(revision));
            if revision % 300 == 0 {
                notes.forget_before(revision - 5000);
                save(&mut notes, &mut file);
            }
        }
        save(&mut notes, &mut file);
        assert!(file.len() < 200, "{} slots", file.len());
        let loaded = Notes::load(file.iter().map(|slot| decode(u64::MAX, slot)).collect()).copy();
        for revision in first + 35_000..first + 40_000 {
            assert_eq!(
                loaded.get(revision),
                Some((author(number(revision)), &*name(revision), time(revision)))
            );
        }
        assert_eq!(loaded.get(first + 40_000), None);
        assert_eq!(decode(7, &file[0]), None, "another member's");
        file[0][100] ^= 1;
        assert_eq!(decode(u64::MAX, &file[0]), None);
    }

    #[test]
    fn a_time_has_one_revision_unless_notes_are_missing_or_out_of_order() {
        let mut notes = Notes::default();
        let times = [
            (2, Some(10)),
            (3, Some(20)),
            (4, None),
            (5, Some(40)),
            (8, Some(70)),
            (9, Some(60)),
            (10, Some(90)),
        ];
        times.into_iter().for_each(|(revision, time)| notes.push(revision, author(0), time, String::new));
        let at = |notes: &Notes, time_ms| {
            let Moment { earliest, latest } = notes.copy().moment(time_ms, 10);
            (earliest, latest)
        };
        let expected = [(1, 1), (2, 2), (2, 2), (3, 4), (5, 7), (7, 9), (9, 9), (10, 10)];
        assert_eq!([9, 10, 19, 30, 50, 65, 80, 99].map(|time_ms| at(&notes, time_ms)), expected);
        notes.forget_before(8);
        assert_eq!(at(&notes, 30), (0, 7));
        notes.truncate(9);
        notes.push(9, author(1), Some(75), String::new);
        assert_eq!((at(&notes, 72), notes.copy().get(10)), ((8, 8), None));
    }
}
