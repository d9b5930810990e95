//! A client that writes until there is no space, then deletes its keys, compacts, and goes on. Nobody ends the alarm for
//! it.

use std::time::Duration;

use bytes::Bytes;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_check::{NO_SPACE, Outcome};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::session::Session;
use crate::counters::Counter;
use crate::run_context::RunContext;

/// Size of most values. A few are ten times as large.
const VALUE_BYTES: u64 = 4000;
/// Time between two writes.
const PAUSE: Duration = Duration::from_millis(20);

/// A client that fills the quota again and again until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "space filler", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    let prefix = format!("fill/{number}/");
    while !context.is_over() {
        SimRuntime::sleep(PAUSE).await;
        let factor = if random.below(20) == 0 { 10 } else { 1 };
        let value = Bytes::from(vec![b'f'; (factor * random.between(1, VALUE_BYTES)) as usize]);
        let key = Bytes::from(format!("{prefix}{}", random.below(100)));
        let put = Request::Put(pb::PutRequest { key, value, ..Default::default() });
        match session.call(put).await {
            Some(Outcome::Failure(failure)) if failure.text == NO_SPACE => {
                context.count(Counter::RefusalsForSpace, 1);
                make_space(&mut session, &prefix, &mut random).await;
            }
            Some(Outcome::Response(_)) => session.hop(),
            _ => session.next_member(),
        }
    }
    // The last writes may have used the quota up.
    while !make_space(&mut session, &prefix, &mut random).await && !context.is_broken() {
        SimRuntime::sleep(PAUSE).await;
    }
}

/// Deletes the client's keys, and compacts if nobody else does. Both must be possible without space. Returns whether
/// both are done.
async fn make_space(session: &mut Session, prefix: &str, random: &mut RandomStream) -> bool {
    let mut end = prefix.as_bytes().to_vec();
    end.pop();
    end.push(b'0');
    let delete = pb::DeleteRangeRequest {
        key: Bytes::from(prefix.to_owned()),
        range_end: Bytes::from(end),
        ..Default::default()
    };
    let Some(Outcome::Response(deleted)) = session.call(Request::DeleteRange(delete)).await else {
        session.next_member();
        return false;
    };
    if random.coin() {
        session.next_member();
    }
    let compact = pb::CompactionRequest { revision: deleted.revision(), physical: false };
    // Another client may have compacted further.
    match session.call(Request::Compact(compact)).await {
        Some(Outcome::Response(_)) => true,
        Some(Outcome::Failure(failure)) => failure.text.ends_with("has been compacted"),
        _ => false,
    }
}
