//! A small reader of the write-ahead log, for the checks of durability. It follows the description in
//! src/store/codec/log/ and shares no code with the product, so a bug in the product's log cannot hide itself.
//!
//! ```text
//! sector: 504 bytes of the log, then a stamp of 8 bytes
//! batch:  "EtWB" version(1) 0(3) generation(8) offset(4) durable(4) length(4) previous(4) crc(4) head crc(4)
//!         then `length` bytes of records, then zeros up to a multiple of 8
//! record: kind(1) length(4) body;  an entry's body: crc(4) term(8) leader(8) index(8) kind(1) payload
//! ```
//! Little-endian; the batch's checksum is CRC32C over its first 32 bytes and its records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use etched::types::{LogPosition, Vote};

const SECTOR: usize = 512;
const SECTOR_DATA: usize = 504;
const BATCH_HEAD: usize = 40;
const ENTRY_HEAD: usize = 29;

/// The synced log of one member.
#[derive(Clone, Debug, Default)]
pub struct DiskLog {
    /// The end of the last batch read from each segment: offset, and checksum of that batch.
    read_to: BTreeMap<u64, (usize, u32)>,
    entries: BTreeMap<u64, LogPosition>,
    /// Positions that were synced and truncated later.
    truncated: BTreeSet<LogPosition>,
    purged: Option<LogPosition>,
    vote: Option<Vote>,
    /// The segment in which each entry was last written, by the first index of a run of them.
    segments: BTreeMap<u64, u64>,
    /// The generation in the file `newest-segment`, once a sync of it was seen.
    marked: Option<u64>,
    /// A later segment that has got an entry.
    unmarked: Option<u64>,
}

impl DiskLog {
    /// Reads the new batches of the segment `path` (`.../wal/<16 hex digits>.log`), whose synced bytes are
    /// `image`. Other files are ignored. Each byte is read once.
    pub fn synced(&mut self, path: &str, image: &[u8]) {
        if path.ends_with("/newest-segment") {
            self.marked = image.first_chunk().map(|bytes| u64::from_le_bytes(*bytes));
        }
        let Some(generation) = generation(path) else { return };
        let last = self.last();
        let (mut at, mut previous) = match self.read_to.get(&generation) {
            Some(read_to) => *read_to,
            None => (0, self.read_to.last_key_value().map_or(0, |(_, (_, crc))| *crc)),
        };
        let is_new = at == 0;
        while let Some((records, crc, end)) = batch(generation, image, at, (at > 0).then_some(previous)) {
            self.records(generation, &records);
            (at, previous) = (end, crc);
        }
        if is_new && at == 0 {
            return;
        }
        self.read_to.insert(generation, (at, previous));
        if !is_new && self.last() > last && self.marked.is_some_and(|marked| marked < generation) {
            self.unmarked = Some(generation);
        }
    }

    /// The segment with the first entry that is not purged.
    pub fn first_segment(&self) -> Option<u64> {
        self.segment_of(*self.entries.first_key_value()?.0)
    }

    /// The number of segments from that of entry `index` on, purged ones included.
    pub fn segments_from(&self, index: u64) -> u64 {
        self.segment_of(u64::MAX)
            .zip(self.segment_of(index))
            .map_or(0, |(last, first)| last.saturating_sub(first) + 1)
    }

    fn segment_of(&self, index: u64) -> Option<u64> {
        self.segments.range(..=index).next_back().map(|(_, segment)| *segment)
    }

    /// A segment with entries whose deletion no start would notice.
    pub fn unmarked_segment(&self) -> Option<u64> {
        self.unmarked
    }

    /// The position of the entry at `index` in the synced log.
    pub fn position(&self, index: u64) -> Option<LogPosition> {
        self.entries.get(&index).copied()
    }

    /// Whether this position is in the synced log or was purged from it.
    pub fn holds(&self, position: LogPosition) -> bool {
        if self.purged.is_some_and(|purged| purged.index >= position.index) {
            return true;
        }
        self.entries.get(&position.index).is_some_and(|entry| *entry == position)
    }

