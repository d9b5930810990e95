//! Changes to a source file that keep the number of every line.

use std::cmp::Reverse;
use std::ops::Range;

/// Decides which of two texts around the same code is outside. The first is outermost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    Block,
    PlantedBranch,
    Outcome,
    PlantedOrdering,
    Ordering,
}

/// Text at one offset, in the order in which it is written: ends from the inside out, a replacement, and beginnings
/// from the outside in.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Piece {
    End(Reverse<(usize, Layer, usize)>),
    Replacement { end: usize },
    Beginning(Reverse<usize>, Layer, usize),
}

#[derive(Default)]
pub struct Edits(Vec<(usize, Piece, String)>);

impl Edits {
    /// Puts text before and after a range of bytes.
    pub fn wrap(&mut self, code: Range<usize>, layer: Layer, before: String, after: &str) {
        let number = self.0.len();
        self.0.push((code.start, Piece::Beginning(Reverse(code.end), layer, number), before));
        self.0.push((code.end, Piece::End(Reverse((code.start, layer, number))), after.to_owned()));
    }

    /// Puts a statement before all that begins at `offset`.
    pub fn insert(&mut self, offset: usize, statement: String) {
        self.0.push((offset, Piece::Beginning(Reverse(usize::MAX), Layer::Block, self.0.len()), statement));
    }

    /// Replaces a token.
    pub fn replace(&mut self, token: Range<usize>, text: &str) {
        self.0.push((token.start, Piece::Replacement { end: token.end }, text.to_owned()));
    }

    pub fn apply(mut self, source: &str) -> String {
        self.0.sort();
        let (mut result, mut copied) = (String::new(), 0);
        for (offset, piece, text) in &self.0 {
            result.extend([&source[copied..*offset], text]);
            copied = if let Piece::Replacement { end } = piece { *end } else { *offset };
        }
        result + &source[copied..]
    }
}
