//! The largest requests, and those that are one larger.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use http::Version;
use pb::request_op::Request as Op;
use prost::Message;
use sim_check::refusal::ENVELOPE_BYTES;
use sim_check::{Checked, created_at};
use sim_workloads::clients::transport::plain::{request, whole};
use tonic::Code;

use super::examiner::*;

/// A field that no message has.
#[derive(Message)]
pub struct Padding(#[prost(bytes, tag = "1000")] pub Vec<u8>);

/// etcd:M7.
pub fn message_limit(it: &Examiner) -> usize {
    it.shape.max_request_bytes + 512 * 1024
}

pub async fn messages(it: &mut Examiner) -> Checked {
    let limit = message_limit(it);
    for (path, code) in [(RANGE, Code::InvalidArgument), (STATUS, Code::Ok), (KEEP_ALIVE, Code::Ok)] {
        // Two bytes of tag and three of length.
        let reply = it.grpc(path, &[], message(&Padding(vec![0; limit - 5]))).await?;
        it.expect_status(&format!("the largest message to {path}"), &reply, code, "")?;
        let prefix = [&[0][..], &(limit as u32 + 1).to_be_bytes()].concat();
        let text = format!("grpc: received message larger than max ({} vs. {limit})", limit + 1);
        it.expect_status(path, &it.grpc(path, &[], endless(prefix)).await?, Code::ResourceExhausted, &text)?;
    }
    Ok(())
}

pub async fn json(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    // The values have depth 2.
    let (bytes, values) = (2 * message_limit(it), 2048 * it.number("max-txn-ops", 128) as usize / 2);
    for (excess, status) in [(0, 200), (1, 429)] {
        let long = format!("{{\"x\":\"{}\"}}", "x".repeat(bytes + excess - 8));
        let wide = format!("{{\"x\":[{}0]}}", "0,".repeat(values + excess - 1));
        for (unit, text) in [("bytes", long), ("values", wide)] {
            let reply = it
                .fetch(Version::HTTP_2, request("POST", "/v3/maintenance/status", &[], whole(text)))
                .await?;
            it.expect(&format!("JSON with {excess} {unit} too many"), reply.status, status)?;
        }
    }
    Ok(())
}

/// `--max-request-bytes` counts a write with its envelope, as in etcd. Reads have no such limit.
pub async fn proposals(it: &mut Examiner) -> Checked {
    let limit = it.shape.max_request_bytes;
    for (bytes, error) in [(limit - ENVELOPE_BYTES, ""), (limit, "etcdserver: request is too large")] {
        let (what, key) = (format!("a request of {bytes} bytes"), "k".repeat(bytes));
        it.call(&what, Request::Put(put("k", bytes - 1)), error).await?;
        it.call(&what, Request::Txn(txn(vec![], vec![Op::RequestPut(put("k", bytes - 1))])), error).await?;
        it.call(&what, Request::DeleteRange(delete(&key)), error).await?;
        it.call(&what, Request::Range(range(&key)), "").await?;
    }
    Ok(())
}

/// etcd:T1.
pub async fn transactions(it: &mut Examiner) -> Checked {
    let limit = it.number("max-txn-ops", 128) as usize;
    let reads = |count| vec![Op::RequestRange(range("missing")); count];
    let nest = |inner| txn(vec![Op::RequestTxn(inner)], vec![]);
    for (count, code, text) in
        [(limit, Code::Ok, ""), (limit + 1, Code::InvalidArgument, "too many operations")]
    {
        let (outer, depth) = (it.random.between(2, limit as u64 - 1) as usize, limit.min(40) - 1);
        let inner = || Op::RequestTxn(txn(reads(count - outer), vec![]));
        let compare = |count| vec![created_at(b"missing", 0); count];
        let cases = [
            ("compares", pb::TxnRequest { compare: compare(count), ..txn(reads(1), reads(1)) }),
            ("operations on success", txn(reads(count), reads(limit))),
            ("operations on failure", txn(reads(1), reads(count))),
            ("nested operations", txn(reads(outer), vec![inner(), inner()])),
            (
                "compares and nested operations",
                pb::TxnRequest { compare: compare(outer), ..txn(vec![inner()], vec![]) },
            ),
            (
                "deeply nested operations",
                (0..depth).fold(txn(reads(count - depth), vec![]), |inner, _| nest(inner)),
            ),
        ];
        for (what, txn) in cases {
            let reply = it.grpc(TXN, &[], message(&txn)).await?;
            it.expect_status(&format!("{count} of {limit} {what}"), &reply, code, text)?;
        }
    }
    Ok(())
}

/// etcd:L2, etcd:L3. The model judges the TTLs that are granted.
pub async fn leases(it: &mut Examiner) -> Checked {
    const LONGEST: i64 = 9_000_000_000;
    for (id, ttl) in (1..).zip([i64::MIN, 0, 1, 2, 3, LONGEST]) {
        it.call(&format!("a TTL of {ttl} s"), grant(id, ttl), "").await?;
        it.call("a second grant", grant(id, ttl), "etcdserver: lease already exists").await?;
        pause(if ttl == LONGEST { 1000 } else { 0 }).await;
        it.call("a revocation", revoke(id), "").await?;
    }
    it.call("too long a TTL", grant(9, LONGEST + 1), "etcdserver: too large lease TTL").await
}
