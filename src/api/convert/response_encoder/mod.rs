//! Responses with records, encoded without prost's messages: the length of a response is computed first, then
//! its bytes are written straight from the records. So nothing is copied in between, and a large response is
//! sent in pieces.

mod fields;

pub(crate) use fields::{event_field_len, put_event_field};
#[cfg(test)]
mod tests;

pub use fields::{
    RecordFields, event_field, number_len, put_header, put_loaded, put_number, put_record, record_len,
};

use fields::{field_len, header_len, put_field_head};

use crate::node::MeasuredRange;
use crate::node::api::Header;
use crate::types::{DeleteRangeResponse, KeyValue, PutResponse, RangeResponse, ResponseOp, TxnResponse};

/// Number of `RangeResponse.kvs`.
pub const KVS: u32 = 2;
/// Number of `DeleteRangeResponse.prev_kvs`.
const PREV_KVS: u32 = 3;
/// Number of `PutResponse.prev_kv`.
const PREV_KV: u32 = 2;
/// Number of `TxnResponse.responses`.
const RESPONSES: u32 = 3;

/// A part of a response. The parts are in the order of the bytes.
pub enum Segment {
    /// Encoded bytes.
    Bytes(Vec<u8>),
    /// Records, each an element of the repeated field with this number.
    Records(u32, RecordFields, std::vec::IntoIter<KeyValue>),
    /// Records that are read from a view when they are encoded.
    Range(RecordFields, Box<MeasuredRange>),
}

impl Segment {
    /// Number of records that it refers to.
    pub fn records(&self) -> usize {
        match self {
            Segment::Bytes(_) => 0,
            Segment::Records(_, _, records) => records.len(),
            Segment::Range(_, range) => range.kept().len(),
        }
    }
}

/// Writes the fields of a RangeResponse that follow its records.
fn put_range_end(more: bool, count: i64, into: &mut Vec<u8>) {
    put_number(3, i64::from(more), into);
    put_number(4, count, into);
}

fn range_end_len(more: bool, count: i64) -> usize {
    number_len(i64::from(more)) + number_len(count)
}

/// A response that is ready to be written.
#[derive(Default)]
pub struct Encoded {
    /// Invariant: the number of bytes that `segments` encode to.
    pub length: usize,
    /// The size of the largest record, approximately.
    pub largest: usize,
    pub segments: Vec<Segment>,
}

impl Encoded {
    /// Memory that is held until the last record is written, without that of the records themselves.
    pub fn held_bytes(&self) -> usize {
        let held = |segment: &Segment| match segment {
            Segment::Bytes(bytes) => bytes.len(),
            Segment::Records(_, _, records) => records.len() * size_of::<KeyValue>(),
            Segment::Range(_, range) => range.held_bytes(),
        };
        self.segments.iter().map(held).sum()
    }

    /// The records whose values it has, except those of a very long range.
    pub fn records(&self) -> impl Iterator<Item = &KeyValue> {
        self.segments.iter().flat_map(|segment| match segment {
            Segment::Records(_, shown, records) if shown.has_value() => records.as_slice(),
            Segment::Range(shown, range) if shown.has_value() => range.kept(),
            _ => &[],
        })
    }

    /// Bytes at the end, to which small fields are added.
    fn tail(&mut self) -> &mut Vec<u8> {
        if !matches!(self.segments.last(), Some(Segment::Bytes(_))) {
            self.segments.push(Segment::Bytes(Vec::new()));
        }
        match self.segments.last_mut() {
            Some(Segment::Bytes(bytes)) => bytes,
            _ => unreachable!("was just pushed"),
        }
    }

    fn put_records(&mut self, field: u32, shown: RecordFields, records: Vec<KeyValue>) {
        if !records.is_empty() {
            self.largest =
                records.iter().map(|record| record_len(record, shown)).fold(self.largest, usize::max);
            self.segments.push(Segment::Records(field, shown, records.into_iter()));
        }
    }
}

/// KV.Range.
pub fn range(header: &Header, shown: RecordFields, range: MeasuredRange) -> Encoded {
    let (more, count) = (range.more, range.count);
    let length = header_len(header) + range.bytes + range_end_len(more, count);
    let mut encoded = Encoded { length, largest: range.largest, segments: Vec::with_capacity(3) };
    put_header(header, encoded.tail());
    encoded.segments.push(Segment::Range(shown, Box::new(range)));
    put_range_end(more, count, encoded.tail());
    encoded
}

/// A whole KV.Range response behind its `prefix`. `None` if it is larger than `max_bytes`, or has a value that is not
/// in memory.
pub fn small_range(
    header: &Header,
    shown: RecordFields,
    range: &MeasuredRange,
    max_bytes: usize,
    prefix: impl FnOnce(usize) -> [u8; 5],
) -> Option<Vec<u8>> {
    let (more, count) = (range.more, range.count);
    let length = header_len(header) + range.bytes + range_end_len(more, count);
    if length > max_bytes || range.bytes > 0 && range.kept().is_empty() {
        return None;
    }
    let prefix = prefix(length);
    let mut bytes = Vec::with_capacity(prefix.len() + length);
    bytes.extend_from_slice(&prefix);
    put_header(header, &mut bytes);
    if !range.kept().iter().all(|record| put_record(KVS, record, shown, &mut bytes)) {
        return None;
    }
    put_range_end(more, count, &mut bytes);
    assert_eq!(bytes.len(), prefix.len() + length, "a small range keeps all its records");
    Some(bytes)
}

