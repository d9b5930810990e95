//! The clients that probe a cluster after the faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_check::{Outcome, Violation};
use sim_workloads::clients::session::{CallOptions, Session};
use sim_workloads::clients::watcher::WINDOW_BYTES;
use sim_workloads::clients::watcher::stream::{WatchStream, connect};
use sim_workloads::cluster::Cluster;
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::plan::Plan;
use sim_world::{NodeId, SimRuntime};

/// Client number of the prober, above all others.
const PROBER: u64 = 999;
/// Time in which a watch at each member must catch up and receive progress notifications.
pub const PROGRESS_LIMIT: Duration = Duration::from_secs(15);
/// Longest attempt to probe one watch.
const WATCH_TIMEOUT: Duration = Duration::from_secs(4);

/// Longest wait for the watch that is open during the last stop.
const IDLE_WATCH_TIMEOUT: Duration = Duration::from_secs(2);

/// The size of the value that must be replicated in time. A long route has as much bandwidth as a short one.
pub fn probe_bytes(plan: &Plan) -> usize {
    let fitting = (plan.cluster.max_request_bytes * 3 / 4).min(plan.cluster.quota_bytes as usize / 20);
    if plan.routes.is_empty() { 5 } else { fitting.min(200_000) }
}

/// Sends one put of `value_bytes` and one linearizable read, each until it is answered.
pub async fn probe_kv(run: &RunContext, node: NodeId, value_bytes: usize) {
    let mut session = Session::new(run, node, PROBER);
    let key = Bytes::from_static(b"probe");
    let put = Request::Put(pb::PutRequest {
        key: key.clone(),
        value: vec![b'p'; value_bytes].into(),
        ..Default::default()
    });
    let range = Request::Range(pb::RangeRequest { key, ..Default::default() });
    // A write may wait for the sync in progress, and then for its own.
    let timeout = Duration::from_secs(2).max(Duration::from_nanos(2 * run.timing.sync_ns));
    for request in [put, range] {
        loop {
            let options = CallOptions { timeout, ..CallOptions::default() };
            match session.call_with(request.clone(), options).await {
                Some(Outcome::Response(_)) => break,
                Some(_) => session.next_member(),
                None => SimRuntime::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

/// Watches the whole history at each member. The watch must catch up and receive progress notifications, on
/// request (etcd:W19) and periodically (etcd:W18).
pub async fn probe_watches(run: &RunContext, cluster: &Cluster, node: NodeId, limit: Duration) {
    let had_auth = run.checks().permissions().counts().changes > 0;
    let mut stream = PROBER << 32;
    for member in &run.members {
        let deadline = || run.world.now_ns() + limit.as_nanos() as u64;
        let mut deadline_ns = deadline();
        // A damaged member may refuse to start at any time.
        while cluster.usable().contains(member) {
            // A lagging member may not have applied the end of authentication yet.
            let has_auth = || cluster.node(*member).is_none_or(|open| open.inspect().auth().is_enabled());
            if had_auth && has_auth() {
                SimRuntime::sleep(Duration::from_millis(50)).await;
                continue;
            }
            stream += 1;
            let revision = run.checks().revision();
            let probe = receives_progress(run, node, *member, stream);
            let is_served = timeout::<SimRuntime, _>(WATCH_TIMEOUT, probe).await == Some(true);
            run.checks().on_watch_stream_end(stream);
            if is_served || run.is_broken() {
                break;
            }
            // A removed member cannot serve before the operator has added it. Nor does a watch get periodic progress
            // while the last clients still cause events. `cluster:liveness` limits both times.
            if cluster.is_retired(*member) || run.checks().revision() > revision {
                deadline_ns = deadline();
            }
            if run.world.now_ns() > deadline_ns {
                let message = format!("a watch at member {member} received no progress after the faults");
                return run.judge(Err(Violation::new("watch:progress", message)));
            }
            SimRuntime::sleep(Duration::from_millis(200)).await;
        }
    }
}

/// Whether a watch receives both kinds of progress notifications at the newest revision or later.
async fn receives_progress(run: &RunContext, node: NodeId, member: NodeId, number: u64) -> bool {
    let Some(channel) = connect(run, node, member, WINDOW_BYTES).await else { return false };
    let (revision, compact_revision) = {
        let checks = run.checks();
        (checks.revision(), checks.history().model().compact_revision())
    };
    let create = pb::WatchCreateRequest {
        key: b"\0".as_slice().into(),
        range_end: b"\0".as_slice().into(),
        start_revision: compact_revision.max(1),
        progress_notify: true,
        ..Default::default()
    };
    let opened = WatchStream::open(run, node, member, channel, number, vec![create], false).await;
    let Ok(mut stream) = opened else {
        return false;
    };
    let (mut on_request, mut periodic) = (false, false);
    while !(on_request && periodic) {
        let Ok(response) = stream.next().await else { return false };
        let Some(response) = response else {
            stream.request_progress();
            continue;
        };
        if response.canceled {
            return false;
        }
        let header = response.header.as_ref().map_or(0, |header| header.revision);
        if response.events.is_empty() && !response.created && header >= revision {
            *if response.watch_id == -1 { &mut on_request } else { &mut periodic } = true;
        }
    }
    true
}

/// Stops one member gracefully. It must end soon, although a client keeps a watch without events open.
pub async fn probe_stop(run: &RunContext, cluster: &Cluster) -> Result<(), Violation> {
    let (world, members) = (&run.world, cluster.usable());
    let Some(member) = world.stream("last stop", 0).pick(&members).copied() else { return Ok(()) };
    let (watcher, is_open) = (world.add_node("idle watcher"), Arc::new(AtomicBool::new(false)));
    world.start(watcher, keep_idle_watch(run.clone(), watcher, member, is_open.clone()));
    let mut wait = Wait::new(run, IDLE_WATCH_TIMEOUT);
    while !is_open.load(Ordering::Relaxed) && wait.next().await {}
    cluster.start_at(member, u64::MAX);
    run.checks().on_stop(member.0);
    cluster.stop(member);
    let limit = Duration::from_nanos(run.timing.exit_ns());
    let mut wait = Wait::new(run, limit);
    while world.is_alive(member) {
        if !wait.next().await {
            let message = format!("{member} still runs {} ms after its stop", limit.as_millis());
            return Err(Violation::new("cluster:graceful-stop", message));
        }
    }
    Ok(())
}

async fn keep_idle_watch(run: RunContext, node: NodeId, member: NodeId, is_open: Arc<AtomicBool>) {
    let Some(channel) = connect(&run, node, member, WINDOW_BYTES).await else { return };
    let create = pb::WatchCreateRequest { key: b"idle".as_slice().into(), ..Default::default() };
    let number = (PROBER + 1) << 32;
    let opened = WatchStream::open(&run, node, member, channel, number, vec![create], false).await;
    let Ok(mut stream) = opened else { return };
    while let Ok(response) = stream.next().await {
        is_open.fetch_or(response.is_some_and(|response| response.created), Ordering::Relaxed);
    }
    run.checks().on_watch_stream_end(number);
}

/// Short sleeps up to a time limit.
struct Wait<'a> {
    run: &'a RunContext,
    until_ns: u64,
}

impl<'a> Wait<'a> {
    fn new(run: &'a RunContext, limit: Duration) -> Self {
        Wait { run, until_ns: run.world.now_ns() + limit.as_nanos() as u64 }
    }

    /// Sleeps. False after the time limit.
    async fn next(&mut self) -> bool {
        self.run.world.sleep(Duration::from_millis(5)).await;
        self.run.world.now_ns() < self.until_ns
    }
}
