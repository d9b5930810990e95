//! Reading entries: recent ones from memory, older ones from their segments.

use std::io;

use crate::runtime::{Disk, File, Runtime};
use crate::store::codec::log::sector::{SegmentImage, file_offset, file_range, offset_in_sector};
use crate::store::codec::log::{Extent, entry_at};
use crate::types::{LogEntry, LogPosition};

use super::recent::entry_bytes;
use super::shared::{Log, Shared};

/// Maximum length of one read from disk, except for a single larger entry.
const MAX_READ_BYTES: u32 = 1024 * 1024;

/// Entries of one segment that one disk read covers.
struct SegmentRead<R: Runtime> {
    generation: u64,
    file: <R::Disk as Disk>::File,
    /// Invariant: not empty, and ordered by offset.
    entries: Vec<(LogPosition, Extent)>,
}

/// Sources of the requested entries: first the disk, then memory.
struct Plan<R: Runtime> {
    disk_reads: Vec<SegmentRead<R>>,
    recent: Vec<LogEntry>,
}

/// Implements [`super::Wal::read`].
pub(super) async fn read<R: Runtime>(
    shared: &Shared<R>,
    from: u64,
    to: u64,
    max_bytes: usize,
) -> io::Result<Vec<LogEntry>> {
    let plan = plan(&shared.lock(), from, to, max_bytes)?;
    let mut entries = Vec::with_capacity(plan.recent.len());
    sometimes!("entries are read from the disk", !plan.disk_reads.is_empty());
    for read in &plan.disk_reads {
        if let Err(error) = read.run(&mut entries).await {
            // A purge may have released and reused the segment after the plan was made.
            let first = shared.lock().index.first();
            sometimes!("a purge overtakes a read of the log", from < first);
            return Err(if from < first { purged(from, first) } else { error });
        }
    }
    entries.extend(plan.recent);
    let is_consecutive =
        entries.iter().enumerate().all(|(at, entry)| entry.position.index == from + at as u64);
    assert!(is_consecutive, "a read returns consecutive entries from {from} on");
    Ok(entries)
}

fn purged(from: u64, first: u64) -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        format!("log entry {from} has been purged; the first entry is {first}"),
    )
}

fn plan<R: Runtime>(log: &Log<R>, from: u64, to: u64, max_bytes: usize) -> io::Result<Plan<R>> {
    if from < log.index.first() {
        return Err(purged(from, log.index.first()));
    }
    let mut plan = Plan { disk_reads: Vec::<SegmentRead<R>>::new(), recent: Vec::new() };
    let mut bytes = 0;
    for index in from..to.min(log.index.end()) {
        let entry = log.recent.get(index);
        let slot = log.index.get(index);
        let written_bytes =
            slot.and_then(|slot| slot.location).map_or(0, |(_, extent)| extent.length as usize);
        bytes += entry.map_or(written_bytes, entry_bytes);
        if bytes > max_bytes && index > from {
            break;
        }
        if let Some(entry) = entry {
            plan.recent.push(entry.clone());
            continue;
        }
        let missing = || io::Error::other(format!("log entry {index} is neither in memory nor written"));
        let slot = slot.ok_or_else(missing)?;
        let (generation, extent) = slot.location.ok_or_else(missing)?;
        match plan.disk_reads.last_mut().filter(|read| read.can_add(generation, extent)) {
            Some(read) => read.entries.push((slot.position, extent)),
            None => {
                let file = log.files.get(&generation).ok_or_else(missing)?.clone();
                plan.disk_reads.push(SegmentRead {
                    generation,
                    file,
                    entries: vec![(slot.position, extent)],
                });
            }
        }
    }
    Ok(plan)
}

impl<R: Runtime> SegmentRead<R> {
    fn start(&self) -> u32 {
        self.entries[0].1.offset
    }

    /// Whether the same disk read can cover `extent` as well.
    fn can_add(&self, generation: u64, extent: Extent) -> bool {
        self.generation == generation
            && extent.offset > self.start()
            && extent.offset + extent.length - self.start() <= knob!(MAX_READ_BYTES, 2000)
    }

    /// Reads the entries, checks them, and appends them to `into`.
    async fn run(&self, into: &mut Vec<LogEntry>) -> io::Result<()> {
        let start = self.start();
        let end = self.entries.last().map_or(start, |(_, extent)| extent.offset + extent.length);
        let range = file_range(start..end);
        let sectors = self.file.read_at(range.start, (range.end - range.start) as usize).await?;
        let bytes = SegmentImage::new(sectors).bytes;
        let before = offset_in_sector(start);
        for (position, extent) in &self.entries {
            let damaged = |reason: String| {
                let name = super::segment_name(self.generation);
                let (index, offset) = (position.index, file_offset(extent.offset));
                let message = format!("log {name}: entry {index} at offset {offset}: {reason}");
                io::Error::new(io::ErrorKind::InvalidData, message)
            };
            let from = before + (extent.offset - start) as usize;
            let body = bytes.get(from..from + extent.length as usize);
            let body = body.ok_or_else(|| damaged("cut off".into()))?;
            let entry = entry_at(body).map_err(|error| damaged(error.to_string()))?;
            if entry.position != *position {
                return Err(damaged(format!("found the entry of {:?}", entry.position)));
            }
            into.push(entry.to_entry());
        }
        Ok(())
    }
}
