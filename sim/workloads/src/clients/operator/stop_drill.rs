//! An operator who stops one member after the other in a cluster without faults. Around each stop, witnesses keep
//! requests in flight at all members, and streams and waiting calls open at the one that stops.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::v3electionpb::CampaignRequest;
use etched_proto::v3electionpb::election_client::ElectionClient;
use etched_proto::v3lockpb::LockRequest;
use etched_proto::v3lockpb::lock_client::LockClient;
use etched_testkit::{Request, Response};
use futures_util::future::{join, join_all, join3, join4};
use sim_check::graceful_stop::{Waiter, WitnessedCall, WitnessedStop};
use sim_check::{Checked, Outcome, Timing, Violation};
use sim_world::rng::{Latency, RandomStream};
use sim_world::{Cause, DiskFaults, NodeId, SimRuntime};
use tonic::Status;

use crate::clients::session::{Metadata, Session};
use crate::cluster::Cluster;
use crate::counters::Counter;
use crate::idle_streams;
use crate::run_context::RunContext;
use crate::scenario::plan::NetworkProfile;

/// Client number of the first witness, above those of the scenario's clients.
const FIRST_WITNESS: u64 = 800;
/// Most writers at the stopping member, whose own witness only reads.
const EXTRA_WITNESSES: usize = 2;
/// A sync or message of a member that lags behind the others.
const LAG: Latency = Latency::uniform_us(10_000, 15_000);
/// What that member may add to a request.
const LAG_NS: u64 = 200_000_000;
const LOCK: &str = "stop/lock";
const ELECTION: &str = "stop/election";
const POLL: Duration = Duration::from_millis(1);
/// Longer than all timeouts of a stop together.
const PATIENCE: Duration = Duration::from_secs(30);

struct Drill {
    run: RunContext,
    cluster: Cluster,
    machine: NodeId,
    /// The usual delay of a link.
    latency: Latency,
    random: RandomStream,
    session: Session,
    witnesses: Vec<Session>,
}

/// Stops and restarts members until the run is over, mostly the leader.
pub async fn run(run: RunContext, node: NodeId, number: u64, cluster: Cluster, network: NetworkProfile) {
    let members = run.members.len();
    let witnesses = (FIRST_WITNESS..)
        .take(members + EXTRA_WITNESSES)
        .map(|client| Session::new(&run, node, client))
        .collect();
    let (random, session) = (run.world.stream("stop drill", 0), Session::new(&run, node, number));
    let mut drill = Drill {
        run: run.clone(),
        cluster,
        machine: node,
        latency: network.latency(),
        random,
        session,
        witnesses,
    };
    for member in 0..members {
        drill.write_through(member).await;
    }
    loop {
        SimRuntime::sleep(Duration::from_millis(100 + drill.random.below(400))).await;
        // The end of the run starts all members, so a stop must be over by then.
        if run.is_broken() || run.world.now_ns() + 2 * (run.timing.exit_ns() + LAG_NS) >= run.until_ns {
            return;
        }
        let leader = run.members.iter().position(|member| Some(*member) == drill.cluster.leader());
        let any = drill.random.below(members as u64) as usize;
        let member = leader.filter(|_| drill.random.coin()).unwrap_or(any);
        let checked = timeout::<SimRuntime, _>(PATIENCE, drill.round(member)).await.flatten();
        run.judge(checked.unwrap_or_else(|| {
            let message = format!("{} did not serve, stop and serve again", run.members[member]);
            Err(Violation::new("cluster:graceful-stop", message))
        }));
    }
}

impl Drill {
    /// Stops the member with this index and starts it again. `None` if it does not serve before the stop.
    async fn round(&mut self, member: usize) -> Option<Checked> {
        self.session.use_member(member);
        let grant = Request::LeaseGrant(pb::LeaseGrantRequest { ttl: 20, id: 0 });
        let Outcome::Response(Response::LeaseGrant(lease)) = self.session.call(grant).await? else {
            return None;
        };
        for name in [LOCK, ELECTION] {
            self.session.call(put(format!("{name}/owner"))).await?;
        }
        let timing = self.draw_lag(self.run.members[member]);
        let (stop, revision) = self.stop(member, lease.id).await?;
        self.run.world.net().set_latency_all(self.latency);
        self.run.world.disk(self.run.members[member]).end_faults();
        self.run.count(Counter::GracefulStops, 1);
        self.run.count(
            Counter::StoppedWaiters,
            stop.waiters.iter().filter(|waiter| waiter.was_stopped()).count() as u64,
        );
        if let Err(violation) = stop.check(timing) {
            return Some(Err(violation));
        }
        if let Err(what) = self.restart(member, revision).await {
            return Some(Err(stop.violation(&what)));
        }
        self.session.call(Request::LeaseRevoke(pb::LeaseRevokeRequest { id: lease.id })).await?;
        Some(Ok(()))
    }

