//! The lease keepers of three members, on the real replicated state and a model of Raft.
//!
//! The input sends requests, changes the leader, pauses members, and holds up the quorum or a member's apply. No lease
//! may end before what its client was told (`promises`). After the faults, every keep-alive has its answer, a session
//! stays out of the log, and all leases expire.

mod cluster;
mod promises;

use std::time::Duration;

use cluster::{Cluster, MEMBERS};
use etched::types::limits::DELEGATION_LEVEL;
use etched::types::{Command, LeaseId};

use super::Input;

/// Steps of one input, at most.
const MAX_STEPS: usize = 150;
/// Few, so that an ID is often granted again.
const LEASES: [LeaseId; 5] = [1, 2, 3, 4, -5];
const TTLS: [i64; 4] = [1, 2, 3, 8];
const FAULT_MS: [u64; 6] = [30, 300, 800, 1500, 4000, 8000];

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// One input: step after step, and then no more faults.
pub fn run(data: &[u8]) {
    let mut cluster = Cluster::new(Input::new(data));
    if cluster.input.below(4) > 0 {
        cluster.append(Command::RaiseLevel(DELEGATION_LEVEL));
    }
    for _ in 0..MAX_STEPS {
        if cluster.input.is_empty() {
            break;
        }
        step(&mut cluster);
    }
    cluster.calm_down();
    cluster.append(Command::RaiseLevel(DELEGATION_LEVEL));
    cluster.run_for(ms(3000));
    cluster.promises.assert_all_answered();
    keep_a_session(&mut cluster);
    cluster.run_for(ms(10_000));
    cluster.assert_idle();
}

fn step(cluster: &mut Cluster<'_>) {
    let input = &mut cluster.input;
    let (kind, lease, member) = (input.below(32), input.pick(&LEASES), input.below(2 * MEMBERS));
    let member = if member < MEMBERS { member } else { cluster.leader() };
    let input = &mut cluster.input;
    match kind {
        0..4 => {
            let ttl = input.pick(&TTLS);
            cluster.append(Command::LeaseGrant { id: lease, ttl });
        }
        4 => cluster.append(Command::LeaseRevoke { id: lease }),
        5 => cluster.append(Command::RaiseLevel(DELEGATION_LEVEL)),
        6..13 => cluster.keep_alive(member, &[lease]),
        13 => cluster.keep_alive(member, &[0, 1, 2, 3, 4, -5, 1]),
        14 => cluster.promises.abandon(lease),
        15 => cluster.elect(member),
        16 => cluster.latency_ms = input.pick(&[0, 1, 1, 20, 150, 700]),
        17..20 => {
            let time = ms(input.pick(&FAULT_MS));
            [Cluster::pause, Cluster::lose_quorum, Cluster::hold_up_apply][kind - 17](cluster, member, time);
        }
        _ => {
            let time_ms = input.pick(&[1, 5, 100, 400, 1200]) * (1 + input.below(256) as u64) / 128;
            cluster.run_for(ms(time_ms));
        }
    }
}

/// A client that renews after a third of its TTL gets prompt answers, and only its grant leads to a tick.
fn keep_a_session(cluster: &mut Cluster<'_>) {
    const SESSION: LeaseId = 99;
    cluster.append(Command::LeaseGrant { id: SESSION, ttl: 4 });
    cluster.run_for(ms(200));
    for _ in 0..3 {
        cluster.promises.last_delegated.clear();
        cluster.keep_alive(cluster.leader(), &[SESSION]);
        cluster.run_for(ms(50));
        cluster.promises.assert_all_answered();
        assert!(!cluster.promises.last_delegated.contains(&SESSION), "a regular keep-alive was logged");
        cluster.run_for(ms(1300));
    }
    assert!(cluster.state().leases().get(SESSION).is_some(), "a session was lost without a fault");
}

/// No faults, and streams of arbitrary steps.
pub fn seeds() -> Vec<Vec<u8>> {
    let stream = |seed: u8| {
        (0..400u16).flat_map(move |at| crc32c::crc32c(&[seed, at as u8, (at >> 8) as u8]).to_le_bytes())
    };
    std::iter::once(Vec::new()).chain((0..32).map(|seed| stream(seed).collect())).collect()
}
