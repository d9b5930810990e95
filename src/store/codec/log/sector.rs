//! Sectors of a segment file. Each holds 504 bytes of the log and a stamp.
//!
//! ```text
//! 0            504                          508                 512
//! | log bytes  | generation, low four bytes | CRC32C of the four |
//! ```
//! A disk writes a sector completely or not at all. An interrupted write therefore leaves at least one sector with
//! the stamp of an older generation, or with none. A completed write leaves only new stamps, whatever happens to
//! the other bytes later. So recovery can distinguish a torn batch from a damaged one.
//!
//! Offsets in a segment count log bytes only, except in messages.

use std::ops::Range;

/// Length of a sector.
pub const SECTOR_BYTES: usize = 512;
/// Log bytes in a sector.
pub const SECTOR_DATA_BYTES: usize = 504;

/// The stamp of a sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamp {
    /// The sector was never written.
    Unwritten,
    /// The sector was written for the segment of a generation, given by its low four bytes.
    Written(u32),
    /// No sector is written with these bytes.
    Damaged,
}

/// A segment file as log bytes and stamps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SegmentImage {
    /// The log bytes. They may end early if only zeros follow.
    pub bytes: Vec<u8>,
    /// The stamp of each sector.
    pub stamps: Vec<Stamp>,
}

/// State of a range of sectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// All sectors were written for the segment's generation.
    Complete,
    /// A sector was not written for the segment's generation.
    Incomplete,
    /// A stamp is damaged, or the file ends before the range.
    Damaged,
}

impl SegmentImage {
    /// Splits the content of a segment file. An incomplete sector at the end is ignored.
    pub fn new(mut file: Vec<u8>) -> Self {
        let sectors = file.len() / SECTOR_BYTES;
        let mut stamps = Vec::with_capacity(sectors);
        for sector in 0..sectors {
            let start = sector * SECTOR_BYTES;
            stamps.push(read_stamp(&file[start + SECTOR_DATA_BYTES..start + SECTOR_BYTES]));
            file.copy_within(start..start + SECTOR_DATA_BYTES, sector * SECTOR_DATA_BYTES);
        }
        file.truncate(sectors * SECTOR_DATA_BYTES);
        SegmentImage { bytes: file, stamps }
    }

    /// Adds the next piece of the file, behind whole sectors. The unused end of a segment takes no memory.
    pub(crate) fn append(&mut self, piece: Vec<u8>) {
        static ZEROS: [u8; 4096] = [0; 4096];
        // The unwritten sector stays, so that the head of a batch can be read wherever the last one ends.
        if self.stamps.last() == Some(&Stamp::Unwritten)
            && piece.chunks(ZEROS.len()).all(|part| *part == ZEROS[..part.len()])
        {
            self.stamps.resize(self.stamps.len() + piece.len() / SECTOR_BYTES, Stamp::Unwritten);
            return;
        }
        let piece = SegmentImage::new(piece);
        self.bytes.resize(self.stamps.len() * SECTOR_DATA_BYTES, 0);
        self.bytes.extend_from_slice(&piece.bytes);
        self.stamps.extend_from_slice(&piece.stamps);
    }

    /// Whether `range` was completely written for the segment of `generation`.
    pub fn coverage(&self, generation: u64, range: Range<u32>) -> Coverage {
        let end = (range.end as usize).div_ceil(SECTOR_DATA_BYTES);
        let Some(stamps) = self.stamps.get(sector(range.start)..end) else { return Coverage::Damaged };
        let current = Stamp::Written(generation as u32);
        if stamps.contains(&Stamp::Damaged) {
            Coverage::Damaged
        } else if stamps.iter().all(|stamp| *stamp == current) {
            Coverage::Complete
        } else {
            Coverage::Incomplete
        }
    }

    /// Number of sectors from that of `offset` to the last one that was written for the segment of `generation`.
    pub fn written_sectors(&self, generation: u64, offset: u32) -> usize {
        let stamps = self.stamps.get(sector(offset)..).unwrap_or_default();
        stamps
            .iter()
            .rposition(|stamp| *stamp == Stamp::Written(generation as u32))
            .map_or(0, |last| last + 1)
    }
}

fn sector(offset: u32) -> usize {
    offset as usize / SECTOR_DATA_BYTES
}

/// Number of log bytes in the sector of `offset` before it.
pub fn offset_in_sector(offset: u32) -> usize {
    offset as usize % SECTOR_DATA_BYTES
}

/// Number of log bytes from `offset` to the end of its sector.
pub fn rest_of_sector(offset: u32) -> usize {
    SECTOR_DATA_BYTES - offset_in_sector(offset)
}

/// Offset in the file of the log byte at `offset`.
pub fn file_offset(offset: u32) -> u64 {
    (sector(offset) * SECTOR_BYTES + offset_in_sector(offset)) as u64
}

/// The range of the file with the sectors of a range of log bytes.
pub fn file_range(range: Range<u32>) -> Range<u64> {
    let end = (range.end as usize).div_ceil(SECTOR_DATA_BYTES);
    (sector(range.start) * SECTOR_BYTES) as u64..(end * SECTOR_BYTES) as u64
}

/// Number of log bytes that fit into a file.
pub fn capacity(file_bytes: u64) -> u32 {
    let data = file_bytes / SECTOR_BYTES as u64 * SECTOR_DATA_BYTES as u64;
    u32::try_from(data).unwrap_or(u32::MAX)
}

