//! Requests of clients and their outcomes in words.

use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::event::EventType;
use etched_proto::mvccpb::{Event, KeyValue};
use etched_testkit::{Request, Response};
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request as Op;
use sim_check::OpId;

/// Longest value that is shown whole.
const MAX_VALUE: usize = 16;

/// A key with an empty end, or a range of keys, as in the etcd API.
pub type Range = (Vec<u8>, Vec<u8>);

/// `c3` for an operation or a watch stream of client 3.
pub fn client(op: OpId) -> String {
    format!("c{}", op >> 32)
}

fn bytes(value: &[u8]) -> String {
    let text = value[..value.len().min(MAX_VALUE)].escape_ascii().to_string();
    if value.len() > MAX_VALUE { format!("{text}… ({} bytes)", value.len()) } else { text }
}

pub fn keys(key: &[u8], end: &[u8]) -> String {
    match (key, end) {
        (b"", b"") => "the empty key".to_string(),
        (key, b"") => bytes(key),
        (b"" | b"\0", b"\0") => "all keys".to_string(),
        (key, b"\0") => format!("[{}, end)", bytes(key)),
        (b"", end) => format!("[start, {})", bytes(end)),
        (key, end) => format!("[{}, {})", bytes(key), bytes(end)),
    }
}

fn range(range: &pb::RangeRequest) -> String {
    let mut text = format!("get {}", keys(&range.key, &range.range_end));
    let options = [
        (range.revision > 0, format!(" at revision {}", range.revision)),
        (range.limit > 0, format!(" limit {}", range.limit)),
        (range.sort_order != 0 || range.sort_target != 0, " sorted".to_string()),
        (range.keys_only, " (keys only)".to_string()),
        (range.count_only, " (count only)".to_string()),
        (range.serializable, " (serializable)".to_string()),
    ];
    text.extend(options.into_iter().filter_map(|(is_set, option)| is_set.then_some(option)));
    text
}

fn put(put: &pb::PutRequest) -> String {
    let lease = if put.lease == 0 { String::new() } else { format!(" with lease {}", put.lease) };
    format!("put {} = \"{}\"{lease}", keys(&put.key, b""), bytes(&put.value))
}

fn branch(ops: &[pb::RequestOp]) -> String {
    let texts: Vec<String> = ops
        .iter()
        .map(|op| match &op.request {
            Some(Op::RequestRange(message)) => range(message),
            Some(Op::RequestPut(message)) => put(message),
            Some(Op::RequestDeleteRange(delete)) => {
                format!("delete {}", keys(&delete.key, &delete.range_end))
            }
            Some(Op::RequestTxn(nested)) => txn(nested),
            None => "nothing".to_string(),
        })
        .collect();
    format!("{{{}}}", texts.join("; "))
}

/// The request: `put k5 = "v"`.
pub fn request(request: &Request) -> String {
    match request {
        Request::Range(message) => range(message),
        Request::Put(message) => put(message),
        Request::DeleteRange(delete) => format!("delete {}", keys(&delete.key, &delete.range_end)),
        Request::Txn(message) => txn(message),
        Request::Compact(compact) => format!("compact to revision {}", compact.revision),
        Request::LeaseGrant(grant) => format!("grant lease {} of {} s", grant.id, grant.ttl),
        Request::LeaseRevoke(revoke) => format!("revoke lease {}", revoke.id),
    }
}

fn txn(txn: &pb::TxnRequest) -> String {
    let branch_if_any = |word: &str, ops: &[pb::RequestOp]| match ops {
        [] => String::new(),
        ops => format!(" {word} {}", branch(ops)),
    };
    let (success, failure) = (branch_if_any("then", &txn.success), branch_if_any("else", &txn.failure));
    format!("txn if {}{success}{failure}", compares(txn))
}

fn compares(txn: &pb::TxnRequest) -> String {
    let compared: Vec<String> = txn.compare.iter().map(compare).collect();
    if compared.is_empty() { "true".to_string() } else { compared.join(" and ") }
}

