//! A member's question what one of its writes does at the leader, and the answer, on the wire.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::read::{RangeV1, RecordV1, range, range_v1, record, record_v1};
use crate::store::codec::{decode_exact, encoded};
use crate::types::{DeleteRangeResponse, Error, PutResponse, RequestId, Response, ResponseOp, TxnResponse};

/// The first byte of the question. Earlier releases decline it.
const QUESTION: u8 = 21;

/// The response to a write of keys with the revision of the store, or the error for the client.
pub type Outcome = Result<(Response, i64), Error>;

#[derive(Serialize, Deserialize)]
enum OutcomeV1<'a> {
    Failed(String),
    Put(i64, #[serde(borrow)] Option<RecordV1<'a>>),
    DeleteRange(i64, i64, #[serde(borrow)] Vec<RecordV1<'a>>),
    Txn(i64, bool, #[serde(borrow)] Vec<OpV1<'a>>),
}

#[derive(Serialize, Deserialize)]
enum OpV1<'a> {
    Range(#[serde(borrow)] RangeV1<'a>),
    Put(i64, #[serde(borrow)] Option<RecordV1<'a>>),
    DeleteRange(i64, i64, #[serde(borrow)] Vec<RecordV1<'a>>),
}

pub fn encode_question(id: RequestId) -> Bytes {
    encoded(&(QUESTION, id.member, id.incarnation, id.sequence)).into()
}

pub fn decode_question(input: &[u8]) -> Option<RequestId> {
    let (member, incarnation, sequence) = decode_exact("question", input.strip_prefix(&[QUESTION])?).ok()?;
    Some(RequestId { member, incarnation, sequence })
}

/// The values must be loaded. `None` for a nested transaction, and for any command but a write of keys.
pub fn encode_answer(outcome: &Outcome) -> Option<Bytes> {
    let wire = match outcome {
        Err(error) => OutcomeV1::Failed(error.text().to_owned()),
        Ok((Response::Put(put), revision)) => OutcomeV1::Put(*revision, replaced_v1(put)),
        Ok((Response::DeleteRange(delete), revision)) => {
            OutcomeV1::DeleteRange(*revision, delete.deleted, deleted_v1(delete))
        }
        Ok((Response::Txn(txn), revision)) => {
            OutcomeV1::Txn(*revision, txn.succeeded, txn.responses.iter().map(op_v1).collect::<Option<_>>()?)
        }
        Ok(_) => return None,
    };
    Some(encoded(&wire).into())
}

pub fn decode_answer(input: &[u8]) -> Option<Outcome> {
    Some(match decode_exact("outcome of a write", input).ok()? {
        OutcomeV1::Failed(text) => Err(Error::from_text(&text)?),
        OutcomeV1::Put(revision, previous) => Ok((Response::Put(put(previous)), revision)),
        OutcomeV1::DeleteRange(revision, count, records) => {
            Ok((Response::DeleteRange(delete(count, records)), revision))
        }
        OutcomeV1::Txn(revision, succeeded, ops) => Ok((
            Response::Txn(TxnResponse { succeeded, responses: ops.into_iter().map(op).collect() }),
            revision,
        )),
    })
}

fn op_v1(op: &ResponseOp) -> Option<OpV1<'_>> {
    match op {
        ResponseOp::Range(..) => Some(OpV1::Range(range_v1(op))),
        ResponseOp::Put(revision, put) => Some(OpV1::Put(*revision, replaced_v1(put))),
        ResponseOp::DeleteRange(revision, delete) => {
            Some(OpV1::DeleteRange(*revision, delete.deleted, deleted_v1(delete)))
        }
        ResponseOp::Txn(..) => None,
    }
}

fn op(wire: OpV1<'_>) -> ResponseOp {
    match wire {
        OpV1::Range(wire) => range(wire),
        OpV1::Put(revision, previous) => ResponseOp::Put(revision, put(previous)),
        OpV1::DeleteRange(revision, count, records) => {
            ResponseOp::DeleteRange(revision, delete(count, records))
        }
    }
}

fn replaced_v1(put: &PutResponse) -> Option<RecordV1<'_>> {
    put.prev_kv.as_ref().map(|it| record_v1(it, false))
}

fn deleted_v1(delete: &DeleteRangeResponse) -> Vec<RecordV1<'_>> {
    delete.prev_kvs.iter().map(|it| record_v1(it, false)).collect()
}

fn put(previous: Option<RecordV1<'_>>) -> PutResponse {
    PutResponse { prev_kv: previous.map(record) }
}

fn delete(deleted: i64, records: Vec<RecordV1<'_>>) -> DeleteRangeResponse {
    DeleteRangeResponse { deleted, prev_kvs: records.into_iter().map(record).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{KeyValue, KeyValueFields, RangeResponse};

    #[test]
    fn golden() {
        let id = RequestId { member: 1, incarnation: 2, sequence: 3 };
        let question = encode_question(id);
        assert_eq!((&question[..], decode_question(&question)), (&[21, 1, 2, 3][..], Some(id)));
        assert!(crate::store::codec::read::decode(&question).is_err(), "earlier releases decline it");
        let answer = encode_answer(&Ok((Response::Put(PutResponse::default()), 4)));
        assert_eq!(answer.as_deref(), Some(&[1, 8, 0][..]));
    }

    #[test]
    fn an_outcome_arrives_as_it_was_sent_unless_it_is_nested() {
        let fields = KeyValueFields {
            create_revision: 2,
            mod_revision: 5,
            version: 3,
            lease: -7,
            ..Default::default()
        };
        let record = KeyValue::new(fields, b"key", b"value");
        let put = PutResponse { prev_kv: Some(record.clone()) };
        let delete = DeleteRangeResponse { deleted: 1, prev_kvs: vec![record.clone()] };
        let range = RangeResponse { kvs: vec![record], count: 2, more: true, ..Default::default() };
        let txn = |responses| Response::Txn(TxnResponse { succeeded: true, responses });
        let ops = vec![
            ResponseOp::Range(8, range),
            ResponseOp::Put(9, put.clone()),
            ResponseOp::DeleteRange(9, delete.clone()),
        ];
        let outcomes = [Response::Put(put), Response::DeleteRange(delete), txn(ops)].map(|it| Ok((it, 9)));
        for outcome in outcomes.into_iter().chain([Err(Error::LeaseNotFound)]) {
            assert_eq!(decode_answer(&encode_answer(&outcome).expect("it has a form")), Some(outcome));
        }
        assert_eq!(encode_answer(&Ok((txn(vec![ResponseOp::Txn(9, TxnResponse::default())]), 9))), None);
    }
}