    /// In half of the rounds, slows the disk of `stopping` or a link to it down a little. Returns the round's timing.
    fn draw_lag(&mut self, stopping: NodeId) -> Timing {
        let other = self.random.pick(&self.run.members).copied().filter(|other| *other != stopping);
        match (self.random.below(4), other) {
            (0, _) => {
                self.run.world.disk(stopping).set_faults(DiskFaults { sync: LAG, ..DiskFaults::default() })
            }
            (1, Some(other)) => self.run.world.net().set_latency(other, stopping, LAG),
            _ => return self.run.timing,
        }
        Timing { backlog_ns: self.run.timing.backlog_ns + LAG_NS, ..self.run.timing }
    }

    /// What the witnesses saw of a stop, and the last revision of the member.
    async fn stop(&mut self, member: usize, lease: i64) -> Option<(WitnessedStop, i64)> {
        let (run, node) = (&self.run, self.run.members[member]);
        let channel = idle_streams::connect(&run.world, self.machine, node).await?;
        let signal_ns = run.world.now_ns() + 2 * run.timing.delay_ns();
        let mut calls = Vec::new();
        // With few writers the member is drained at once, while reads wait and further writes are on the way.
        let writers = self.random.below(1 + EXTRA_WITNESSES as u64) as usize;
        for (at, witness) in self.witnesses.iter_mut().take(run.members.len() + writers).enumerate() {
            witness.use_member(if at < run.members.len() { at } else { member });
            calls.push(witness_calls(witness, node, signal_ns, at != member));
        }
        let streams = join3(
            idle_streams::watch(channel.clone()),
            idle_streams::reports_not_serving(channel.clone()),
            idle_streams::keep_alive(channel),
        );
        let (has_waiters, session) = (self.random.coin(), &mut self.session);
        let waits = async { if has_waiters { wait_in_queues(session, lease).await } else { Vec::new() } };
        let ((exit_ns, revision), calls, (watch_end, reported_not_serving, _), ends) =
            join4(signal(run, &self.cluster, node, signal_ns), join_all(calls), streams, waits).await;
        let waiter = |(name, end)| {
            let key = format!("{name}/{lease:x}");
            let checks = run.checks();
            let is_queued =
                checks.history().model().keys_of(lease, checks.revision()).any(|own| own == key.as_bytes());
            Waiter { key, end, is_queued }
        };
        let now = run.circumstances();
        let led_at_exit = |id| now.life(id).is_some_and(|life| now.has_led_since(id, life.exited_ns));
        let kept_leadership = run.members.len() > 1 && now.id_of(node.0).is_some_and(led_at_exit);
        let (calls, waiters) = (calls.concat(), ends.into_iter().map(waiter).collect());
        Some((
            WitnessedStop {
                member: node.0,
                signal_ns,
                exit_ns,
                kept_leadership,
                calls,
                waiters,
                watch_end,
                reported_not_serving,
            },
            revision,
        ))
    }

    /// Turns the machine off and on. The member must have `revision` from its own disk, and serve again soon.
    async fn restart(&mut self, member: usize, revision: i64) -> Result<(), String> {
        let (node, began_ns) = (self.run.members[member], self.run.world.now_ns());
        self.run.world.power_cut(node);
        self.cluster.start_at(node, 0);
        let recovered = loop {
            SimRuntime::sleep(POLL).await;
            if let Some(open) = self.cluster.node(node) {
                break open.inspect().revision();
            }
        };
        if recovered < revision {
            return Err(format!("restarted at revision {recovered}, although it had applied {revision}"));
        }
        self.write_through(member).await;
        self.run.checks().on_node_health(self.run.world.now_ns(), node.0, true);
        // A single member waits for an election, any other for the leader to dial it again.
        let limit_ns = 1_000_000_000 + 2 * (self.run.timing.election_ns + self.run.timing.delay_ns());
        match self.run.world.now_ns() - began_ns {
            took_ns if took_ns > limit_ns => Err(format!("took {} ms to serve again", took_ns / 1_000_000)),
            _ => Ok(()),
        }
    }

