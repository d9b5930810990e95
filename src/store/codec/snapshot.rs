//! The snapshot stream: chunks of the meta, of leases, of the v2 store and of rows, and an end chunk. Each
//! chunk is a frame.
//!
//! In a chunk of rows, each row follows its length (four bytes, little-endian). A compressed snapshot has
//! [blocks](super::block_chunk) instead. The end chunk has the number of rows and the digest of the state.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::block_chunk::{self, MAX_RECORD_BYTES, Packing};
use super::frame::{self, Kind};
use super::lease::LeaseV1;
use super::meta::{self, Meta, MetaKinds, PART_BYTES, Parts};
use super::mirror::Mirror;
use super::{CodecError, Encoding, decode_exact, row, v2};
use crate::state::View;
use crate::types::limits::SAFEGUARDS_LEVEL;
use crate::types::{Digest, KeyValue, LeaseRecord, LogPosition, Revision};

const SUBJECT: &str = "snapshot stream";
const META_KINDS: MetaKinds =
    [Kind::SnapshotMeta, Kind::SnapshotMetaAuth, Kind::SnapshotMetaLevel2, Kind::SnapshotMetaLevel5];
/// Minimum length of a full chunk of rows.
const CHUNK_BYTES: usize = 256 * 1024;
/// Usual length of a row besides its key and value.
const ROW_BYTES: usize = 24;
/// Number of leases in a full chunk of leases.
const CHUNK_LEASES: usize = 8192;
/// The longest meta that fits into a peer's request and into an object of a backup.
const WHOLE_META_BYTES: usize = frame::MAX_PAYLOAD_BYTES - 1024;
/// A user, role or permission takes as much memory as this many records.
const AUTH_ENTRY_ITEMS: usize = 6;

#[derive(Serialize, Deserialize)]
struct EndV1 {
    rows: u64,
    digest: u128,
}

/// Encodes a snapshot lazily, chunk by chunk. `leases` must be ordered by id and `records` by revision.
#[cfg(any(test, mutants))]
pub fn chunks(
    meta: &Meta,
    digest: Digest,
    leases: impl Iterator<Item = LeaseRecord>,
    records: impl Iterator<Item = KeyValue>,
) -> impl Iterator<Item = Bytes> {
    let mut records = records.peekable();
    let (mut rows, mut ended) = (0, false);
    let rest = std::iter::from_fn(move || {
        if records.peek().is_some() {
            let batch = next_batch(&mut records);
            rows += batch.len() as u64;
            return Some(rows_chunk(&batch));
        }
        (!std::mem::replace(&mut ended, true)).then(|| end_chunk(rows, digest))
    });
    meta::frames(META_KINDS, meta, WHOLE_META_BYTES).map(Bytes::from).chain(lease_chunks(leases)).chain(rest)
}

/// The first chunks of a snapshot of `view`. Visits all users and roles.
pub(crate) fn first_chunks(
    applied: LogPosition,
    membership: Bytes,
    view: &View,
) -> impl Iterator<Item = Bytes> + use<> {
    // A member with little memory accepts only short chunks, but one that runs an earlier release needs a single one.
    let knows_parts = view.level() >= SAFEGUARDS_LEVEL;
    let whole_bytes = if knows_parts { knob!(PART_BYTES, 100) } else { WHOLE_META_BYTES };
    let meta = Meta { applied, membership, state: view.meta(), rows: 0 };
    meta::frames(META_KINDS, &meta, whole_bytes).map(Bytes::from)
}

/// The chunks between those and the rows.
pub(crate) fn middle_chunks(view: &View) -> impl Iterator<Item = Bytes> {
    lease_chunks(view.lease_records()).chain(v2::chunks(view.v2()))
}

