//! The keys under which a request is logged and counted.

use etched_proto::etcdserverpb as pb;
use pb::request_op::Request;

use crate::node::Node;
use crate::node::requests::Subject;
use crate::runtime::Runtime;
use crate::state::insight::pb::Load;
use crate::types::{KeyValue, ResponseOp, TxnResponse};

const VALUE_SIZE: &str = "value_size";
/// The size of a long list of records is estimated from this many.
const SAMPLED_RECORDS: usize = 1024;

pub trait HasSubject: Sized {
    /// etcd's `request count`.
    const COUNT: usize = 0;

    fn subject(&self) -> Subject;

    /// Call this before the request is validated, so that an invalid one is logged with its keys too.
    fn noted<R: Runtime>(self, node: &Node<R>) -> Self {
        node.note_subject(self.subject(), Self::COUNT);
        self
    }
}

impl HasSubject for pb::RangeRequest {
    fn subject(&self) -> Subject {
        Subject::new(&self.key, &self.range_end).with("limit", self.limit)
    }
}

impl HasSubject for pb::PutRequest {
    const COUNT: usize = 1;

    fn subject(&self) -> Subject {
        Subject::new(&self.key, &[]).with(VALUE_SIZE, self.value.len() as i64)
    }
}

impl HasSubject for pb::DeleteRangeRequest {
    fn subject(&self) -> Subject {
        Subject::new(&self.key, &self.range_end)
    }
}

/// The keys of a transaction. Only its response tells which of them it has used.
pub struct Outline {
    compares: Vec<Subject>,
    success: Vec<Step>,
    failure: Vec<Step>,
}

enum Step {
    Op(Subject),
    Nested(Outline),
}

/// What an operation probably costs: a range of keys more than any single key, and a large put more than a small one.
fn weight(subject: &Subject) -> (bool, i64) {
    (!subject.range_end.is_empty(), subject.number.1)
}

impl Outline {
    /// Notes the heaviest operation of either branch, in case the transaction fails.
    pub fn noted<R: Runtime>(request: &pb::TxnRequest, node: &Node<R>) -> Outline {
        let outline = Outline::of(request);
        node.note_subject(outline.heaviest().cloned().unwrap_or_default(), request.success.len());
        outline
    }

    fn of(request: &pb::TxnRequest) -> Outline {
        let step = |op: &pb::RequestOp| match &op.request {
            Some(Request::RequestRange(range)) => Step::Op(range.subject()),
            Some(Request::RequestPut(put)) => Step::Op(put.subject()),
            Some(Request::RequestDeleteRange(delete)) => Step::Op(delete.subject()),
            Some(Request::RequestTxn(nested)) => Step::Nested(Outline::of(nested)),
            None => Step::Op(Subject::default()),
        };
        Outline {
            compares: request.compare.iter().map(|it| Subject::new(&it.key, &it.range_end)).collect(),
            success: request.success.iter().map(step).collect(),
            failure: request.failure.iter().map(step).collect(),
        }
    }

    fn heaviest(&self) -> Option<&Subject> {
        let ops = self.success.iter().chain(&self.failure).filter_map(|step| match step {
            Step::Op(subject) => Some(subject),
            Step::Nested(nested) => nested.heaviest(),
        });
        ops.chain(&self.compares).rev().max_by_key(|subject| weight(subject))
    }

    /// Counts the operations that have run, and notes the heaviest of them.
    pub fn note_response<R: Runtime>(self, response: &TxnResponse, node: &Node<R>) {
        let mut parts = Vec::new();
        self.collect(response, &mut parts);
        let keys: u64 = parts.iter().map(|(_, load)| load.scanned_keys).sum();
        node.note_scan(keys, keys.cast_signed());
        node.count_parts(&parts);
        let heaviest =
            parts.into_iter().rev().max_by_key(|(subject, load)| (load.scanned_keys.max(1), weight(subject)));
        node.note_subject(heaviest.unwrap_or_default().0, response.responses.len());
    }

    fn collect(self, response: &TxnResponse, parts: &mut Vec<(Subject, Load)>) {
        let steps = if response.succeeded { self.success } else { self.failure };
        for pair in steps.into_iter().zip(&response.responses) {
            match pair {
                (Step::Nested(nested), ResponseOp::Txn(_, response)) => nested.collect(response, parts),
                (Step::Op(it), ResponseOp::Range(_, range)) => {
                    parts.push(part(it, range.count, &range.kvs, range.keys_only))
                }
                (Step::Op(it), ResponseOp::DeleteRange(_, done)) => {
                    parts.push(part(it, done.deleted, &done.prev_kvs, false))
                }
                (Step::Op(it), ResponseOp::Put(_, put)) => {
                    parts.push(part(it, 0, put.prev_kv.as_slice(), false))
                }
                // A numbered write may get the response of another request.
                _ => {}
            }
        }
        parts.extend(self.compares.into_iter().map(|compare| part(compare, 0, &[], false)));
    }
}

fn part(subject: Subject, keys: i64, records: &[KeyValue], is_keys_only: bool) -> (Subject, Load) {
    let value_bytes = if subject.number.0 == VALUE_SIZE { subject.number.1.unsigned_abs() } else { 0 };
    let stride = 1 + records.len() / SAMPLED_RECORDS;
    let sizes =
        records.iter().step_by(stride).map(|it| if is_keys_only { it.key().len() } else { it.data_bytes() });
    let load = Load {
        received_bytes: (subject.key.len() + subject.range_end.len()) as u64 + value_bytes,
        sent_bytes: (sizes.sum::<usize>() * stride) as u64,
        scanned_keys: keys.unsigned_abs(),
        ..Load::default()
    };
    (subject, load)
}
