//! A client with thousands of records. It writes them in transactions up to the limit of operations, so that
//! responses, watch events, checkpoints and snapshots become large.

use std::time::Duration;

use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, noise};
use pb::request_op::Request as Op;
use sim_check::Outcome;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::session::{CallOptions, Session};
use crate::run_context::RunContext;

/// Number of keys.
const KEYS: u64 = 3000;
/// Few enough that thousands of records stay.
const MAX_DELETED: u64 = KEYS / 10;
/// Limit of operations in a transaction (etcd:T1).
const MAX_TXN_OPS: u64 = 128;
/// Time before the first request. Small clusters start meanwhile, and the search for an order of the first
/// operations ends.
const FIRST_PAUSE: Duration = Duration::from_secs(3);

/// A client that writes and reads many records until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64, max_request_bytes: usize) {
    let mut random = RandomStream::new(context.world.seed(), "bulk writer", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    let mut next = 0;
    SimRuntime::sleep(FIRST_PAUSE).await;
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(200))).await;
        if session.connect().await.is_none() {
            continue;
        }
        let request = draw(&mut random, &mut next, max_request_bytes);
        let options = CallOptions { is_streamed: random.coin(), ..CallOptions::default() };
        if session.call_with(request, options).await == Some(Outcome::Unknown) {
            session.next_member();
        }
    }
}

fn key(number: u64) -> bytes::Bytes {
    format!("bulk/{number:04}").into_bytes().into()
}

/// `next` is the key after those of the last transaction.
fn draw(random: &mut RandomStream, next: &mut u64, max_request_bytes: usize) -> Request {
    let first = random.below(KEYS);
    match random.below(16) {
        0 => Request::Put(put_near_limit(random, first, max_request_bytes)),
        1 => Request::DeleteRange(pb::DeleteRangeRequest {
            key: key(first),
            range_end: key(first + random.below(MAX_DELETED)),
            prev_kv: random.coin(),
        }),
        2..=4 => Request::Range(pb::RangeRequest {
            key: if random.below(4) > 0 { key(0) } else { key(first) },
            range_end: b"bulk0".as_slice().into(),
            limit: *random.pick(&[0, 0, 0, 10, 11, 1000]).unwrap_or(&0),
            keys_only: random.below(4) == 0,
            count_only: random.below(8) == 0,
            serializable: random.coin(),
            ..Default::default()
        }),
        _ => Request::Txn(put_many(random, next)),
    }
}

/// Puts of successive keys with equal values, which go round all keys.
fn put_many(random: &mut RandomStream, next: &mut u64) -> pb::TxnRequest {
    let count = if random.below(4) == 0 { MAX_TXN_OPS } else { random.between(1, MAX_TXN_OPS) };
    let value = bytes::Bytes::from(vec![b'x'; random.below(100) as usize]);
    let put = |number| {
        let put = pb::PutRequest { key: key(number), value: value.clone(), ..Default::default() };
        pb::RequestOp { request: Some(Op::RequestPut(put)) }
    };
    let first = *next;
    *next = (first + count) % KEYS;
    pb::TxnRequest { success: (first..first + count).map(put).collect(), ..Default::default() }
}

/// A put whose size is a few bytes below or above the limit. Most do not compress.
fn put_near_limit(random: &mut RandomStream, number: u64, max_request_bytes: usize) -> pb::PutRequest {
    let length = max_request_bytes - 200 + random.below(220) as usize;
    let value = if length.is_multiple_of(4) { vec![b'y'; length] } else { noise(number, length) };
    pb::PutRequest { key: key(number), value: value.into(), ..Default::default() }
}