fn lease_chunks(leases: impl Iterator<Item = LeaseRecord>) -> impl Iterator<Item = Bytes> {
    let mut leases = leases.map(|lease| LeaseV1::of(&lease));
    std::iter::from_fn(move || {
        let chunk: Vec<LeaseV1> = leases.by_ref().take(CHUNK_LEASES).collect();
        (!chunk.is_empty()).then(|| Bytes::from(frame::of(Kind::SnapshotLeases, &chunk)))
    })
}

/// Takes the records for the next chunk of rows.
pub(crate) fn next_batch(records: &mut impl Iterator<Item = KeyValue>) -> Vec<KeyValue> {
    let full_bytes = if buggify!("short snapshot chunk") { 256 } else { CHUNK_BYTES };
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while bytes < full_bytes
        && let Some(record) = records.next()
    {
        bytes += ROW_BYTES + record.data_bytes();
        batch.push(record);
    }
    batch
}

/// Takes the records for the next chunks of a snapshot with this `encoding`.
pub(crate) fn next_run(records: &mut impl Iterator<Item = KeyValue>, encoding: Encoding) -> Vec<KeyValue> {
    /// Values that no table has yet count less, because they compress better in a longer run.
    const UNSAVED_PART: usize = 8;
    if encoding == Encoding::Plain {
        return next_batch(records);
    }
    let full_bytes = if buggify!("short block of a snapshot") { 256 } else { CHUNK_BYTES };
    let (mut run, mut bytes, mut counted, mut block_end) = (Vec::new(), 0, 0, Revision::default());
    for record in records {
        bytes += ROW_BYTES + record.data_bytes();
        counted += ROW_BYTES + record.data_bytes() / if record.is_resident() { UNSAVED_PART } else { 1 };
        // Packs can only be copied if the run reaches the end of their block.
        block_end = block_end.max(record.pack_id().map_or(block_end, |pack| pack.block_end));
        let is_full = counted >= full_bytes && record.revision() >= block_end || bytes >= MAX_RECORD_BYTES;
        run.push(record);
        if is_full {
            break;
        }
    }
    run
}

pub(crate) fn end_chunk(rows: u64, digest: Digest) -> Bytes {
    Bytes::from(frame::of(Kind::SnapshotEnd, &EndV1 { rows, digest }))
}

pub(crate) fn rows_chunk(records: &[KeyValue]) -> Bytes {
    let mut buffer = frame::begin(Kind::SnapshotRows);
    buffer.reserve(records.iter().map(|record| 2 * ROW_BYTES + record.data_bytes()).sum());
    for record in records {
        let at = buffer.len();
        buffer.extend_from_slice(&[0; 4]);
        row::encode(record, &mut buffer);
        let length = u32::try_from(buffer.len() - at - 4).expect("records are bounded by the request size");
        buffer[at..at + 4].copy_from_slice(&length.to_le_bytes());
    }
    Bytes::from(frame::finish(buffer))
}

/// The records in some whole chunks, of which no more are decoded than a plain object of a backup can have.
pub(crate) fn rows_in(mut chunks: &[u8]) -> Result<Vec<KeyValue>, CodecError> {
    let (mut records, mut parts, mut bytes) = (Vec::new(), block_chunk::Parts::default(), 0);
    while !chunks.is_empty() && bytes < frame::MAX_PAYLOAD_BYTES {
        let (kind, payload, rest) = frame::decode(chunks)?;
        let new = records_in(kind, payload, &mut parts, Packing::Unpack)?;
        bytes += new.iter().map(|record| ROW_BYTES + record.data_bytes()).sum::<usize>();
        records.extend(new);
        chunks = rest;
    }
    Ok(records)
}

/// The records that a chunk has or completes.
fn records_in(
    kind: Kind,
    payload: &[u8],
    parts: &mut block_chunk::Parts,
    packing: Packing,
) -> Result<Vec<KeyValue>, CodecError> {
    match kind {
        Kind::SnapshotRows => rows(payload),
        Kind::SnapshotBlock => block_chunk::decode(payload, packing),
        Kind::SnapshotBlockPart => {
            parts.add(payload)?.map_or(Ok(Vec::new()), |whole| block_chunk::decode(&whole, packing))
        }
        _ => Ok(Vec::new()),
    }
}