/// As etcdctl spells it: `mod(k) > 5`. An operand for another target counts as zero or empty.
fn compare(compare: &pb::Compare) -> String {
    let target = CompareTarget::try_from(compare.target);
    let operand = match (target, &compare.target_union) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(number)))
        | (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(number)))
        | (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(number)))
        | (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(number))) => number.to_string(),
        (Ok(CompareTarget::Value), Some(TargetUnion::Value(value))) => format!("\"{}\"", bytes(value)),
        (Ok(CompareTarget::Value), _) => "\"\"".to_string(),
        _ => "0".to_string(),
    };
    let relation = match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => "=",
        Ok(CompareResult::Greater) => ">",
        Ok(CompareResult::Less) => "<",
        Ok(CompareResult::NotEqual) => "!=",
        Err(_) => "?",
    };
    let target = target.map_or("unknown", |target| target.as_str_name()).to_lowercase();
    format!("{target}({}) {relation} {operand}", keys(&compare.key, &compare.range_end))
}

/// The first records of a response.
fn records(kvs: &[KeyValue]) -> String {
    let shown = kvs.iter().take(3);
    let mut text: String = shown
        .map(|kv| format!(", {} = \"{}\" of revision {}", bytes(&kv.key), bytes(&kv.value), kv.mod_revision))
        .collect();
    if kvs.len() > 3 {
        text += ", …";
    }
    text
}

/// The first events of a watch: `put k5 of revision 41`.
pub fn events(events: &[Event]) -> String {
    let describe = |event: &Event| {
        let change = if event.r#type == EventType::Delete as i32 { "delete" } else { "put" };
        let kv = event.kv.as_ref();
        let revision = kv.map_or(0, |kv| kv.mod_revision);
        format!("{change} {} of revision {revision}", kv.map_or(String::new(), |kv| bytes(&kv.key)))
    };
    let shown: Vec<String> = events.iter().take(4).map(describe).collect();
    let rest = events.len() - shown.len();
    if rest == 0 { shown.join(", ") } else { format!("{} and {rest} more", shown.join(", ")) }
}

/// The response: `revision 41, k5 = "v" of revision 39`.
pub fn response(response: &Response) -> String {
    let details = match response {
        Response::Range(range) => {
            let more = if range.more { " and more" } else { "" };
            format!(", {} keys{more}{}", range.count, records(&range.kvs))
        }
        Response::DeleteRange(delete) => format!(", {} deleted", delete.deleted),
        Response::Txn(txn) if txn.succeeded => ", then-branch".to_string(),
        Response::Txn(_) => ", else-branch".to_string(),
        Response::LeaseGrant(grant) => format!(", lease {}", grant.id),
        _ => String::new(),
    };
    format!("revision {}{details}", response.revision())
}

/// The ranges that a request reads or writes.
pub fn ranges(request: &Request) -> Vec<Range> {
    let pair = |key: &[u8], end: &[u8]| (key.to_vec(), end.to_vec());
    match request {
        Request::Range(message) => vec![pair(&message.key, &message.range_end)],
        Request::Put(message) => vec![pair(&message.key, b"")],
        Request::DeleteRange(message) => vec![pair(&message.key, &message.range_end)],
        Request::Txn(txn) => {
            let ops = txn.success.iter().chain(&txn.failure);
            ops.filter_map(|op| match &op.request {
                Some(Op::RequestRange(message)) => Some(pair(&message.key, &message.range_end)),
                Some(Op::RequestPut(message)) => Some(pair(&message.key, b"")),
                Some(Op::RequestDeleteRange(message)) => Some(pair(&message.key, &message.range_end)),
                _ => None,
            })
            .collect()
        }
        _ => Vec::new(),
    }
}

/// The leases that a request names.
pub fn leases(request: &Request) -> Vec<i64> {
    let put = |put: &pb::PutRequest| (put.lease != 0).then_some(put.lease);
    match request {
        Request::Put(message) => put(message).into_iter().collect(),
        Request::LeaseGrant(grant) => vec![grant.id],
        Request::LeaseRevoke(revoke) => vec![revoke.id],
        Request::Txn(txn) => {
            let ops = txn.success.iter().chain(&txn.failure);
            ops.filter_map(|op| match &op.request {
                Some(Op::RequestPut(message)) => put(message),
                _ => None,
            })
            .collect()
        }
        _ => Vec::new(),
    }
}

/// Whether two ranges have a key in common.
pub fn overlap(a: &Range, b: &Range) -> bool {
    let begins_before_end = |key: &[u8], (start, end): &Range| match end.as_slice() {
        b"" => key <= start.as_slice(),
        b"\0" => true,
        end => key < end,
    };
    begins_before_end(&a.0, b) && begins_before_end(&b.0, a)
}