/// Length of a file for `data` log bytes.
pub fn file_bytes(data: u64) -> u64 {
    data.div_ceil(SECTOR_DATA_BYTES as u64) * SECTOR_BYTES as u64
}

/// Sectors with `data`, stamped for the segment of `generation`. `data` begins with a sector. Zeros fill the last
/// one.
pub fn stamped(generation: u64, data: &[u8]) -> Vec<u8> {
    stamped_after(generation, &[], data)
}

/// The same for `data` behind `begun`, the start of a sector.
pub(crate) fn stamped_after(generation: u64, begun: &[u8], data: &[u8]) -> Vec<u8> {
    assert!(begun.len() < SECTOR_DATA_BYTES, "the first sector is not full");
    let (stamp, length) = (stamp(generation), file_bytes((begun.len() + data.len()) as u64) as usize);
    let (mut sectors, mut rest) = (Vec::with_capacity(length), data);
    sectors.extend_from_slice(begun);
    for start in (0..length).step_by(SECTOR_BYTES) {
        let end = start + SECTOR_DATA_BYTES;
        let part;
        (part, rest) = rest.split_at(rest.len().min(end - sectors.len()));
        sectors.extend_from_slice(part);
        sectors.resize(end, 0);
        sectors.extend_from_slice(&stamp);
    }
    sectors
}

fn stamp(generation: u64) -> [u8; 8] {
    let generation = (generation as u32).to_le_bytes();
    let mut stamp = [0; 8];
    stamp[..4].copy_from_slice(&generation);
    stamp[4..].copy_from_slice(&crc32c::crc32c(&generation).to_le_bytes());
    stamp
}

fn read_stamp(bytes: &[u8]) -> Stamp {
    let generation = u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]);
    if bytes == [0; 8] {
        Stamp::Unwritten
    } else if bytes == stamp(generation.into()) {
        Stamp::Written(generation)
    } else {
        Stamp::Damaged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_survive_the_way_to_the_file() {
        let data: Vec<u8> = (0..1200u32).map(|byte| byte as u8).collect();
        let file = stamped(7, &data);
        assert_eq!(file.len(), 3 * SECTOR_BYTES);
        for offset in [0, 503, 504, 1199] {
            assert_eq!(file[file_offset(offset) as usize], data[offset as usize], "{offset}");
        }
        let image = SegmentImage::new(file);
        assert_eq!(image.bytes[..1200], data);
        assert_eq!((image.bytes.len(), image.stamps), (1512, vec![Stamp::Written(7); 3]));
    }

    #[test]
    fn data_continues_a_begun_sector() {
        let data: Vec<u8> = (1..=1100u32).map(|byte| byte as u8).collect();
        for (begun, end) in [(1, 1), (1, 504), (503, 504), (503, 505), (200, 1008), (200, 1100)] {
            let image = SegmentImage::new(stamped_after(7, &data[..begun], &data[begun..end]));
            let padding = vec![0; end.next_multiple_of(SECTOR_DATA_BYTES) - end];
            assert_eq!(image.bytes, [&data[..end], &padding].concat(), "{begun}, {end}");
            assert_eq!(image.stamps, vec![Stamp::Written(7); end.div_ceil(SECTOR_DATA_BYTES)]);
        }
    }

    #[test]
    fn an_image_in_pieces_lacks_only_trailing_zeros() {
        const PIECE_BYTES: usize = 2 * SECTOR_BYTES;
        // Each of five pieces is unwritten, half written, or written.
        for shape in 0..3_usize.pow(5) {
            let piece = |at: u32| {
                let mut piece = stamped(7, &vec![1; shape / 3_usize.pow(at) % 3 * SECTOR_DATA_BYTES]);
                piece.resize(PIECE_BYTES, 0);
                piece
            };
            let (whole, mut image) =
                (SegmentImage::new((0..5).flat_map(piece).collect()), SegmentImage::new(piece(0)));
            (1..5).for_each(|at| image.append(piece(at)));
            let written = whole.stamps.iter().rposition(|stamp| *stamp != Stamp::Unwritten);
            let kept = written.map_or(1, |last| last + 2).next_multiple_of(2).min(whole.stamps.len());
            assert_eq!(image.stamps, whole.stamps, "{shape}");
            assert_eq!(image.bytes, whole.bytes[..kept * SECTOR_DATA_BYTES], "{shape}");
        }
    }

    #[test]
    fn stamps_tell_torn_from_damaged() {
        let mut file = stamped(7, &[1; 1200]);
        let range = 400..1100;
        assert_eq!(SegmentImage::new(file.clone()).coverage(7, range.clone()), Coverage::Complete);
        assert_eq!(SegmentImage::new(file.clone()).coverage(7, 400..1513), Coverage::Damaged);
        file[512..1024].copy_from_slice(&stamped(6, &[2; 504]));
        assert_eq!(SegmentImage::new(file.clone()).coverage(7, range.clone()), Coverage::Incomplete);
        assert_eq!(SegmentImage::new(file.clone()).written_sectors(7, 600), 2);
        assert_eq!(SegmentImage::new(file.clone()).written_sectors(8, 600), 0);
        file[512..1024].fill(0);
        assert_eq!(SegmentImage::new(file.clone()).coverage(7, range.clone()), Coverage::Incomplete);
        file[1020] = 1;
        assert_eq!(SegmentImage::new(file).coverage(7, range), Coverage::Damaged);
    }
}
