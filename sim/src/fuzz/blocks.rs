//! Compressed data of unknown origin: a block of a snapshot, or a piece of the backup's log. It gives records or an error,
//! and never more bytes than the limits allow.
//!
//! Checksums are corrected first, so that the input reaches zstd's decoder and the index.

use etched::store::codec::block_chunk::{self, Packing};
use etched::store::codec::frame::{self, Kind};
use etched::store::codec::log::piece;
use etched::types::{KeyValue, set_inline_bytes};

use super::Input;

/// What the packs and the index of one block may decompress to.
const MAX_DECOMPRESSED_BYTES: usize = 32 << 20;

/// One input: a byte that chooses the decoder, then the bytes to decode.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    set_inline_bytes(8);
    match input.below(3) {
        0 => block(input.rest()),
        1 => block(&forged_block(input)),
        _ => match piece::decode(&frame::encode(Kind::CompressedLog, input.rest())) {
            Ok(found) => assert_eq!(piece::decode(&piece::compress(&piece::encode(&found))), Ok(found)),
            Err(error) => assert!(!error.to_string().is_empty()),
        },
    }
}

fn block(payload: &[u8]) {
    let [kept, unpacked] = [Packing::Keep, Packing::Unpack].map(|it| block_chunk::decode(payload, it));
    let Ok(unpacked) = unpacked else { return };
    let sizes =
        |records: &[KeyValue]| Vec::from_iter(records.iter().map(|it| (it.fields(), it.data_bytes())));
    assert_eq!(sizes(&kept.expect("it needs less than unpacking")), sizes(&unpacked));
    let bytes: usize = unpacked.iter().map(KeyValue::data_bytes).sum();
    assert!(bytes <= payload.len() + MAX_DECOMPRESSED_BYTES, "{} bytes have become {bytes}", payload.len());
    assert_eq!(block_chunk::round_trip(&unpacked), Ok(unpacked));
}

/// A number as bincode writes a large one.
fn wide(number: u32) -> impl Iterator<Item = u8> {
    [0xfc].into_iter().chain(number.to_le_bytes())
}

/// Raw values, packs with their claimed lengths, and the rest of an index that is not compressed.
fn forged_block(mut input: Input<'_>) -> Vec<u8> {
    let (mut block, packs) = (input.piece().to_vec(), input.below(8));
    // The envelope, the last revision, and the number of packs.
    let mut index = vec![0, 0, 0, 0, 18, 0, packs as u8];
    for _ in 0..packs {
        let (claimed, pack) = (u32::from(input.byte()) << input.below(25), input.piece());
        block.extend(pack);
        index.extend([pack.len() as u32, claimed, crc32c::crc32c(pack)].into_iter().flat_map(wide));
    }
    index.extend(input.rest());
    [block, index.clone(), (index.len() as u32).to_le_bytes().to_vec()].concat()
}

/// A block with one packed value, the same as the parts of a forged one, and a piece of the log.
pub fn seeds() -> Vec<Vec<u8>> {
    // A zstd frame with 100 times the byte 7.
    let pack = [0x28, 0xb5, 0x2f, 0xfd, 0x20, 100, 0x23, 0x03, 0, 7];
    // The place of the value, and its entry: fields, key, and a summary.
    let rest = [1, 0, 0, 18, 0, 2, 2, 0, 0, 0, 1, b'k', 2, 100, 0, 0, 0];
    let parts = [&[0, 0, 1, 100, 0, pack.len() as u8, 0][..], &pack, &rest].concat();
    let whole = forged_block(Input::new(&parts));
    assert_eq!(
        block_chunk::decode(&whole, Packing::Unpack).map(|it| it[0].value().to_vec()),
        Ok(vec![7; 100])
    );
    let log = piece::LogPiece { marks: vec![piece::Mark::default(); 30], ..Default::default() };
    let log = piece::compress(&piece::encode(&log)).split_off(frame::HEAD_BYTES);
    [whole, parts, log].into_iter().zip(0..).map(|(seed, decoder)| [vec![decoder], seed].concat()).collect()
}
