//! A snapshot for a member that already has the older records, in its checkpoint or from an interrupted transfer.
//!
//! The record at a revision is the same on all members. So the receiver names the last revision that it holds, and up
//! to there the sender only lists the records that belong to the snapshot. The lists precede the chunks of rows.

use bytes::Bytes;

use super::blob::Blob;
use super::table::Revisions;
use super::{CodecError, decode_exact, encode_into, encoded};
use crate::types::{Digest, KeyValue, Revision};

/// Asks a member that has accepted the beginning of a snapshot what it holds.
pub(crate) const QUESTION: Bytes = Bytes::from_static(&[4]);
/// Begins the request of a member that pulls a snapshot, chunk by chunk.
const PULL: u8 = 5;
/// Unlike that of a frame.
const MAGIC: &[u8] = b"Kept";

pub(crate) fn encode_answer(held: Revision) -> Bytes {
    encoded(&(held.main, held.sub)).into()
}

pub(crate) fn decode_answer(input: &[u8]) -> Result<Revision, CodecError> {
    decode_exact("held revision", input).map(|(main, sub)| Revision { main, sub })
}

pub(crate) fn encode_pull(held: Revision) -> Bytes {
    [&[PULL], &encode_answer(held)[..]].concat().into()
}

/// `None` if `input` is something else.
pub(crate) fn decode_pull(input: &[u8]) -> Option<Revision> {
    decode_answer(input.strip_prefix(&[PULL])?).ok()
}

/// Records of the snapshot that the receiver holds.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Kept {
    pub revisions: Vec<Revision>,
    /// See [`sum`]. The receiver's records may differ, if it has diverged.
    pub sum: Digest,
}

/// The sum of the hashes of `records`.
pub(crate) fn sum(records: &[KeyValue]) -> Digest {
    records.iter().inspect(|record| record.verify_head()).map(KeyValue::digest).fold(0, Digest::wrapping_add)
}

pub(crate) fn encode_kept(records: &[KeyValue]) -> Bytes {
    let (mut buffer, mut revisions) = (MAGIC.to_vec(), Revisions::default());
    records.iter().for_each(|record| revisions.push(record.revision()));
    encode_into(&mut buffer, &(Blob(revisions.bytes()), sum(records)));
    buffer.into()
}

/// `None` if `piece` is another chunk.
pub(crate) fn decode_kept(piece: &[u8]) -> Option<Result<Kept, CodecError>> {
    let decoded = decode_exact::<(Blob<'_>, Digest)>("list of kept records", piece.strip_prefix(MAGIC)?);
    Some(decoded.map(|(revisions, sum)| Kept { revisions: Revisions::decode(revisions.0).collect(), sum }))
}
