//! Clients that act on the same lease, lock and keys at the same moment, through different members, in ways that no
//! polite client would mix: one renews a lease that the next revokes and a third grants again.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use etched_testkit::generate::{Generator, Hint, Weights};
use pb::request_op::Request as Op;
use sim_world::rng::{RandomStream, chacha};
use sim_world::{NodeId, SimRuntime};

use super::lock::LOCKS;
use super::{ELECTIONS, Habits, LeaseHolder};
use crate::clients::session::Session;
use crate::run_context::RunContext;

pub const COLLIDERS: u64 = 3;
const ROUND_NS: u64 = 250_000_000;
/// Rounds with the same subject.
const ROUNDS: u64 = 4;
/// Enough for their delete to count as a large one.
const KEYS: u64 = 70;
const SHORTEST_TTL_MS: u64 = 2000;

#[derive(Clone, Copy)]
enum Subject {
    Lease,
    Lock,
    Keys,
}

struct Collider {
    holder: LeaseHolder,
    generator: Generator,
}

fn key(number: u64) -> Bytes {
    format!("m/{number:02}").into()
}

/// The collider with this `position` among them. They agree on times and subjects by drawing from the same stream.
pub async fn collide(run: RunContext, node: NodeId, number: u64, position: u64, has_buggify: bool) {
    let seed = run.world.seed();
    let (random, session) =
        (RandomStream::new(seed, "collider", node.0, 0, 0), Session::new(&run, node, number));
    let habits = Habits { renews_during_queries: has_buggify, ..Habits::default() };
    let holder = LeaseHolder { session, random, habits, keep_alives: None, is_impatient: true };
    let weights = Weights { lease: 0, invalid_per_mille: 0, ..Weights::default() };
    let mut generator = Generator::new(chacha(seed, "collisions", node.0, 0, 0), weights);
    generator.set_keys([key(0), key(1), key(KEYS - 1), "m/".into(), "m0".into()].map(Vec::from).into());
    let (mut collider, mut queued) = (Collider { holder, generator }, BTreeSet::new());
    while run.goes_on().await {
        collider.holder.session.connect().await;
        let round = run.world.now_ns() / ROUND_NS + 1;
        SimRuntime::sleep(Duration::from_nanos(round * ROUND_NS - run.world.now_ns())).await;
        let mut shared = RandomStream::new(seed, "collision", 0, 0, round / ROUNDS);
        let subject = [Subject::Lease, Subject::Lock, Subject::Keys][shared.below(3) as usize];
        let foreign = run.leases().iter().nth(shared.below(6) as usize).copied();
        let lease = foreign.unwrap_or(20 + shared.below(2) as i64);
        queued.extend(foreign.filter(|_| matches!(subject, Subject::Lock)));
        if position == 0 {
            collider.set_the_scene(subject, lease, round).await;
        }
        for _ in (0..collider.holder.random.between(1, 3)).take_while(|_| !run.is_over()) {
            // The preview of a large delete begins after 10 ms.
            let least_us = if matches!(subject, Subject::Keys) { 4000 } else { 10 };
            SimRuntime::sleep(Duration::from_micros(collider.holder.random.log_uniform(least_us, 25_000)))
                .await;
            match subject {
                Subject::Lease => collider.use_lease(lease).await,
                Subject::Keys if collider.holder.random.below(4) == 0 => collider.use_lease(lease).await,
                Subject::Keys => collider.use_keys(lease).await,
                Subject::Lock => collider.use_queue(lease).await,
            }
        }
    }
    // The owner of a lease may renew it until the end, and knows nothing of this key.
    for lease in queued {
        let key = sim_check::queue_key(LOCKS[0].as_bytes(), lease).into();
        let delete = Request::DeleteRange(pb::DeleteRangeRequest { key, ..Default::default() });
        for _ in 0..10 {
            if collider.holder.call(delete.clone()).await.is_some() {
                break;
            }
            SimRuntime::sleep(Duration::from_nanos(ROUND_NS)).await;
        }
    }
}

impl Collider {
    /// Grants the lease, or writes many keys in one round and deletes them in the next.
    async fn set_the_scene(&mut self, subject: Subject, id: i64, round: u64) {
        if round.is_multiple_of(2) {
            self.holder.grant_as(id).await;
        }
        let random = &mut self.holder.random;
        let txn = |ops: Vec<Op>| {
            let success = ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect();
            Request::Txn(pb::TxnRequest { success, ..Default::default() })
        };
        let put = |key, lease| {
            Op::RequestPut(pb::PutRequest {
                key,
                lease,
                value: round.to_string().into(),
                ..Default::default()
            })
        };
        let delete = pb::DeleteRangeRequest {
            key: key(random.below(2)),
            range_end: "m0".into(),
            prev_kv: random.coin(),
        };
        let request = match random.below(4) {
            _ if !matches!(subject, Subject::Keys) => return,
            choice if round.is_multiple_of(2) => txn((0..KEYS)
                .map(|number| put(key(number), if choice == 0 || number == choice { 0 } else { id }))
                .collect()),
            0 => Request::LeaseRevoke(pb::LeaseRevokeRequest { id }),
            1 => txn(vec![Op::RequestDeleteRange(delete), put("m/".into(), 0)]),
            _ => Request::DeleteRange(delete),
        };
        self.holder.call(request).await;
    }

    async fn use_lease(&mut self, id: i64) {
        let holder = &mut self.holder;
        match holder.random.below(9) {
            0 | 1 => drop(holder.grant_as(id).await),
            2 => {
                holder.revoke(id).await;
                // The leader may apply the revoke later than this member.
                for _ in 0..2 {
                    holder.keep_alive(id).await;
                }
            }
            3 | 4 => holder.keep_alive(id).await,
            5 => holder.time_to_live(id).await,
            6 => holder.list().await,
            7 => holder.attach(id).await,
            _ => self.use_keys(id).await,
        }
    }

    async fn use_keys(&mut self, lease: i64) {
        let hint = {
            let checks = self.holder.session.run.checks();
            Hint {
                revision: checks.revision(),
                compact_revision: checks.history().model().compact_revision(),
                leases: vec![lease],
            }
        };
        self.holder.call(self.generator.request(&hint)).await;
    }

    /// Queues with a lease that others use too, and changes or deletes their keys.
    async fn use_queue(&mut self, lease: i64) {
        let holder = &mut self.holder;
        let name = if holder.random.below(3) == 0 { ELECTIONS[0] } else { LOCKS[0] };
        let key = Bytes::from(sim_check::queue_key(name.as_bytes(), lease));
        match holder.random.below(8) {
            0..=2 => drop(holder.take_lock(LOCKS[0], lease, SHORTEST_TTL_MS).await),
            3 => holder.unlock(&key).await,
            4 => {
                holder
                    .call(Request::Put(pb::PutRequest {
                        key,
                        lease,
                        ignore_value: true,
                        ..Default::default()
                    }))
                    .await;
            }
            5 => {
                let revision = holder.session.run.checks().revision();
                holder.call(Request::Compact(pb::CompactionRequest { revision, physical: false })).await;
            }
            _ => self.use_lease(lease).await,
        }
    }
}
