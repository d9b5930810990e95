//! Records of the bucket `key`. The key is a revision: the main one in eight bytes, `_`, the sub-revision in eight bytes,
//! and `t` for a tombstone. The value is the message `mvccpb.KeyValue`.

use etched_proto::mvccpb;
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};

use crate::backup::bbolt::FileError;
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
    value_len: usize,
    lease: i64,
}

impl Fields<'_> {
    fn of(record: &KeyValue) -> Fields<'_> {
        let fields = record.fields();
        let modified = if record.is_tombstone() { 0 } else { fields.mod_revision };
        let numbers = [(2, fields.create_revision), (3, modified), (4, fields.version)];
        Fields { key: record.key(), numbers, value_len: record.value_len(), lease: fields.lease }
    }
}

/// Length of the value of `record`.
pub(super) fn value_len(record: &KeyValue) -> usize {
    let fields = Fields::of(record);
    let bytes = |length: usize| if length == 0 { 0 } else { 1 + encoded_len_varint(length as u64) + length };
    let numbers = fields.numbers.iter().map(|(_, value)| number_len(*value)).sum::<usize>();
    bytes(fields.key.len()) + numbers + bytes(fields.value_len) + number_len(fields.lease)
}

fn number_len(number: i64) -> usize {
    if number == 0 { 0 } else { 1 + encoded_len_varint(number.cast_unsigned()) }
}

/// Appends the value of `record`, which it reads if necessary.
pub(super) fn put_value(record: &KeyValue, into: &mut Vec<u8>) {
    let (fields, value) = (Fields::of(record), record.read_or_panic());
    put_head(&fields, into);
    into.extend_from_slice(&value);
    put_number(6, fields.lease, into);
}

/// Continues the CRC-32C `crc` over the value that `record` would have with `lease`. Reads nothing.
pub(super) fn hash_value(crc: u32, record: &KeyValue, lease: i64) -> u32 {
    record.verify_head();
    let (mut head, mut tail) = (Vec::new(), Vec::new());
    put_head(&Fields::of(record), &mut head);
    put_number(6, lease, &mut tail);
    crc32c::crc32c_append(record.append_value_to(crc32c::crc32c_append(crc, &head)), &tail)
}

/// Where `stored` has the user's value of `message`, which was decoded from it. `None` in an unusual encoding.
pub(super) fn value_offset(stored: &[u8], message: &mvccpb::KeyValue) -> Option<usize> {
    let offset = stored.len().checked_sub(number_len(message.lease) + message.value.len())?;
    stored[offset..].starts_with(&message.value).then_some(offset)
}

/// All that precedes the bytes of the user's value.
fn put_head(fields: &Fields<'_>, into: &mut Vec<u8>) {
    put_length(1, fields.key.len(), into);
    into.extend_from_slice(fields.key);
    fields.numbers.iter().for_each(|(field, value)| put_number(*field, *value, into));
    put_length(5, fields.value_len, into);
}

fn put_length(field: u64, length: usize, into: &mut Vec<u8>) {
    if length > 0 {
        encode_varint(field << 3 | BYTES, into);
        encode_varint(length as u64, into);
    }
}

fn put_number(field: u64, number: i64, into: &mut Vec<u8>) {
    if number != 0 {
        encode_varint(field << 3 | NUMBER, into);
        encode_varint(number.cast_unsigned(), into);
    }
}
