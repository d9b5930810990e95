//! What someone without a key can read in a file.

use std::io::Read;

/// The first bytes of each zstd frame.
pub(crate) const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// `file`, followed by the content of all zstd frames in it. It does not rely on the product's formats.
pub(crate) fn readable(file: &[u8]) -> Vec<u8> {
    let mut bytes = file.to_vec();
    for at in memchr::memmem::find_iter(file, &ZSTD_MAGIC) {
        let decoder = zstd::Decoder::with_buffer(&file[at..]).expect("there is memory for a decoder");
        // A damaged frame adds what precedes the damage.
        let _ = decoder.single_frame().read_to_end(&mut bytes);
    }
    bytes
}
