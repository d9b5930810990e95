//! Records of the bucket `key`. The key is a revision: the main one in eight bytes, `_`, the sub-revision in eight bytes,
//! and `t` for a tombstone. The value is the message `mvccpb.KeyValue`.

use etched_proto::mvccpb;
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};

use crate::bbolt::FileError;
#[cfg(mutants)]
use crate::types::KeyValueFields;
use crate::types::{KeyValue, Revision};

const TOMBSTONE: u8 = b't';
/// Wire types of protobuf.
const NUMBER: u64 = 0;
const BYTES: u64 = 2;

/// The key of the record at `revision`.
pub(super) fn key(revision: Revision, is_tombstone: bool) -> Vec<u8> {
    let mut key = Vec::with_capacity(18);
    key.extend(revision.main.to_be_bytes());
    key.push(b'_');
    key.extend(u64::from(revision.sub).to_be_bytes());
    if is_tombstone {
        key.push(TOMBSTONE);
    }
    key
}

/// Reads a key: the revision, and whether the record is a tombstone.
pub(super) fn parse_key(key: &[u8]) -> Result<(Revision, bool), FileError> {
    let parse = || {
        let (main, rest) = key.split_first_chunk()?;
        let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
        let main = i64::from_be_bytes(*main);
        let sub = u32::try_from(u64::from_be_bytes(*sub)).ok()?;
        let is_valid = main >= 0 && matches!(mark, [] | [TOMBSTONE]);
        is_valid.then_some((Revision { main, sub }, !mark.is_empty()))
    };
    parse()
        .ok_or_else(|| FileError::Damaged(format!("{:?} is not a revision", key.escape_ascii().to_string())))
}

/// Reads the value of the record at `revision`.
pub(super) fn read_value(revision: Revision, value: &[u8]) -> Result<mvccpb::KeyValue, FileError> {
    let Revision { main, sub } = revision;
    let undecodable = |error| FileError::Damaged(format!("the record at revision {main}.{sub}: {error}"));
    mvccpb::KeyValue::decode(value).map_err(undecodable)
}

/// The fields of a record in the order of their numbers. Those with the value 0 and empty ones are left out. A tombstone
/// has only the key.
struct Fields<'a> {
    key: &'a [u8],
    numbers: [(u64, i64); 3],
    value: &'a [u8],
    lease: i64,
}

impl Fields<'_> {
    fn of(record: &KeyValue) -> Fields<'_> {
        let fields = record.fields();
        let modified = if record.is_tombstone() { 0 } else { fields.mod_revision };
        mutant!(SnapshotDetachesLeases => let fields = KeyValueFields { lease: 0, ..fields });
        let numbers = [(2, fields.create_revision), (3, modified), (4, fields.version)];
        Fields { key: record.key(), numbers, value: record.value(), lease: fields.lease }
    }
}

/// Length of the value of `record`.
pub(super) fn value_len(record: &KeyValue) -> usize {
    let fields = Fields::of(record);
    let bytes = |bytes: &[u8]| match bytes.len() {
        0 => 0,
        length => 1 + encoded_len_varint(length as u64) + length,
    };
    let number = |number: i64| if number == 0 { 0 } else { 1 + encoded_len_varint(number.cast_unsigned()) };
    let numbers = fields.numbers.iter().map(|(_, value)| number(*value)).sum::<usize>();
    bytes(fields.key) + numbers + bytes(fields.value) + number(fields.lease)
}

/// Appends the value of `record`.
pub(super) fn put_value(record: &KeyValue, into: &mut Vec<u8>) {
    record.verify();
    let fields = Fields::of(record);
    put_bytes(1, fields.key, into);
    fields.numbers.iter().for_each(|(field, value)| put_number(*field, *value, into));
    put_bytes(5, fields.value, into);
    put_number(6, fields.lease, into);
}

fn put_bytes(field: u64, bytes: &[u8], into: &mut Vec<u8>) {
    if !bytes.is_empty() {
        encode_varint(field << 3 | BYTES, into);
        encode_varint(bytes.len() as u64, into);
        into.extend_from_slice(bytes);
    }
}

fn put_number(field: u64, number: i64, into: &mut Vec<u8>) {
    if number != 0 {
        encode_varint(field << 3 | NUMBER, into);
        encode_varint(number.cast_unsigned(), into);
    }
}