    /// Whether this position was in the synced log at any time. An acknowledgement may be observed after a
    /// later leader truncated the entry.
    pub fn held(&self, position: LogPosition) -> bool {
        self.holds(position) || self.truncated.contains(&position)
    }

    /// The term of each entry in the synced log.
    pub fn terms(&self) -> impl Iterator<Item = (u64, u64)> {
        self.entries.iter().map(|(index, position)| (*index, position.term))
    }

    /// The last purged position.
    pub fn purged(&self) -> Option<LogPosition> {
        self.purged
    }

    /// The last position in the synced log, or the last purged one.
    pub fn last(&self) -> Option<LogPosition> {
        self.entries.last_key_value().map(|(_, position)| *position).or(self.purged)
    }

    /// The synced vote.
    pub fn vote(&self) -> Option<Vote> {
        self.vote
    }

    fn records(&mut self, generation: u64, mut bytes: &[u8]) {
        while bytes.len() >= 5 {
            let length = u32_at(bytes, 1) as usize;
            let Some(body) = bytes.get(5..5 + length) else { return };
            self.record(bytes[0], body);
            // Not always the last entry so far: a repaired log has earlier ones again.
            if bytes[0] == 7 && body.len() >= ENTRY_HEAD {
                let last = position_at(body, 4);
                self.segments.retain(|first, _| *first < last.index);
                if self.segments.last_key_value().is_none_or(|(_, newest)| *newest != generation) {
                    self.segments.insert(last.index, generation);
                }
            }
            bytes = &bytes[5 + length..];
        }
    }

    fn record(&mut self, kind: u8, body: &[u8]) {
        match kind {
            3 if body.len() >= 17 => {
                let candidate = u64_at(body, 9);
                self.set_vote(Vote {
                    term: u64_at(body, 0),
                    voted_for: (body[8] & 1 != 0).then_some(candidate),
                    committed: body[8] & 2 != 0,
                });
            }
            4 if body.len() >= 24 => self.purge(position_at(body, 0)),
            6 if body.len() >= 25 => self.truncate((body[0] != 0).then(|| position_at(body, 1))),
            7 if body.len() >= ENTRY_HEAD => self.append(position_at(body, 4)),
            _ => {}
        }
    }

    /// The vote is durable.
    pub fn set_vote(&mut self, vote: Vote) {
        self.vote = Some(vote);
    }

    /// An entry is durable.
    pub fn append(&mut self, position: LogPosition) {
        self.entries.insert(position.index, position);
    }

    /// The removal of all entries after `last` is durable.
    pub fn truncate(&mut self, last: Option<LogPosition>) {
        let keep = last.map_or(0, |last| last.index + 1);
        self.truncated.extend(self.entries.split_off(&keep).into_values());
    }

    /// The removal of all entries up to `purged` is durable.
    pub fn purge(&mut self, purged: LogPosition) {
        self.entries = self.entries.split_off(&(purged.index + 1));
        if self.purged.is_none_or(|last| last.index < purged.index) {
            self.purged = Some(purged);
        }
    }
}

/// The paths of the log's segments, in order. Those before a gap were purged, and a power cut has brought them back.
/// An empty file is a placeholder, and counts as a gap.
pub fn segments(directory: &BTreeMap<String, Vec<u8>>) -> Vec<&String> {
    let generation =
        |path: &String| u64::from_str_radix(path.strip_prefix("member/wal/")?.strip_suffix(".log")?, 16).ok();
    let all: Vec<&String> =
        directory.keys().filter(|path| generation(path).is_some() && !directory[*path].is_empty()).collect();
    let mut runs = all.chunk_by(|older, newer| generation(older).map(|it| it + 1) == generation(newer));
    runs.next_back().unwrap_or_default().to_vec()
}

