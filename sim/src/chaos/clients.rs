//! Clients that read and write, with the requests of the simulated ones.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Runtime, timeout};
use etched_testkit::generate::{Generator, Hint, Weights};
use etched_testkit::{Request, Response};
use sim_check::{OpId, Outcome};
use sim_workloads::clients::session::{CALL_TIMEOUT, Metadata, outcome_of, send};
use sim_workloads::clients::transport::Channel;
use sim_workloads::history_file::Entry;
use sim_workloads::scenario::plan::Workload;
use sim_world::rng::{RandomStream, chacha};
use tonic::Code;

use super::context::{ChaosRun, Connection};

/// Sends `rate` requests a second on average, until the run is over.
pub async fn run(run: ChaosRun, seed: u64, number: u64, rate: u32, workload: Workload) {
    let Workload { put, range, delete_range, txn, compact } = workload;
    let weights = Weights { put, range, delete_range, txn, compact, lease: 4, ..Weights::default() };
    let mut generator = Generator::new(chacha(seed, "chaos workload", number as u32, 0, 0), weights);
    let mut pace = RandomStream::new(seed, "chaos pace", number as u32, 0, 0);
    let mut hint = Hint { revision: 1, compact_revision: 0, leases: Vec::new() };
    let members: Vec<u32> = run.processes.numbers().collect();
    let (mut member, mut sequence, mut channel) = (number as usize, 0, None);
    while !run.is_over() {
        OsRuntime::sleep(Duration::from_micros(1 + pace.below(2_000_000 / u64::from(rate)))).await;
        let number_of_member = members[member % members.len()];
        if channel.is_none() {
            channel = run.connect(number_of_member).await;
        }
        let Some(connection) = channel.clone() else {
            member += 1;
            continue;
        };
        sequence += 1;
        let op = number << 32 | sequence;
        let request = generator.request(&hint);
        let outcome = call(&run, connection, op, number_of_member, &request, CALL_TIMEOUT).await;
        learn(&mut hint, &request, &outcome);
        if outcome.is_unknown() || pace.below(50) == 0 {
            (member, channel) = (member + 1, None);
        }
    }
}

/// Sends one request and records it in the history.
pub async fn call(
    run: &ChaosRun,
    connection: Connection,
    op: OpId,
    member: u32,
    request: &Request,
    limit: Duration,
) -> Outcome {
    run.record(Entry::Call { op, member, request: request.clone() });
    let metadata = Metadata::new(op).token(connection.token.as_deref());
    let response = send(Channel::Grpc(connection.channel), request.clone(), false, &metadata);
    let outcome = match timeout::<OsRuntime, _>(limit, response).await {
        Some(Ok(response)) => Outcome::Response(response),
        // The token has expired. The model has no users, and the next connection logs in again.
        Some(Err(status)) if status.code() == Code::Unauthenticated => Outcome::Unknown,
        Some(Err(status)) => outcome_of(&status),
        None => Outcome::Unknown,
    };
    run.record(Entry::Return { op, outcome: outcome.clone() });
    outcome
}

/// Later requests hit revisions and leases that exist.
fn learn(hint: &mut Hint, request: &Request, outcome: &Outcome) {
    let Outcome::Response(response) = outcome else { return };
    hint.revision = hint.revision.max(response.revision());
    match (request, response) {
        (Request::Compact(request), _) => {
            hint.compact_revision = hint.compact_revision.max(request.revision);
        }
        (_, Response::LeaseGrant(grant)) => {
            hint.leases.push(grant.id);
            let spare = hint.leases.len().saturating_sub(8);
            hint.leases.drain(..spare);
        }
        _ => {}
    }
}
