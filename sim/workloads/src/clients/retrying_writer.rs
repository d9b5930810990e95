//! Clients that number their writes and retry each until its outcome is known (docs/reference/coordination.md).
//!
//! Each of them acts as several clients in turn. Together they are more than the members remember, so some of
//! them are forgotten while the outcome of their write is unknown.

use std::time::Duration;

use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_check::Outcome;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::session::{CallOptions, Session};
use crate::counters::Counter;
use crate::run_context::RunContext;

const KEYS: [&str; 6] = ["r/1", "r/2", "r/3", "a", "b", "z"];
/// Number of client ids of one writer. The simulated members remember 16 clients.
const IDENTITIES: u64 = 20;

/// One of the clients as which a writer acts.
#[derive(Default)]
struct Identity {
    /// Number of the last write.
    number: u64,
    /// The last write, if its outcome is unknown.
    unfinished: Option<Request>,
}

/// A client that retries its writes until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "retrying writer", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    let mut identities: Vec<Identity> = (0..IDENTITIES).map(|_| Identity::default()).collect();
    while context.goes_on().await {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(120))).await;
        // A few identities are used most of the time, the others are forgotten.
        let at = if random.below(3) == 0 { random.below(IDENTITIES) } else { random.below(3) };
        let client = number * IDENTITIES + at;
        let identity = &mut identities[at as usize];
        let is_retry = identity.unfinished.is_some();
        let request = identity.unfinished.take().unwrap_or_else(|| {
            identity.number += 1;
            draw(&mut random, number, identity.number)
        });
        let write_number = (client, identity.number);
        if !write(&mut session, &mut random, &request, write_number, is_retry).await {
            identity.unfinished = Some(request);
        }
    }
}

/// Sends a write until its outcome is known. Gives up now and then: false if the outcome is unknown.
async fn write(
    session: &mut Session,
    random: &mut RandomStream,
    request: &Request,
    write_number: (u64, u64),
    is_retry: bool,
) -> bool {
    let mut attempts = 0;
    while !session.run.is_over() {
        if session.connect().await.is_none() {
            continue;
        }
        attempts += 1;
        // A short deadline often leaves the outcome unknown.
        let timeout_ms = if random.below(5) == 0 { random.below(12) } else { 2000 };
        let timeout = Duration::from_millis(timeout_ms);
        let options = CallOptions { timeout, write_number: Some(write_number), ..CallOptions::default() };
        if let Some(Outcome::Response(_)) = session.call_with(request.clone(), options).await {
            etched::sometimes!("a numbered write succeeds at its fourth attempt or later", attempts > 3);
            session.run.count(Counter::RetriedWrites, u64::from(is_retry || attempts > 1));
            return true;
        }
        session.next_member();
        if random.below(3) == 0 {
            return false;
        }
    }
    false
}

/// A put, a delete, or a transaction of both. None of them requests previous records.
fn draw(random: &mut RandomStream, number: u64, write_number: u64) -> Request {
    match random.below(8) {
        0 => Request::DeleteRange(delete(random)),
        1 | 2 => {
            let mut ops: Vec<pb::RequestOp> = Vec::new();
            for key in KEYS.iter().take(1 + random.below(2) as usize) {
                let put = pb::PutRequest { key: key.as_bytes().to_vec().into(), ..Default::default() };
                ops.push(pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) });
            }
            let delete = pb::DeleteRangeRequest { key: b"r/3".to_vec().into(), ..Default::default() };
            let delete = pb::RequestOp { request: Some(pb::request_op::Request::RequestDeleteRange(delete)) };
            let compare = vec![sim_check::created_at(b"r/3", 0)];
            Request::Txn(pb::TxnRequest { compare, success: ops, failure: vec![delete] })
        }
        _ => {
            let key = random.pick(&KEYS).unwrap_or(&"a").as_bytes().to_vec().into();
            let value = format!("r{number}.{write_number}").into_bytes().into();
            Request::Put(pb::PutRequest { key, value, ..Default::default() })
        }
    }
}

fn delete(random: &mut RandomStream) -> pb::DeleteRangeRequest {
    let (key, range_end) = *random.pick(&[("r/1", ""), ("r/", "r0"), ("a", "")]).unwrap_or(&("r/1", ""));
    pb::DeleteRangeRequest {
        key: key.as_bytes().to_vec().into(),
        range_end: range_end.as_bytes().to_vec().into(),
        ..Default::default()
    }
}
