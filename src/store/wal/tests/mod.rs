//! The log on a disk in memory: normal use, damage, and power cuts at every disk operation.

mod crash;
mod damage;
mod full_disk;
mod transcript;
mod usage;

use std::ops::Range;

use bytes::Bytes;

use crate::runtime::memory::{Memory, MemoryDisk};
use crate::store::codec::log::sector::{SECTOR_BYTES, file_offset};
use crate::store::codec::log::{SegmentImage, batch_at};
use crate::types::{LogEntry, LogPosition, Payload, Vote};

use super::*;

fn options() -> WalOptions {
    WalOptions { segment_bytes: 4096, max_wals: 1, recent_bytes: 1500 }
}

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition { term, leader: 1, index }
}

fn entry(term: u64, index: u64, bytes: usize) -> LogEntry {
    let fill = (term * 31 + index) as u8;
    LogEntry { position: at(term, index), payload: Payload::Command(Bytes::from(vec![fill; bytes])) }
}

fn vote(term: u64) -> Vote {
    Vote { term, voted_for: Some(1), committed: false }
}

async fn open(disk: &MemoryDisk) -> (Wal<Memory>, Recovered) {
    Wal::<Memory>::open(disk.clone(), options()).await.expect("opens")
}

/// The valid batches of a segment file, as ranges of the file.
fn batches(generation: u64, file: &[u8]) -> Vec<Range<usize>> {
    let image = SegmentImage::new(file.to_vec());
    let (mut batches, mut offset) = (Vec::new(), 0);
    while let Ok(batch) = batch_at(generation, &image.bytes, offset) {
        batches.push(file_offset(batch.offset) as usize..file_offset(batch.end) as usize);
        offset = batch.end;
    }
    batches
}

/// Undoes a part of the write of the last batch, as a power cut during the write does: its first sector stays if
/// there are others.
fn tear(generation: u64, file: &mut [u8]) {
    let last = batches(generation, file).pop().expect("a batch");
    let next_sector = last.start.next_multiple_of(SECTOR_BYTES);
    if next_sector < last.end {
        file[next_sector..last.end.next_multiple_of(SECTOR_BYTES)].fill(0);
    } else {
        file[last].fill(0);
    }
}

async fn append(wal: &Wal<Memory>, entries: Vec<LogEntry>) {
    let (sender, receiver) = oneshot::channel();
    wal.append(entries, move |result| sender.send(result).expect("awaited"));
    receiver.await.expect("called back").expect("durable");
}

async fn all(wal: &Wal<Memory>) -> Vec<LogEntry> {
    let mut entries = Vec::new();
    let mut from = wal.purged().map_or(0, |purged| purged.index + 1);
    let end = wal.last().map_or(0, |last| last.index + 1);
    while from < end {
        let more = wal.read(from, end, 2000).await.expect("readable");
        from += more.len() as u64;
        entries.extend(more);
    }
    entries
}
