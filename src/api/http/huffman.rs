//! Takes the Huffman code out of a header block (RFC 7541). loona-hpack would build its tables anew for each string, and
//! look up each bit in two hash maps.

use loona_hpack::encoder::encode_integer_into;

/// The length of each byte's code (appendix B). The code is canonical, so the lengths determine it.
const LENGTHS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28,
    28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6,
    6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7,
    8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7,
    15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24,
    23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23,
    23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26,
    26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20,
    21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27,
    27, 27, 26,
];
const MAX_LENGTH: usize = 30;

/// The bytes in the order of their codes, and the number of codes of each length.
static CODE: ([u8; 256], [usize; MAX_LENGTH + 1]) = {
    let (mut bytes, mut counts, mut sorted, mut at) = ([0; 256], [0; MAX_LENGTH + 1], 0, 0);
    while sorted < bytes.len() {
        let (length, byte) = (at / 256, at % 256);
        if LENGTHS[byte] as usize == length {
            bytes[sorted] = byte as u8;
            counts[length] += 1;
            sorted += 1;
        }
        at += 1;
    }
    (bytes, counts)
};

/// The same header block with plain strings. `None` if it is malformed.
pub fn with_plain_strings(mut block: &[u8]) -> Option<Vec<u8>> {
    let (mut plain, mut text) = (Vec::with_capacity(2 * block.len()), Vec::new());
    while let field @ [first, ..] = block {
        // An indexed field, a literal that is indexed, a new size of the table, and other literals (section 6).
        let (prefix_bits, is_literal) = match first {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let has_name = take_integer(&mut block, prefix_bits)? == 0;
        plain.extend_from_slice(&field[..field.len() - block.len()]);
        for _ in 0..u8::from(is_literal) + u8::from(is_literal && has_name) {
            let is_coded = *block.first()? >= 0x80;
            let length = take_integer(&mut block, 7)?;
            let string = block.split_off(..length)?;
            write_string(if is_coded { decode(string, &mut text)? } else { string }, &mut plain);
        }
    }
    Some(plain)
}

/// Appends a string without Huffman coding (section 5.2).
pub fn write_string(text: &[u8], block: &mut Vec<u8>) {
    encode_integer_into(text.len(), 7, 0, block).expect("a vector takes all bytes");
    block.extend_from_slice(text);
}

/// Section 5.1.
fn take_integer(bytes: &mut &[u8], prefix_bits: u8) -> Option<usize> {
    let mask = (1 << prefix_bits) - 1;
    let mut value = usize::from(*bytes.split_off_first()?) & mask;
    if value < mask {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *bytes.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn decode<'a>(coded: &[u8], text: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    let (bytes, counts) = &CODE;
    text.clear();
    // The bits of the current code, and its rank after the `shorter` codes.
    let (mut length, mut rank, mut shorter) = (0, 0, 0);
    for byte in coded {
        for shift in (0..8).rev() {
            (length, rank) = (length + 1, 2 * rank + usize::from(byte >> shift & 1));
            let count = *counts.get(length)?;
            if rank < count {
                text.push(bytes[shorter + rank]);
                (length, rank, shorter) = (0, 0, 0);
            } else {
                (rank, shorter) = (rank - count, shorter + count);
            }
        }
    }
    // Up to seven ones fill the last byte.
    let is_padding = coded.last().is_none_or(|last| length < 8 && last.trailing_ones() as usize >= length);
    is_padding.then_some(text)
}

#[cfg(test)]
mod tests {
    use loona_hpack::huffman::HuffmanDecoder;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_code_is_decoded_as_by_the_library() {
        let (mut library, mut code, mut length) = (HuffmanDecoder::new(), 0_u32, 0);
        for byte in CODE.0 {
            let next = LENGTHS[usize::from(byte)];
            (code, length) = (code << (next - length), next);
            let padded = (code << (32 - length) | u32::MAX >> length).to_be_bytes();
            let coded = &padded[..length.div_ceil(8).into()];
            assert_eq!(library.decode(coded), Ok(vec![byte]));
            assert_eq!(decode(coded, &mut Vec::new()), Some(&[byte][..]));
            code += 1;
        }
        assert_eq!(decode(&[0xff; 4], &mut Vec::new()), None, "the end of a string has no byte");
    }

    /// The first and third request of appendix C.4 become those of C.3.
    #[test]
    fn only_the_strings_of_a_block_change() {
        let plain =
            with_plain_strings(b"\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff");
        assert_eq!(plain.as_deref(), Some(&b"\x82\x86\x84\x41\x0fwww.example.com"[..]));
        let coded = b"\xbf\x40\x88\x25\xa8\x49\xe9\x5b\xa9\x7d\x7f\x89\x25\xa8\x49\xe9\x5b\xb8\xe8\xb4\xbf";
        assert_eq!(
            with_plain_strings(coded).as_deref(),
            Some(&b"\xbf\x40\x0acustom-key\x0ccustom-value"[..])
        );
    }

    proptest! {
        #[test]
        fn any_block_means_what_it_meant(block in prop::collection::vec(any::<u8>(), 0..12), size in 0..8_u8) {
            let fields = |block: &[u8]| loona_hpack::Decoder::new().decode(block).ok();
            for block in [[&[0x41, 0x80 + size][..], &block].concat(), block] {
                prop_assert_eq!(with_plain_strings(&block).and_then(|plain| fields(&plain)), fields(&block));
            }
        }
    }
}