    /// Waits until the member with this index serves a write.
    async fn write_through(&mut self, member: usize) {
        while !self.run.is_broken() {
            self.session.use_member(member);
            if let Some(Outcome::Response(_)) = self.session.call(put("stop/ready".to_owned())).await {
                return;
            }
            SimRuntime::sleep(20 * POLL).await;
        }
    }
}

fn put(key: String) -> Request {
    Request::Put(pb::PutRequest { key: key.into(), ..Default::default() })
}

async fn sleep_until(run: &RunContext, time_ns: u64) {
    SimRuntime::sleep(Duration::from_nanos(time_ns.saturating_sub(run.world.now_ns()))).await;
}

/// Stops `node` at `signal_ns`. Returns the time that it takes to exit cleanly, and its last revision.
async fn signal(run: &RunContext, cluster: &Cluster, node: NodeId, signal_ns: u64) -> (Option<u64>, i64) {
    sleep_until(run, signal_ns).await;
    run.checks().on_node_health(signal_ns, node.0, false);
    run.checks().on_stop(node.0);
    cluster.start_at(node, u64::MAX);
    cluster.stop(node);
    let mut revision = 0;
    while let Some(newest) = cluster.node(node).map(|open| open.inspect().revision()) {
        revision = newest;
        SimRuntime::sleep(POLL).await;
    }
    let death = run.world.deaths().into_iter().rfind(|death| death.node == node);
    (
        death
            .filter(|death| death.cause == Cause::Exited)
            .map(|death| death.time_ns.saturating_sub(signal_ns)),
        revision,
    )
}

/// Writes and reads from just before the signal until `stopping` has exited or a call fails.
async fn witness_calls(
    session: &mut Session,
    stopping: NodeId,
    signal_ns: u64,
    writes: bool,
) -> Vec<WitnessedCall> {
    let (run, member) = (session.run.clone(), session.member().0);
    let key = format!("stop/witness/{}", session.client);
    session.connect().await;
    sleep_until(&run, signal_ns - run.timing.delay_ns() / 4).await;
    let mut calls = Vec::new();
    loop {
        let (sent_ns, is_last) = (run.world.now_ns(), !run.world.is_alive(stopping));
        let is_write = writes && !(session.sequence() + session.client).is_multiple_of(3);
        let read = || Request::Range(pb::RangeRequest { key: key.clone().into(), ..Default::default() });
        let outcome =
            session.call(if is_write { put(key.clone()) } else { read() }).await.unwrap_or(Outcome::Unknown);
        let has_failed = !matches!(outcome, Outcome::Response(_));
        let met_snapshot = has_failed && {
            let now = run.circumstances();
            now.id_of(member).and_then(|id| now.life(id)).is_some_and(|life| life.snapshot_ns > sent_ns)
        };
        calls.push(WitnessedCall {
            met_snapshot,
            member,
            is_write,
            sent_ns,
            took_ns: run.world.now_ns() - sent_ns,
            outcome,
        });
        if sent_ns > signal_ns + run.timing.delay_ns() {
            // The handover is past, and more load would only slow the simulation down.
            SimRuntime::sleep(20 * POLL).await;
        }
        if is_last || has_failed || sent_ns > signal_ns + run.timing.exit_ns() {
            return calls;
        }
    }
}

/// Waits for the lock and campaigns in the election. Returns how both calls end.
async fn wait_in_queues(session: &mut Session, lease: i64) -> Vec<(&'static str, Result<(), Status>)> {
    let Some(channel) = session.connect().await else { return Vec::new() };
    let (ops, run) = ([session.next_op(), session.next_op()], &session.run);
    run.checks().on_lock_call(ops[0], session.client, LOCK.as_bytes(), lease);
    run.checks().on_campaign_call(ops[1], session.client, ELECTION.as_bytes(), lease, b"next");
    let lock = Metadata::new(ops[0]).request(LockRequest { name: LOCK.into(), lease });
    let campaign =
        Metadata::new(ops[1]).request(CampaignRequest { name: ELECTION.into(), lease, value: "next".into() });
    let (mut locks, mut elections) = (LockClient::new(channel.clone()), ElectionClient::new(channel));
    let (locked, elected) = join(locks.lock(lock), elections.campaign(campaign)).await;
    for op in ops {
        run.check(|checks| checks.on_return(op, Outcome::Unknown));
    }
    vec![(LOCK, locked.map(drop)), (ELECTION, elected.map(drop))]
}
