//! The hash by which a retry is told from another write with the same number. It is part of the replicated state, so the
//! order of fields must never change.

use crate::types::{
    Command, Compare, CompareResult, CompareTarget, DeleteRangeRequest, Digest, Hasher, KeyRange, PutRequest,
    RequestOp, Subject, TxnRequest,
};

pub(super) fn fingerprint(command: &Command) -> Digest {
    let mut hasher = Hasher::new(Subject::Write);
    match command {
        Command::Put(request) => put(&mut hasher, request),
        Command::DeleteRange(request) => delete(&mut hasher, request),
        Command::Txn(request) => txn(&mut hasher, request),
        _ => {}
    }
    hasher.finish()
}

fn put(hasher: &mut Hasher, request: &PutRequest) {
    let PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease } = request;
    hasher.word(1);
    hasher.bytes(key);
    hasher.bytes(value);
    hasher.number(*lease);
    hasher.word(u64::from(*prev_kv) | u64::from(*ignore_value) << 1 | u64::from(*ignore_lease) << 2);
}

fn delete(hasher: &mut Hasher, DeleteRangeRequest { range: keys, prev_kv }: &DeleteRangeRequest) {
    hasher.word(2);
    range(hasher, keys);
    hasher.word(u64::from(*prev_kv));
}

fn txn(hasher: &mut Hasher, TxnRequest { compare: compares, success, failure }: &TxnRequest) {
    hasher.word(3);
    hasher.word(compares.len() as u64);
    compares.iter().for_each(|it| compare(hasher, it));
    for branch in [success, failure] {
        hasher.word(branch.len() as u64);
        for op in branch {
            match op {
                RequestOp::Put(request) => put(hasher, request),
                RequestOp::DeleteRange(request) => delete(hasher, request),
                // The API rejects numbered writes that have these.
                RequestOp::Range(_) | RequestOp::Txn(_) => hasher.word(4),
            }
        }
    }
}

fn compare(hasher: &mut Hasher, Compare { range: keys, result, target }: &Compare) {
    range(hasher, keys);
    hasher.word(match result {
        CompareResult::Unknown => 0,
        CompareResult::Equal => 1,
        CompareResult::Greater => 2,
        CompareResult::Less => 3,
        CompareResult::NotEqual => 4,
    });
    let (kind, number, value) = match target {
        CompareTarget::Unknown => (0, 0, &[][..]),
        CompareTarget::Version(version) => (1, *version, &[][..]),
        CompareTarget::CreateRevision(revision) => (2, *revision, &[][..]),
        CompareTarget::ModRevision(revision) => (3, *revision, &[][..]),
        CompareTarget::Lease(lease) => (4, *lease, &[][..]),
        CompareTarget::Value(value) => (5, 0, &value[..]),
    };
    hasher.word(kind);
    hasher.number(number);
    hasher.bytes(value);
}

fn range(hasher: &mut Hasher, KeyRange { key, range_end }: &KeyRange) {
    hasher.bytes(key);
    hasher.bytes(range_end);
}