/// One message of KV.RangeStream with `records`, whose fields take `bytes`. The last message has an `end`:
/// header, `more` and `count` (etcd:RS3).
pub fn chunk(
    records: Vec<KeyValue>,
    bytes: usize,
    shown: RecordFields,
    end: Option<(Header, bool, i64)>,
) -> Encoded {
    let end_len = end.map_or(0, |(header, more, count)| header_len(&header) + range_end_len(more, count));
    let inner = bytes + end_len;
    let mut encoded = Encoded { length: field_len(inner), ..Encoded::default() };
    // `RangeStreamResponse.range_response`.
    put_field_head(1, inner, encoded.tail());
    if let Some((header, ..)) = &end {
        put_header(header, encoded.tail());
    }
    encoded.put_records(KVS, shown, records);
    if let Some((_, more, count)) = end {
        put_range_end(more, count, encoded.tail());
    }
    encoded
}

/// KV.Put.
pub fn put(header: &Header, response: PutResponse) -> Encoded {
    let mut encoded = Encoded { length: put_response_len(header, &response), ..Encoded::default() };
    put_header(header, encoded.tail());
    encoded.put_records(PREV_KV, RecordFields::ALL, response.prev_kv.into_iter().collect());
    encoded
}

/// KV.DeleteRange.
pub fn delete_range(header: &Header, response: DeleteRangeResponse) -> Encoded {
    let mut encoded = Encoded { length: delete_range_len(header, &response), ..Encoded::default() };
    put_delete_range(header, response, &mut encoded);
    encoded
}

/// KV.Txn.
pub fn txn(header: &Header, response: TxnResponse) -> Encoded {
    let mut encoded = Encoded { length: txn_len(header, &response), ..Encoded::default() };
    put_txn(header, response, &mut encoded);
    encoded
}

/// The steps of [`txn`], which measures a nested response once for each level.
pub fn txn_steps(response: &TxnResponse) -> usize {
    fn at_level(response: &TxnResponse, level: usize) -> usize {
        let steps = |op: &ResponseOp| match op {
            ResponseOp::Range(_, range) => level * (1 + range.kvs.len()),
            ResponseOp::Put(..) => level,
            ResponseOp::DeleteRange(_, delete) => level * (1 + delete.prev_kvs.len()),
            ResponseOp::Txn(_, nested) => level + at_level(nested, level + 1),
        };
        response.responses.iter().map(steps).sum()
    }
    at_level(response, 1)
}

/// A response inside a transaction has only the revision in its header (etcd:M6).
fn inner_header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

fn records_len(records: &[KeyValue], shown: RecordFields) -> usize {
    records.iter().map(|record| record_len(record, shown)).sum()
}

fn range_len(header: &Header, response: &RangeResponse) -> usize {
    header_len(header)
        + records_len(&response.kvs, RecordFields::of_response(response))
        + range_end_len(response.more, response.count)
}

fn put_response_len(header: &Header, response: &PutResponse) -> usize {
    header_len(header) + response.prev_kv.as_ref().map_or(0, |record| record_len(record, RecordFields::ALL))
}

fn delete_range_len(header: &Header, response: &DeleteRangeResponse) -> usize {
    header_len(header) + number_len(response.deleted) + records_len(&response.prev_kvs, RecordFields::ALL)
}

fn op_len(op: &ResponseOp) -> usize {
    match op {
        ResponseOp::Range(revision, response) => range_len(&inner_header(*revision), response),
        ResponseOp::Put(revision, response) => put_response_len(&inner_header(*revision), response),
        ResponseOp::DeleteRange(revision, response) => delete_range_len(&inner_header(*revision), response),
        ResponseOp::Txn(revision, response) => txn_len(&inner_header(*revision), response),
    }
}

fn txn_len(header: &Header, response: &TxnResponse) -> usize {
    let ops = response.responses.iter().map(|op| field_len(field_len(op_len(op))));
    header_len(header) + number_len(i64::from(response.succeeded)) + ops.sum::<usize>()
}

fn put_delete_range(header: &Header, response: DeleteRangeResponse, into: &mut Encoded) {
    put_header(header, into.tail());
    put_number(2, response.deleted, into.tail());
    into.put_records(PREV_KVS, RecordFields::ALL, response.prev_kvs);
}

fn put_op(op: ResponseOp, into: &mut Encoded) {
    match op {
        ResponseOp::Range(revision, response) => {
            put_header(&inner_header(revision), into.tail());
            let shown = RecordFields::of_response(&response);
            into.put_records(KVS, shown, response.kvs);
            put_range_end(response.more, response.count, into.tail());
        }
        ResponseOp::Put(revision, response) => {
            put_header(&inner_header(revision), into.tail());
            into.put_records(PREV_KV, RecordFields::ALL, response.prev_kv.into_iter().collect());
        }
        ResponseOp::DeleteRange(revision, response) => {
            put_delete_range(&inner_header(revision), response, into);
        }
        ResponseOp::Txn(revision, response) => put_txn(&inner_header(revision), response, into),
    }
}

/// The length of each response comes before its content, so a nested transaction is measured once for each
/// level above it. `MAX_TXN_DEPTH` bounds that.
fn put_txn(header: &Header, response: TxnResponse, into: &mut Encoded) {
    put_header(header, into.tail());
    put_number(2, i64::from(response.succeeded), into.tail());
    for op in response.responses {
        let length = op_len(&op);
        // Each kind of response is a field of its own in the message `ResponseOp`.
        let field = match &op {
            ResponseOp::Range(..) => 1,
            ResponseOp::Put(..) => 2,
            ResponseOp::DeleteRange(..) => 3,
            ResponseOp::Txn(..) => 4,
        };
        put_field_head(RESPONSES, field_len(length), into.tail());
        put_field_head(field, length, into.tail());
        put_op(op, into);
    }
}