/// Whether [`decode_rows`] applies to `chunk`, whose checksum this does not verify.
pub(crate) fn has_rows(chunk: &[u8]) -> bool {
    frame::head(chunk).is_ok_and(|head| matches!(head.kind, Kind::SnapshotRows | Kind::SnapshotBlock))
}

/// The records in a chunk that needs no other one, with their packs kept. They must then go to
/// [`Receiver::count_rows`].
pub(crate) fn decode_rows(chunk: &[u8]) -> Result<(Vec<KeyValue>, Encoding), CodecError> {
    assert!(has_rows(chunk), "the chunk has rows");
    let (kind, payload) = only_frame(chunk)?;
    Ok((records_in(kind, payload, &mut block_chunk::Parts::default(), Packing::Keep)?, encoding_of(kind)))
}

fn encoding_of(kind: Kind) -> Encoding {
    if kind == Kind::SnapshotRows { Encoding::Plain } else { Encoding::Compressed }
}

fn only_frame(chunk: &[u8]) -> Result<(Kind, &[u8]), CodecError> {
    match frame::decode(chunk)? {
        (kind, payload, []) => Ok((kind, payload)),
        _ => Err(malformed("bytes follow a chunk's frame")),
    }
}

fn rows(mut payload: &[u8]) -> Result<Vec<KeyValue>, CodecError> {
    let mut records = Vec::new();
    while !payload.is_empty() {
        let (length, rest) =
            payload.split_first_chunk::<4>().ok_or_else(|| malformed("a row's length is truncated"))?;
        let (row, rest) = rest
            .split_at_checked(u32::from_le_bytes(*length) as usize)
            .ok_or_else(|| malformed("a row is truncated"))?;
        records.push(row::decode(row)?);
        payload = rest;
    }
    Ok(records)
}

/// A received snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The state without records and leases.
    pub meta: Meta,
    /// The leases.
    pub leases: Vec<LeaseRecord>,
    /// The records. `State::restore` checks that they are in revision order.
    pub records: Vec<KeyValue>,
    /// Digest of the sender's state.
    pub digest: Digest,
}

/// Assembles a snapshot from its chunks.
#[derive(Debug, Default)]
pub struct Receiver {
    meta_parts: Parts,
    /// The length of the meta's chunks so far.
    meta_bytes: u64,
    meta: Option<Meta>,
    /// What [`Receiver::items`] counts for users and roles.
    auth_items: usize,
    leases: Vec<LeaseRecord>,
    records: Vec<KeyValue>,
    /// Number of rows so far.
    rows: u64,
    digest: Option<Digest>,
    v2: v2::Assembler,
    packing: Packing,
    block_parts: block_chunk::Parts,
    /// Of the last records.
    encoding: Encoding,
}

fn malformed(reason: &str) -> CodecError {
    CodecError::Malformed { subject: SUBJECT, reason: reason.to_owned() }
}

impl Receiver {
    /// [`Receiver::default`] unpacks.
    pub fn new(packing: Packing) -> Self {
        Receiver { packing, ..Receiver::default() }
    }

