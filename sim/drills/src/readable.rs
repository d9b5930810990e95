//! What someone without a key can read in a file. This does not rely on the product's formats.

use std::io::Read;

/// The offset and content of each zstd frame in `file`. A damaged one has what precedes the damage.
pub(crate) fn frames(file: &[u8]) -> impl Iterator<Item = (usize, Vec<u8>)> {
    memchr::memmem::find_iter(file, b"\x28\xb5\x2f\xfd").map(|at| {
        let decoder = zstd::Decoder::with_buffer(&file[at..]).expect("there is memory for a decoder");
        let mut content = Vec::new();
        let _ = decoder.single_frame().read_to_end(&mut content);
        (at, content)
    })
}

/// `file`, followed by the content of its zstd frames.
pub(crate) fn readable(file: &[u8]) -> Vec<u8> {
    file.iter().copied().chain(frames(file).flat_map(|(_, content)| content)).collect()
}
