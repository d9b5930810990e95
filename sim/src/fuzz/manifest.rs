//! Opening a checkpoint whose manifest is wrong but has a right checksum: a valid state, or an error.

use super::Input;
use super::damage::damage;
use super::image::{Image, in_memory};
pub use super::tables::seeds;
use super::tables::{MANIFEST, make, open};

/// One input: the operations that write a checkpoint, then the changes to its manifest.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let (mut image, _) = in_memory(make(&mut input));
    let (head, sections) = image[MANIFEST].split_at(8);
    let mut changed = Image::from([(MANIFEST.to_owned(), sections.to_vec())]);
    damage(&mut changed, &mut input);
    let sections: Vec<u8> = changed.into_values().flatten().collect();
    let forged = [&head[..4], &crc32c::crc32c(&sections).to_le_bytes(), &sections].concat();
    image.insert(MANIFEST.to_owned(), forged);
    // It may well describe another state.
    drop(open(&image));
}