    /// Adds the next chunk. Returns the snapshot after the last one.
    pub fn chunk(&mut self, chunk: &[u8]) -> Result<Option<Snapshot>, CodecError> {
        let (kind, payload) = only_frame(chunk)?;
        self.require_no_end()?;
        match (kind, &self.meta) {
            (kind, None) if kind == Kind::MetaPart || META_KINDS.contains(&kind) => {
                self.meta = self.meta_parts.add(SUBJECT, META_KINDS, kind, payload)?;
                self.meta_bytes += payload.len() as u64;
                self.auth_items =
                    self.meta.as_ref().map_or(0, |it| AUTH_ENTRY_ITEMS * it.state.auth.entries());
                Ok(None)
            }
            (Kind::SnapshotLeases, Some(_)) if v2::is_chunk(payload) => self.v2.chunk(payload).map(|()| None),
            (Kind::SnapshotLeases, Some(_)) => {
                let leases: Vec<LeaseV1> = decode_exact(SUBJECT, payload)?;
                self.leases.extend(leases.into_iter().map(Mirror::restore));
                Ok(None)
            }
            (Kind::SnapshotRows | Kind::SnapshotBlock | Kind::SnapshotBlockPart, Some(_)) => {
                let records = records_in(kind, payload, &mut self.block_parts, self.packing)?;
                self.count_rows(&records, encoding_of(kind))?;
                self.records.extend(records);
                Ok(None)
            }
            (Kind::SnapshotEnd, Some(_)) => self.end(payload).map(Some),
            (kind, _) => Err(malformed(&format!("a chunk of kind {kind:?} is out of place"))),
        }
    }

    /// Adds whole chunks from the front of `chunks` until the meta is complete, and then returns that.
    pub(crate) fn read_meta(&mut self, mut chunks: &[u8]) -> Result<Option<Meta>, CodecError> {
        while self.meta.is_none() && !chunks.is_empty() {
            let (_, _, rest) = frame::decode(chunks)?;
            self.chunk(&chunks[..chunks.len() - rest.len()])?;
            chunks = rest;
        }
        Ok(self.meta.take())
    }

    /// The meta, from its last chunk until the end.
    pub(crate) fn meta(&self) -> Option<&Meta> {
        self.meta.as_ref()
    }

    /// The leases, users and roles that have arrived, as a number of records whose indexes take as much memory.
    pub(crate) fn items(&self) -> usize {
        self.leases.len() + self.auth_items
    }

    /// The v2 store of the next chunks shares its values with that of `own`.
    pub(crate) fn build_v2_on(&mut self, own: &View) {
        self.v2.own = Some(own.v2().clone());
    }

    /// How the last records were sent.
    pub(crate) fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// The memory that the meta, the v2 store and the parts of a block have taken so far.
    pub(crate) fn resident_bytes(&self) -> u64 {
        self.meta_bytes + self.v2.new_bytes + self.block_parts.peak_bytes
    }

    /// Takes the v2 store, after the last chunk.
    pub(crate) fn take_v2(&mut self) -> Result<crate::state::v2::Store, CodecError> {
        std::mem::take(&mut self.v2).finish()
    }

    /// Takes the records that have arrived. The snapshot then lacks them.
    pub(crate) fn take_records(&mut self) -> Vec<KeyValue> {
        std::mem::take(&mut self.records)
    }

    /// Takes note of the next chunk, whose `records` the caller has decoded and keeps.
    pub(crate) fn count_rows(&mut self, records: &[KeyValue], encoding: Encoding) -> Result<(), CodecError> {
        self.require_no_end()?;
        if self.meta.is_none() {
            return Err(malformed("a chunk of rows is out of place"));
        }
        self.rows += records.len() as u64;
        self.encoding = encoding;
        Ok(())
    }

    fn require_no_end(&self) -> Result<(), CodecError> {
        if self.digest.is_some() {
            return Err(malformed("a chunk follows the end"));
        }
        Ok(())
    }