/// Length of the part of the segment file `path`, with the synced bytes `image`, that holds batches. Damage there must
/// be detected. 0 for other files.
pub fn durable_until(path: &str, image: &[u8]) -> usize {
    let Some(generation) = generation(path) else { return 0 };
    let (mut at, mut previous) = (0, None);
    while let Some((_, crc, end)) = batch(generation, image, at, previous) {
        (at, previous) = (end, Some(crc));
    }
    file_offset(at)
}

/// The bytes of the log from `at` to the end of the valid batches there.
pub(super) fn batches_from(generation: u64, image: &[u8], at: usize) -> Vec<u8> {
    let (mut end, mut previous) = (at, None);
    while let Some((_, crc, next)) = batch(generation, image, end, previous) {
        (end, previous) = (next, Some(crc));
    }
    log_bytes(image, at, end - at).unwrap_or_default()
}

/// The offset in the file `image` of the first sector that does not have its part of `log`.
pub(super) fn first_difference(log: &[u8], image: &[u8]) -> Option<usize> {
    let has = |(offset, part): &(usize, &[u8])| image.get(*offset..offset + part.len()) == Some(part);
    (0..).step_by(SECTOR).zip(log.chunks(SECTOR_DATA)).find(|sector| !has(sector)).map(|(offset, _)| offset)
}

/// Offset in the file of a byte of the log.
fn file_offset(at: usize) -> usize {
    at / SECTOR_DATA * SECTOR + at % SECTOR_DATA
}

/// `length` bytes of the log from `at` on.
fn log_bytes(image: &[u8], at: usize, length: usize) -> Option<Vec<u8>> {
    let (first, end) = (at / SECTOR_DATA, (at + length).div_ceil(SECTOR_DATA));
    let sectors = image.get(first * SECTOR..end * SECTOR)?.chunks(SECTOR);
    let bytes = sectors.map(|sector| &sector[..SECTOR_DATA]).collect::<Vec<_>>().concat();
    Some(bytes[at % SECTOR_DATA..][..length].to_vec())
}

/// The bytes of the last batch in the segment `path`, without padding. `None` if the segment has only the
/// batch that begins it, and for other files.
pub fn last_batch(path: &str, image: &[u8]) -> Option<Range<usize>> {
    let generation = generation(path)?;
    let (mut at, mut previous, mut last) = (0, None, None);
    while let Some((records, crc, end)) = batch(generation, image, at, previous) {
        let end_byte = at + BATCH_HEAD + records.len() - 1;
        last = (at > 0).then_some(file_offset(at)..file_offset(end_byte) + 1);
        (at, previous) = (end, Some(crc));
    }
    last
}

pub(super) fn generation(path: &str) -> Option<u64> {
    let (folder, name) = path.rsplit_once('/')?;
    let digits = name.strip_suffix(".log")?;
    (folder.ends_with("wal") && digits.len() == 16).then(|| u64::from_str_radix(digits, 16).ok())?
}

