//! The bytes behind the last valid batch of a segment: nothing, a write that a crash interrupted, or damage.

use super::batch::{HEAD_BYTES, declared_length, is_head_intact};
use super::sector::{Coverage, SegmentImage, rest_of_sector};

/// What follows the last valid batch of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remainder {
    /// No later batch.
    Nothing,
    /// A batch whose write was interrupted. Nobody was told that it is durable.
    Torn,
    /// A batch that was written completely and changed later. It may have been acknowledged.
    Damaged,
}

/// Classifies the bytes from `offset`, where no valid batch begins.
pub fn remainder(generation: u64, image: &SegmentImage, offset: u32) -> Remainder {
    let head_end = offset.saturating_add(HEAD_BYTES as u32);
    let Some(head) = image.bytes.get(offset as usize..head_end as usize) else { return Remainder::Nothing };
    // The sector of `offset` also holds the end of the batch before, unless `offset` is its first byte.
    let (first, in_first) = (image.coverage(generation, offset..offset + 1), rest_of_sector(offset));
    let is_blank = head.iter().take(in_first).all(|byte| *byte == 0);
    if is_blank || first == Coverage::Incomplete {
        let own_sectors = usize::from(first == Coverage::Complete);
        let is_torn = image.written_sectors(generation, offset) > own_sectors;
        return if is_torn { Remainder::Torn } else { Remainder::Nothing };
    }
    match image.coverage(generation, offset..head_end) {
        Coverage::Incomplete => return Remainder::Torn,
        Coverage::Complete if is_head_intact(head) => {}
        Coverage::Complete | Coverage::Damaged => return Remainder::Damaged,
    }
    match image.coverage(generation, offset..head_end.saturating_add(declared_length(head))) {
        Coverage::Incomplete => Remainder::Torn,
        Coverage::Complete | Coverage::Damaged => Remainder::Damaged,
    }
}
