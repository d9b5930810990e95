//! Finds the pieces that make up the log, by their names.

use std::io;

use super::names::{History, Object, Section};
use super::objects::Archive;

/// Sections before a base that may have newer log: a new leader does not know a section that the old one has just begun.
const OVERLAP: usize = 2;

/// A piece of the log and its place.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub section: Section,
    pub first: u64,
    pub last: u64,
}

impl Piece {
    pub fn object(self) -> Object {
        Object::Log { first: self.first, last: self.last }
    }
}

/// The pieces of the log from entry `from` on, in order, and the first entry after a hole.
///
/// They are in the section of the base and later ones. If two leaders have written at the same time, some may be in an
/// earlier one.
pub(super) async fn find_log(
    archive: &Archive,
    history: History,
    sections: &[Section],
    base: usize,
    from: u64,
) -> io::Result<(Vec<Piece>, Option<u64>)> {
    let mut pieces = Vec::new();
    let first = base.saturating_sub(OVERLAP);
    for section in &sections[first..] {
        pieces.extend(pieces_of(*section, &archive.objects(history, *section).await?));
    }
    let mut earlier = sections[..first].iter().rev();
    loop {
        let (chain, hole) = link(&mut pieces, from);
        // The leader whose log has led to the base may have gone on in the same section.
        let index = sections[base].index;
        let has_origin = pieces.iter().any(|piece| (piece.first..=piece.last).contains(&index));
        match earlier.next().filter(|_| hole.is_some() || !has_origin) {
            Some(section) => pieces.extend(pieces_of(*section, &archive.objects(history, *section).await?)),
            None => return Ok((chain, hole)),
        }
    }
}

/// The pieces among the `objects` of a section.
pub(super) fn pieces_of(section: Section, objects: &[Object]) -> Vec<Piece> {
    let piece = |object: &Object| match *object {
        Object::Log { first, last } => Some(Piece { section, first, last }),
        Object::Base { .. } => None,
    };
    objects.iter().filter_map(piece).collect()
}

/// As few pieces as cover the entries from `from` on, and the first entry after a hole.
pub(super) fn link(pieces: &mut [Piece], from: u64) -> (Vec<Piece>, Option<u64>) {
    pieces.sort_by_key(|piece| (piece.first, piece.last));
    let mut rest = pieces.iter().copied().filter(|piece| piece.last >= from).peekable();
    let mut next = from;
    let mut chain: Vec<Piece> = Vec::new();
    loop {
        let mut longest: Option<Piece> = None;
        while let Some(piece) = rest.next_if(|piece| piece.first <= next) {
            if longest.is_none_or(|longest| longest.last < piece.last) {
                longest = Some(piece);
            }
        }
        match longest.filter(|longest| longest.last >= next) {
            Some(longest) => {
                chain.push(longest);
                next = longest.last.saturating_add(1);
            }
            None => return (chain, rest.next().map(|piece| piece.first)),
        }
    }
}
