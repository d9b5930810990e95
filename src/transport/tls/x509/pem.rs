//! Splits a file into PEM blocks and other lines. PEM libraries skip what they do not recognise, such as a block behind
//! a byte order mark. Here the caller sees every byte, so that no revocation list goes unnoticed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
const DASHES: &[u8] = b"-----";

/// A part of a file.
pub enum Piece<'a> {
    /// `der` is `None` if the block is cut off or not base64.
    Block {
        label: &'a [u8],
        der: Option<Vec<u8>>,
    },
    Line(&'a [u8]),
}

/// Removes the first piece from `rest`. `None` at the end.
pub fn next_piece<'a>(rest: &mut &'a [u8]) -> Option<Piece<'a>> {
    if rest.is_empty() {
        return None;
    }
    let line = next_line(rest);
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line).trim_ascii_end();
    let Some(label) = line.strip_prefix(b"-----BEGIN ").and_then(|label| label.strip_suffix(DASHES)) else {
        return Some(Piece::Line(line));
    };
    let mut encoded = Vec::new();
    while !rest.is_empty() && !rest.starts_with(DASHES) {
        let line = next_line(rest);
        let is_header = encoded.is_empty() && line.contains(&b':');
        encoded.extend(line.iter().filter(|byte| !is_header && !byte.is_ascii_whitespace()));
    }
    // The next block may begin on the same line, if files without a final line break were concatenated.
    let Some(after) = rest.strip_prefix([b"-----END ", label, DASHES].concat().as_slice()) else {
        return Some(Piece::Block { label, der: None });
    };
    *rest = after;
    let padding = encoded.iter().rev().take_while(|byte| **byte == b'=').count();
    Some(Piece::Block { label, der: STANDARD_NO_PAD.decode(&encoded[..encoded.len() - padding]).ok() })
}

/// Label and content of each block in `file`.
pub fn blocks(mut file: &[u8]) -> impl Iterator<Item = (&[u8], Option<Vec<u8>>)> {
    std::iter::from_fn(move || next_piece(&mut file)).filter_map(|piece| match piece {
        Piece::Block { label, der } => Some((label, der)),
        Piece::Line(_) => None,
    })
}

/// The content of the first intact block with a wanted label.
pub fn first_block(file: &[u8], is_wanted: impl Fn(&[u8]) -> bool) -> Option<Vec<u8>> {
    blocks(file).filter(|(label, _)| is_wanted(label)).find_map(|(_, der)| der)
}

fn next_line<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let length = rest.iter().position(|byte| b"\r\n".contains(byte)).map_or(rest.len(), |at| at + 1);
    let (line, after) = rest.split_at(length);
    *rest = after;
    line
}
