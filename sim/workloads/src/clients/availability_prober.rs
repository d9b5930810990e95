//! Clients that write to one member each whenever no other client has for a while. They show whether a healthy majority
//! serves. While a request there is late they write more often, to show whether that one was left behind.

use std::time::Duration;

use bytes::Bytes;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_world::{NodeId, SimRuntime};

use super::auth_user::Root;
use crate::run_context::RunContext;

/// Pause after an attempt.
const RETRY: Duration = Duration::from_millis(250);
/// The same while a request is late.
const SHORT_RETRY: Duration = Duration::from_millis(80);
/// Time after which a prober tries again, without the delays of the run.
const TIMEOUT: Duration = Duration::from_millis(1000);

/// Probes the member with this index until the run is over. `rate` is that of the other clients: a quiet scenario
/// stays quiet as long as its members serve.
pub async fn run(context: RunContext, node: NodeId, number: u64, member: usize, rate: u32) {
    let interval_ns = 5_000_000_000 / u64::from(rate.clamp(1, 10));
    let (world, probed) = (&context.world, context.members[member].0);
    let timeout = TIMEOUT + Duration::from_nanos(context.timing.delay_ns());
    let mut root = Root::new(&context, node, number);
    while !context.is_over() {
        let served_ns = context.checks().last_served_ns(probed);
        let is_late = context.checks().has_late_request(world.now_ns(), probed);
        if is_late || served_ns.is_none_or(|served_ns| world.now_ns() >= served_ns + interval_ns) {
            context.checks().on_probe(world.now_ns(), probed);
            let key = Bytes::from(format!("available/{member}"));
            let put = Request::Put(pb::PutRequest { key, ..Default::default() });
            if let Some(outcome) = root.call_at(member, put, timeout).await {
                context.checks().on_probe_end(world.now_ns(), probed, &outcome);
            }
        }
        if context.checks().last_served_ns(probed) != served_ns {
            context.goes_on().await;
        }
        SimRuntime::sleep(if is_late { SHORT_RETRY } else { RETRY }).await;
    }
}
