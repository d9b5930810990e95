//! Clients that observe elections, one stream after another, and query leaders.

use std::time::Duration;

use etched::runtime::{Either, Runtime, select, timeout};
use etched_proto::v3electionpb::LeaderRequest;
use etched_proto::v3electionpb::election_client::ElectionClient;
use sim_check::{Awaited, HeaderRevision, ObservedLeaders};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::lease_holder::{ELECTIONS, query_leader};
use super::service_response::ServiceResponse;
use super::session::Session;
use crate::run_context::RunContext;
use crate::timeline::{ClientCall, Event};

/// Time without a response after which a stream is closed: its member may be cut off.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// A client that observes elections until nothing is written any more.
pub async fn run(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "observer", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(200))).await;
        let name = *random.pick(&ELECTIONS).unwrap_or(&ELECTIONS[0]);
        // Queries go to several members, because any of them may lag behind.
        for _ in 0..random.below(8) {
            if query_leader(&mut session, name).await.is_none() || random.coin() {
                session.next_member();
            }
            SimRuntime::sleep(Duration::from_millis(random.below(100))).await;
        }
        observe(&mut session, &mut random, name).await;
    }
    // The last round of lease holders uses this election.
    while !context.is_finished() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(50))).await;
        observe(&mut session, &mut random, ELECTIONS[0]).await;
    }
}

/// The same after the faults. An election may have no leader for some time. Two such times must end within the
/// time that the cluster has to recover.
const LAST_IDLE_TIMEOUT: Duration = Duration::from_secs(12);

/// Waits until all events had time to arrive.
async fn finished(run: &RunContext) {
    while !run.is_finished() {
        SimRuntime::sleep(Duration::from_millis(200)).await;
    }
}

/// Observes an election on one stream.
async fn observe(session: &mut Session, random: &mut RandomStream, name: &str) {
    let Some(channel) = session.connect().await else { return };
    let mut client = ElectionClient::new(channel);
    let request = LeaderRequest { name: name.as_bytes().to_vec().into() };
    let run = session.run.clone();
    let op = session.next_op();
    let call = || ClientCall::new(format!("observe {name}")).with_queue(name.as_bytes());
    run.record(|| Event::Call { op, member: session.member(), call: call() });
    let mut recipient = session.recipient();
    let awaited = Awaited::Leader { name: name.as_bytes().to_vec(), seen: 0 };
    let expected = run.expect(session.client, session.member(), awaited);
    let Some(Ok(response)) = timeout::<SimRuntime, _>(IDLE_TIMEOUT, client.observe(request)).await else {
        return session.next_member();
    };
    let mut stream = response.into_inner();
    let mut followed = ObservedLeaders::new(name.as_bytes());
    let is_last = run.is_over();
    let idle_timeout = if is_last { LAST_IDLE_TIMEOUT } else { IDLE_TIMEOUT };
    let mut left = 1 + random.below(40);
    while if is_last { !run.is_finished() } else { left > 0 && !run.is_over() } {
        left = left.saturating_sub(1);
        let next = timeout::<SimRuntime, _>(idle_timeout, stream.message());
        let Either::First(Some(Ok(Some(response)))) = select(next, finished(&run)).await else { break };
        run.record(|| Event::Return { op, end: response.end() });
        let header = response.header.as_ref();
        run.check(|checks| checks.on_header(&recipient, header, HeaderRevision::Current));
        recipient.advance(header);
        let revision = header.map_or(0, |header| header.revision);
        let kv = response.kv.unwrap_or_default();
        run.checks().on_observed(expected.request, kv.mod_revision);
        run.check(|checks| checks.on_observe_response(&mut followed, &kv, revision));
    }
    if random.coin() {
        session.next_member();
    }
}
