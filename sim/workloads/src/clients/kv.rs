//! Clients that read and write.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::generate::{Generator, Hint, Sizes, Weights, odd_keys};
use etched_testkit::{Request, Response};
use sim_check::Outcome;
use sim_world::rng::{RandomStream, chacha};
use sim_world::{NodeId, SimRuntime};
use tonic::Code;

use super::dependent::LastWrite;
use super::session::{CallOptions, Session};
use crate::run_context::RunContext;
use crate::scenario::plan::{Plan, Workload};
use crate::scenario::variation::Variation;

/// One for each member of most clusters.
const IMPATIENT_CLIENTS: u64 = 3;
/// The time after which an impatient client gives up.
const IMPATIENT_TIMEOUT: Duration = Duration::from_millis(30);

/// The operations of one client.
pub struct Load {
    /// Operations a second.
    rate: u32,
    workload: Workload,
    variations: BTreeSet<Variation>,
    max_request_bytes: usize,
}

impl Load {
    pub fn new(rate: u32, plan: &Plan) -> Self {
        let max_request_bytes = plan.cluster.max_request_bytes;
        Load { rate, workload: plan.workload, variations: plan.variations.clone(), max_request_bytes }
    }

    fn generator(&self, seed: u64, node: NodeId) -> Generator {
        let Workload { put, range, delete_range, txn, compact } = self.workload;
        let weights = Weights { put, range, delete_range, txn, compact, lease: 0, ..Weights::default() };
        let mut generator = Generator::new(chacha(seed, "workload", node.0, 0, 0), weights);
        let per_mille = |variation, chance| if self.variations.contains(&variation) { chance } else { 0 };
        generator.set_sizes(Sizes {
            long_values_per_mille: per_mille(Variation::LongValues, 60),
            max_value_bytes: self.max_request_bytes as u64,
            long_txns_per_mille: per_mille(Variation::LongTxns, 60),
        });
        if self.variations.contains(&Variation::OddKeys) {
            generator.set_keys(draw_keys(seed));
        }
        generator
    }

    /// Whether the next call goes to the same member and requires a leader. A client that left at the first sign of
    /// trouble would hardly ever ask a member that has lost its leader.
    fn insists(&self, outcome: &Outcome, has_insisted: bool, random: &mut RandomStream) -> bool {
        self.variations.contains(&Variation::RequiredLeader)
            && match outcome {
                Outcome::Response(_) => false,
                Outcome::Failure(failure) => failure.text.ends_with("no leader") && random.below(8) > 0,
                Outcome::Unknown => !has_insisted,
            }
    }

    /// Settings of the next call.
    fn call_options(&self, random: &mut RandomStream) -> CallOptions {
        let mut one_in = |calls, variation| self.variations.contains(&variation) && random.below(calls) == 0;
        CallOptions {
            // Members without a leader are rare, so that few of these calls are refused.
            requires_leader: one_in(2, Variation::RequiredLeader),
            is_streamed: one_in(4, Variation::StreamedRanges),
            deadline: one_in(4, Variation::Deadlines).then(|| random.log_uniform_ms(1, 60_000)),
            ..CallOptions::default()
        }
    }
}

/// Keys that all clients of a seed use: a few odd and a few usual ones.
fn draw_keys(seed: u64) -> Vec<Vec<u8>> {
    let mut random = RandomStream::new(seed, "keys", 0, 0, 0);
    let mut keys: Vec<Vec<u8>> = odd_keys().into_iter().filter(|_| random.below(3) == 0).collect();
    keys.extend([b"a".to_vec(), b"a/1".to_vec(), b"b".to_vec(), b"z".to_vec()]);
    keys
}

/// A client that reads and writes until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64, load: Load) {
    if load.variations.contains(&Variation::Impatient) && number <= IMPATIENT_CLIENTS {
        return run_impatiently(context, node, number, load.rate).await;
    }
    let seed = context.world.seed();
    let mut generator = load.generator(seed, node);
    let mut options = RandomStream::new(seed, "call options", node.0, 0, 0);
    let mut pace = RandomStream::new(seed, "pace", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    let mut hint = Hint { revision: 1, compact_revision: 0, leases: Vec::new() };
    let mut dependent = RandomStream::new(seed, "dependent requests", node.0, 0, 0);
    let (is_plain, may_compact) =
        (load.variations.contains(&Variation::PlainRequests), load.workload.compact > 0);
    let mut last_write: Option<LastWrite> = None;
    let mut insists = false;
    while context.goes_on().await {
        let depends_on =
            last_write.take().filter(|_| (context.clients_hop || is_plain) && dependent.below(3) > 0);
        if depends_on.is_none() {
            SimRuntime::sleep(Duration::from_micros(1 + pace.below(2_000_000 / u64::from(load.rate)))).await;
        }
        if session.connect().await.is_none() {
            continue;
        }
        hint.leases = context.leases().iter().copied().collect();
        let value = || Bytes::from(format!("{number}.{}", session.sequence()));
        let request = match depends_on {
            Some(write) if is_plain => write.plain_request(value(), may_compact, &mut dependent),
            Some(write) => write.request(value(), may_compact, &mut dependent),
            None if is_plain => {
                let key = Bytes::from(format!("a/{}", dependent.below(4)));
                Request::Put(pb::PutRequest { key, value: value(), ..Default::default() })
            }
            None => generator.request(&hint),
        };
        let mut call = load.call_options(&mut options);
        call.requires_leader |= insists;
        let Some(outcome) = session.call_with(request.clone(), call).await else {
            continue;
        };
        if let Outcome::Response(response) = &outcome {
            hint.revision = hint.revision.max(response.revision());
            last_write = LastWrite::of(&request, response);
            session.hop();
            if let (Request::Compact(request), Response::Compact(_)) = (&request, response) {
                hint.compact_revision = hint.compact_revision.max(request.revision);
            }
        }
        insists = load.insists(&outcome, insists, &mut options);
        if !insists && (is_lost(&outcome) || pace.below(50) == 0) {
            session.next_member();
        }
    }
}

/// A client that writes with a short timeout, and seldom tries another member.
async fn run_impatiently(context: RunContext, node: NodeId, number: u64, rate: u32) {
    let mut pace = RandomStream::new(context.world.seed(), "pace", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    while context.goes_on().await {
        let value = Bytes::from(format!("{number}.{}", session.sequence()));
        let put = pb::PutRequest { key: format!("impatient/{number}").into(), value, ..Default::default() };
        let options = CallOptions { timeout: IMPATIENT_TIMEOUT, ..CallOptions::default() };
        if !matches!(session.call_with(Request::Put(put), options).await, Some(Outcome::Unknown)) {
            SimRuntime::sleep(Duration::from_micros(1 + pace.below(2_000_000 / u64::from(rate)))).await;
        } else if pace.below(40) == 0 {
            session.next_member();
        } else {
            // A connection may fail at once.
            SimRuntime::sleep(Duration::from_millis(1 + pace.below(20))).await;
        }
    }
}

/// Whether the member may be unable to serve the client.
fn is_lost(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Response(_) => false,
        Outcome::Failure(failure) => failure.code == Code::Unavailable,
        Outcome::Unknown => true,
    }
}
