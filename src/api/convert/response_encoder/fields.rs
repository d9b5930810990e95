//! Protobuf fields as bytes. For each function `put_x` there is a function `x_len`, which returns the number of
//! bytes that `put_x` writes. Empty fields and zeros are left out.

use bytes::{BufMut, Bytes};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

use crate::api::convert;
use crate::node::api::Header;
use crate::types::{KeyValue, RangeRequest, RangeResponse};

/// Number of `WatchResponse.events`.
const EVENTS: u32 = 11;

/// The optional fields of a record that a response has (etcd:R12).
#[derive(Clone, Copy, Debug)]
pub struct RecordFields {
    value: bool,
}

impl RecordFields {
    pub const ALL: RecordFields = RecordFields { value: true };

    pub fn of_request(request: &RangeRequest) -> Self {
        RecordFields { value: !request.keys_only }
    }

    pub fn of_response(response: &RangeResponse) -> Self {
        RecordFields { value: !response.keys_only }
    }

    pub fn has_value(self) -> bool {
        self.value
    }
}

/// Length of a field whose content has `length` bytes. All field numbers here are below 16, so a tag has one
/// byte.
pub fn field_len(length: usize) -> usize {
    1 + encoded_len_varint(length as u64) + length
}

/// Writes the tag and the length of a field whose content has `length` bytes.
pub fn put_field_head(field: u32, length: usize, into: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, into);
    encode_varint(length as u64, into);
}

pub fn number_len(number: i64) -> usize {
    if number == 0 { 0 } else { 1 + encoded_len_varint(number as u64) }
}

pub fn put_number(field: u32, number: i64, into: &mut impl BufMut) {
    if number != 0 {
        encode_key(field, WireType::Varint, into);
        encode_varint(number as u64, into);
    }
}

fn bytes_len(length: usize) -> usize {
    if length == 0 { 0 } else { field_len(length) }
}

fn put_bytes(field: u32, bytes: &[u8], into: &mut Vec<u8>) {
    if !bytes.is_empty() {
        put_field_head(field, bytes.len(), into);
        into.extend_from_slice(bytes);
    }
}

pub fn header_len(header: &Header) -> usize {
    field_len(convert::response_header(header).encoded_len())
}

pub fn put_header(header: &Header, into: &mut Vec<u8>) {
    let header = convert::response_header(header);
    put_field_head(1, header.encoded_len(), into);
    header.encode_raw(into);
}

fn record_content_len(record: &KeyValue, shown: RecordFields) -> usize {
    let fields = record.fields();
    bytes_len(record.key().len())
        + number_len(fields.create_revision)
        + number_len(fields.mod_revision)
        + number_len(fields.version)
        + if shown.value { bytes_len(record.value_len()) } else { 0 }
        + number_len(fields.lease)
}

/// Length of a record as an element of a repeated field.
pub fn record_len(record: &KeyValue, shown: RecordFields) -> usize {
    field_len(record_content_len(record, shown))
}

/// Writes a record (mvccpb.KeyValue) as an element of the repeated field `field`. Writes nothing and returns false if its
/// value must be loaded first.
#[must_use]
pub fn put_record(field: u32, record: &KeyValue, shown: RecordFields, into: &mut Vec<u8>) -> bool {
    let value = if shown.value {
        let Some(value) = record.cached() else { return false };
        Some(value)
    } else {
        record.verify_head();
        None
    };
    let fields = record.fields();
    put_field_head(field, record_content_len(record, shown), into);
    put_bytes(1, record.key(), into);
    put_number(2, fields.create_revision, into);
    put_number(3, fields.mod_revision, into);
    put_number(4, fields.version, into);
    put_bytes(5, value.as_deref().unwrap_or_default(), into);
    put_number(6, fields.lease, into);
    true
}

/// The same for a record that is loaded.
pub fn put_loaded(field: u32, record: &KeyValue, shown: RecordFields, into: &mut Vec<u8>) {
    assert!(put_record(field, record, shown, into), "the record is loaded");
}

/// An event as an element of `WatchResponse.events`, with the previous record if there is one. Such elements,
/// one behind the other after the other fields, are a whole response. Both records must be loaded.
pub fn event_field(record: &KeyValue, previous: Option<&KeyValue>) -> Bytes {
    let mut bytes = Vec::with_capacity(event_field_len(record, previous));
    put_event_field(record, previous, &mut bytes);
    bytes.into()
}

/// Its length, which needs no value.
pub(crate) fn event_field_len(record: &KeyValue, previous: Option<&KeyValue>) -> usize {
    field_len(event_len(record, previous))
}

fn event_len(record: &KeyValue, previous: Option<&KeyValue>) -> usize {
    let previous_len = previous.map_or(0, |previous| record_len(previous, RecordFields::ALL));
    number_len(i64::from(record.is_tombstone())) + record_len(record, RecordFields::ALL) + previous_len
}

pub(crate) fn put_event_field(record: &KeyValue, previous: Option<&KeyValue>, bytes: &mut Vec<u8>) {
    put_field_head(EVENTS, event_len(record, previous), bytes);
    put_number(1, i64::from(record.is_tombstone()), bytes);
    put_loaded(2, record, RecordFields::ALL, bytes);
    if let Some(previous) = previous {
        put_loaded(3, previous, RecordFields::ALL, bytes);
    }
}