    fn end(&mut self, payload: &[u8]) -> Result<Snapshot, CodecError> {
        let EndV1 { rows, digest } = decode_exact(SUBJECT, payload)?;
        if rows != self.rows {
            let found = self.rows;
            return Err(malformed(&format!("{found} rows, but the end chunk counts {rows}")));
        }
        self.digest = Some(digest);
        let meta = self.meta.take().ok_or_else(|| malformed("the meta chunk is missing"))?;
        let (leases, records) = (std::mem::take(&mut self.leases), std::mem::take(&mut self.records));
        Ok(Snapshot { meta, leases, records, digest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::StateMeta;

    fn leases(count: i64) -> impl Iterator<Item = LeaseRecord> {
        (1..=count).map(|id| LeaseRecord { id: -id, ttl: 60, deadline: (id % 2 == 0).then_some(7) })
    }

    fn stream(count: i64) -> (Meta, Vec<KeyValue>, Vec<Bytes>) {
        let state = StateMeta {
            revision: count + 1,
            compact_revision: -1,
            level: 1,
            downgrade: None,
            safeguards: Default::default(),
            rules: Default::default(),
            lease_clock: 0,
            lease_term: 0,
            members: vec![],
            removed_members: vec![],
            retries: vec![],
            auth: Default::default(),
            alarms: vec![],
            sum: 3,
            chain: 4,
        };
        let applied = LogPosition { term: 1, leader: 2, index: 3 };
        let meta = Meta { applied, membership: Bytes::from_static(b"m"), state, rows: 0 };
        let record = |main: i64| {
            KeyValue::tombstone(&vec![b'k'; 1000], Revision { main, sub: 0 }, Revision::default())
        };
        let records: Vec<_> = (2..count + 2).map(record).collect();
        let chunks = chunks(&meta, 77, leases(count * 10), records.iter().cloned()).collect();
        (meta, records, chunks)
    }

    #[test]
    fn snapshots_round_trip() {
        for count in [0, 1, 1000] {
            let (meta, records, chunks) = stream(count);
            let lease_chunks = (count as usize * 10).div_ceil(CHUNK_LEASES);
            assert_eq!(chunks.len(), 2 + lease_chunks + (count as usize * 1024).div_ceil(CHUNK_BYTES));
            let mut receiver = Receiver::default();
            let (last, before) = chunks.split_last().unwrap();
            for chunk in before {
                assert_eq!(receiver.chunk(chunk), Ok(None));
            }
            let leases = leases(count * 10).collect();
            assert_eq!(receiver.chunk(last), Ok(Some(Snapshot { meta, leases, records, digest: 77 })));
            assert!(receiver.chunk(last).is_err());
        }
    }

    #[test]
    fn chunks_out_of_order_are_refused() {
        let (_, _, chunks) = stream(1000);
        assert!(Receiver::default().chunk(&chunks[1]).is_err(), "leases before meta");
        let mut receiver = Receiver::default();
        receiver.chunk(&chunks[0]).unwrap();
        assert!(receiver.chunk(&chunks[0]).is_err(), "meta twice");
        assert!(receiver.chunk(chunks.last().unwrap()).is_err(), "rows missing");
        assert!(receiver.chunk(&chunks[1][..100]).is_err(), "cut off");
        assert!(Receiver::default().chunk(&chunks[3]).is_err(), "rows before meta");
    }

    #[test]
    fn rows_that_are_decoded_apart_pass_the_same_checks() {
        let (_, records, chunks) = stream(1000);
        let (mut receiver, mut decoded) = (Receiver::default(), Vec::new());
        assert!(receiver.count_rows(&records, Encoding::Plain).is_err(), "rows before meta");
        for chunk in &chunks {
            if !has_rows(chunk) {
                receiver.chunk(chunk).expect("the end has the count of all rows");
                continue;
            }
            assert!(decode_rows(&[chunk, &b"x"[..]].concat()).is_err(), "bytes after the frame");
            assert!(decode_rows(&chunk[..chunk.len() - 1]).is_err(), "cut off");
            let (rows, encoding) = decode_rows(chunk).expect("intact");
            receiver.count_rows(&rows, encoding).expect("in place");
            decoded.extend(rows);
        }
        assert_eq!(decoded, records);
        assert!(receiver.count_rows(&records, Encoding::Plain).is_err(), "rows after the end");
    }
}