/// Records, checksum and end of the valid batch at `at`.
fn batch(generation: u64, image: &[u8], at: usize, previous: Option<u32>) -> Option<(Vec<u8>, u32, usize)> {
    let head = log_bytes(image, at, BATCH_HEAD)?;
    let here = head[..4] == *b"EtWB" && u64_at(&head, 8) == generation && u32_at(&head, 16) as usize == at;
    if !here || previous.is_some_and(|previous| previous != u32_at(&head, 28)) {
        return None;
    }
    let length = u32_at(&head, 24) as usize;
    let (records, end) = (log_bytes(image, at + BATCH_HEAD, length)?, at + BATCH_HEAD + length);
    let crc = crc32c::crc32c_append(crc32c::crc32c(&head[..32]), &records);
    (crc == u32_at(&head, 32)).then_some((records, crc, end.next_multiple_of(8)))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    bytes[at..at + 4].iter().rev().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    bytes[at..at + 8].iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn position_at(bytes: &[u8], at: usize) -> LogPosition {
    LogPosition { term: u64_at(bytes, at), leader: u64_at(bytes, at + 8), index: u64_at(bytes, at + 16) }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Builds the log bytes of a segment.
    pub(crate) struct Segment {
        generation: u64,
        pub(crate) bytes: Vec<u8>,
        previous: u32,
    }

    impl Segment {
        pub(crate) fn new(generation: u64) -> Self {
            Segment { generation, bytes: Vec::new(), previous: 0 }
        }

        pub(crate) fn path(&self) -> String {
            format!("wal/{:016x}.log", self.generation)
        }

        /// The segment's file. Stamps are not read.
        pub(crate) fn file(&self) -> Vec<u8> {
            let sectors = self.bytes.chunks(SECTOR_DATA);
            sectors.flat_map(|data| [data, &vec![0; SECTOR - data.len()]].concat()).collect()
        }

        pub(crate) fn batch(&mut self, records: &[(u8, Vec<u8>)]) {
            let mut body = Vec::new();
            for (kind, record) in records {
                body.push(*kind);
                body.extend((record.len() as u32).to_le_bytes());
                body.extend(record);
            }
            let at = self.bytes.len() as u32;
            let mut head = b"EtWB\x01\0\0\0".to_vec();
            head.extend(self.generation.to_le_bytes());
            for word in [at, at, body.len() as u32, self.previous] {
                head.extend(word.to_le_bytes());
            }
            self.previous = crc32c::crc32c_append(crc32c::crc32c(&head), &body);
            head.extend(self.previous.to_le_bytes());
            head.extend([0; 4]);
            self.bytes.extend(head);
            self.bytes.extend(body);
            self.bytes.resize(self.bytes.len().next_multiple_of(8), 0);
        }
    }

    pub(crate) fn entry(term: u64, index: u64, payload: &[u8]) -> (u8, Vec<u8>) {
        let mut body = vec![0; 4];
        [term, term, index].iter().for_each(|number| body.extend(number.to_le_bytes()));
        body.push(1);
        body.extend(payload);
        (7, body)
    }

    pub(crate) fn vote(term: u64, candidate: u64, committed: bool) -> (u8, Vec<u8>) {
        let mut body = term.to_le_bytes().to_vec();
        body.push(1 | u8::from(committed) << 1);
        body.extend(candidate.to_le_bytes());
        (3, body)
    }

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, leader: term, index }
    }

    #[test]
    fn the_first_batch_of_a_segment_is_not_its_last() {
        let mut segment = Segment::new(3);
        segment.batch(&[vote(1, 1, true)]);
        assert_eq!(last_batch(&segment.path(), &segment.file()), None);
        let start = segment.bytes.len();
        segment.batch(&[entry(1, 0, b"abc")]);
        let last = last_batch(&segment.path(), &segment.file()).expect("a batch");
        assert_eq!(last, start..start + BATCH_HEAD + 5 + ENTRY_HEAD + 3);
        segment.bytes[last.end - 1] ^= 0xff;
        assert_eq!(last_batch(&segment.path(), &segment.file()), None);
    }

    #[test]
    fn reads_on_from_where_it_stopped() {
        let (mut log, mut segment) = (DiskLog::default(), Segment::new(1));
        segment.batch(&[vote(1, 1, true), entry(1, 0, b"a"), entry(1, 1, b"b")]);
        log.synced(&segment.path(), &segment.file());
        assert_eq!(log.last(), Some(at(1, 1)));
        segment.batch(&[(6, [vec![1], entry(1, 0, b"").1[4..28].to_vec()].concat()), entry(2, 1, b"c")]);
        let whole = segment.file();
        let mut torn = whole.clone();
        torn[segment.bytes.len() - 9..].fill(0);
        log.synced(&segment.path(), &torn);
        assert!(log.holds(at(1, 1)) && !log.holds(at(2, 1)), "a torn batch does not count");
        log.synced(&segment.path(), &whole);
        assert!(log.holds(at(2, 1)) && !log.holds(at(1, 1)));
        assert_eq!(log.vote().map(|vote| (vote.term, vote.committed)), Some((1, true)));
        log.synced("checkpoint/data", &[0; 100]);
    }
}
