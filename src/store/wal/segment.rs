//! Segment files: names and listing.

use crate::runtime::Disk;
use crate::store::placeholders::is_placeholder;
use crate::types::is_unreadable;

use super::WalError;

/// The log's folder inside a data directory.
pub const DIRECTORY: &str = "wal";

/// Generation of a log's first segment.
pub(super) const FIRST_GENERATION: u64 = 1;

/// File name of the segment of a generation.
pub fn segment_name(generation: u64) -> String {
    format!("{generation:016x}.log")
}

/// File name of a spare, which is a purged segment kept for reuse.
pub(super) fn spare_name(generation: u64) -> String {
    format!("{generation:016x}.spare")
}

/// The generation in a segment's file name.
pub fn parse_segment_name(name: &str) -> Option<u64> {
    parse_generation(name, ".log")
}

/// Whether `name` is that of a segment or a spare.
pub(crate) fn is_log_file(name: &str) -> bool {
    parse_segment_name(name).or_else(|| parse_generation(name, ".spare")).is_some()
}

fn parse_generation(name: &str, suffix: &str) -> Option<u64> {
    let digits = name.strip_suffix(suffix).filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

/// Content of the log's folder.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// Generations of segments, oldest first.
    pub(super) segments: Vec<u64>,
    /// File names of spares.
    pub(super) spares: Vec<String>,
    /// The names of empty segments and spares, which count as missing.
    pub(super) placeholders: Vec<String>,
}

pub(super) async fn list<D: Disk>(disk: &D) -> Result<Listing, WalError> {
    let names = disk.list("").await.map_err(|error| WalError::io(&disk.display(), error))?;
    let mut listing = Listing::default();
    for name in names.into_iter().filter(|name| is_log_file(name)) {
        match (is_placeholder(disk, &name).await, parse_segment_name(&name)) {
            (Ok(true), _) => listing.placeholders.push(name),
            // Damage is left to the one who reads the file.
            (Err(error), Some(_)) if !is_unreadable(&error) => return Err(WalError::io(&name, error)),
            (_, Some(generation)) => listing.segments.push(generation),
            (_, None) => listing.spares.push(name),
        }
    }
    listing.segments.sort_unstable();
    Ok(listing)
}
