//! A read that a member hands to the leader, and its result, on the wire.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::txn::TxnV1;
use crate::store::codec::blob::Blob;
use crate::store::codec::{CodecError, decode_exact, encoded};
use crate::types::{
    Error, KeyValue, KeyValueFields, Login, RangeResponse, ResponseOp, TxnRequest, TxnResponse,
};

/// The response to a read-only transaction with the revision of the store, or the error for the client.
pub type ReadResult = Result<(TxnResponse, i64), Error>;

/// The user with the auth revision of the login, and the transaction.
#[derive(Serialize, Deserialize)]
struct ReadV1<'a>(Option<(u64, u64)>, #[serde(borrow)] TxnV1<'a>);

/// The revision, whether the comparisons held, and the ranges; or the text of an error.
type ResultV1<'a> = Result<(i64, bool, Vec<RangeV1<'a>>), String>;

#[derive(Serialize, Deserialize)]
pub(super) struct RangeV1<'a> {
    revision: i64,
    #[serde(borrow)]
    records: Vec<RecordV1<'a>>,
    more: bool,
    count: i64,
    keys_only: bool,
    keys_only_with_lease: bool,
}

/// Create revision, mod revision, version and lease; key; value.
#[derive(Serialize, Deserialize)]
pub(super) struct RecordV1<'a>([i64; 4], #[serde(borrow)] Blob<'a>, #[serde(borrow)] Blob<'a>);

pub fn encode(login: Option<Login>, txn: &TxnRequest) -> Bytes {
    encoded(&ReadV1(login.map(|login| (login.user, login.since)), TxnV1::new(txn))).into()
}

pub fn decode(input: &Bytes) -> Result<(Option<Login>, TxnRequest), CodecError> {
    let ReadV1(login, txn) = decode_exact("read", input)?;
    let txn = txn.restore(input)?;
    if !txn.is_read_only() {
        return Err(CodecError::Malformed { subject: "read", reason: "it writes".to_owned() });
    }
    Ok((login.map(|(user, since)| Login { user, since }), txn))
}

pub fn encode_result(result: &ReadResult) -> Bytes {
    let mirror: ResultV1<'_> = match result {
        Ok((txn, revision)) => Ok((*revision, txn.succeeded, txn.responses.iter().map(range_v1).collect())),
        Err(error) => Err(error.text().to_owned()),
    };
    encoded(&mirror).into()
}

pub fn decode_result(input: &[u8]) -> Result<ReadResult, CodecError> {
    let subject = "result of a read";
    match decode_exact::<ResultV1<'_>>(subject, input)? {
        Ok((revision, succeeded, ranges)) => {
            Ok(Ok((TxnResponse { succeeded, responses: ranges.into_iter().map(range).collect() }, revision)))
        }
        Err(text) => Error::from_text(&text).map(Err).ok_or(CodecError::Malformed { subject, reason: text }),
    }
}

pub(super) fn range_v1(response: &ResponseOp) -> RangeV1<'_> {
    let ResponseOp::Range(revision, range) = response else { panic!("a read has only ranges") };
    let RangeResponse { more, count, keys_only, keys_only_with_lease, .. } = *range;
    let records = range.kvs.iter().map(|record| record_v1(record, keys_only)).collect();
    RangeV1 { revision: *revision, records, more, count, keys_only, keys_only_with_lease }
}

pub(super) fn record_v1(record: &KeyValue, keys_only: bool) -> RecordV1<'_> {
    let KeyValueFields { create_revision, mod_revision, version, lease, .. } = record.fields();
    let numbers = [create_revision, mod_revision, version, lease];
    mutant!(ForwardedReadNotVerified if !keys_only && record.summary().is_none() =>
        return RecordV1(numbers, Blob(record.key()), Blob(record.inline_value())));
    // The other member gives the record a new checksum.
    record.verify_head();
    RecordV1(numbers, Blob(record.key()), Blob(if keys_only { &[] } else { record.value() }))
}

pub(super) fn range(mirror: RangeV1<'_>) -> ResponseOp {
    let RangeV1 { revision, records, more, count, keys_only, keys_only_with_lease } = mirror;
    let kvs = records.into_iter().map(record).collect();
    ResponseOp::Range(revision, RangeResponse { kvs, more, count, keys_only, keys_only_with_lease })
}

pub(super) fn record(
    RecordV1([create_revision, mod_revision, version, lease], key, value): RecordV1<'_>,
) -> KeyValue {
    let fields = KeyValueFields { create_revision, mod_revision, version, lease, ..Default::default() };
    KeyValue::new(fields, key.0, value.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{KeyRange, PutRequest, RangeRequest, RequestOp};

    #[test]
    fn a_read_and_its_result_arrive_as_they_were_sent() {
        let txn = |op| TxnRequest { failure: vec![op], ..Default::default() };
        let (login, read) = (
            Some(Login { user: 3, since: 4 }),
            txn(RequestOp::Range(RangeRequest::newest(KeyRange::single(b"a".to_vec())))),
        );
        assert_eq!(decode(&encode(login, &read)), Ok((login, read)));
        assert!(decode(&encode(None, &txn(RequestOp::Put(PutRequest::default())))).is_err());

        let fields = KeyValueFields {
            create_revision: 2,
            mod_revision: 5,
            version: 3,
            lease: -7,
            ..Default::default()
        };
        let kvs = vec![KeyValue::new(fields, b"key", b"value")];
        let range = ResponseOp::Range(9, RangeResponse { kvs, more: true, count: 2, ..Default::default() });
        for result in
            [Ok((TxnResponse { succeeded: false, responses: vec![range] }, 9)), Err(Error::Compacted)]
        {
            assert_eq!(decode_result(&encode_result(&result)), Ok(result));
        }
    }

    #[test]
    #[should_panic(expected = "corrupted in memory")]
    fn a_corrupt_key_is_not_sent() {
        let kvs = vec![KeyValue::new(KeyValueFields::default(), b"key", b"").with_flipped_bit(0)];
        let range = ResponseOp::Range(9, RangeResponse { kvs, keys_only: true, ..Default::default() });
        encode_result(&Ok((TxnResponse { succeeded: true, responses: vec![range] }, 9)));
    }
}
