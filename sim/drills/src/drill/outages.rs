//! What a member reports and refuses while it is cut off, stops, starts or cannot reach its backup.

use etched_proto::etcdserverpb as pb;
use etched_proto::health::HealthCheckResponse;
use etched_testkit::Request;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::Version;
use sim_check::monitoring::Page;
use sim_check::{Checked, Link};
use sim_workloads::clients::monitor::Probe;
use sim_workloads::clients::transport::framed;
use sim_workloads::clients::transport::plain::{self, HttpClient, get};
use sim_workloads::cluster::METRICS_PORT;
use sim_world::DiskFaults;
use sim_world::rng::Latency;
use tonic::Code;

use super::examiner::*;
use super::spans::{SAMPLED, expect_last_span};
use super::websockets::WebSocket;

const REQUIRED: Headers<'_> = &[("hasleader", "true")];
const NO_LEADER: &str = "etcdserver: no leader";
const PENDING: &str = "etcd_server_proposals_pending";
const ACTIVE_PEERS: &str = "etcd_network_active_peers";

/// Cuts or repairs all links of the examined member to the others.
pub(super) fn set_links(it: &Examiner, link: Link) {
    let (world, own) = (&it.run.world, it.member());
    for other in it.run.members.iter().copied().filter(|node| *node != own) {
        for (from, to) in [(own, other), (other, own)] {
            if link == Link::Cut {
                world.net().block(from, to)
            } else {
                world.net().unblock(from, to)
            }
            it.run.checks().on_link_change(world.now_ns(), from.0, to.0, link);
        }
    }
}

/// etcd:M1, etcd:N5.
pub async fn isolation(it: &mut Examiner) -> Checked {
    let http = it.connect().await?;
    let required = STREAMS.map(|path| (path, start(&http, open_stream(path, REQUIRED))));
    let patient = STREAMS.map(|path| start(&http, open_stream(path, &[("grpc-timeout", "9S")])));
    let open_ms = it.random.between(100, 1100);
    pause(open_ms).await;
    set_links(it, Link::Cut);
    pause(1000 + SLACK_MS).await;
    for path in etched_proto::METHODS {
        let reply = it.wait(path, http.fetch(plain::grpc(path, REQUIRED, message(&())))).await?;
        it.expect_status(path, &reply, Code::Unavailable, NO_LEADER)?;
    }
    let local = pb::RangeRequest { serializable: true, ..range("x") };
    it.call("a serializable read", Request::Range(local), "").await?;
    time_out(it, &http).await?;
    for (path, stream) in required {
        let (reply, took_ms) = it.finish(&format!("the end of {path}"), stream).await?;
        it.expect_status(path, &reply, Code::Unavailable, NO_LEADER)?;
        // The leader counts as lost one election timeout after its last heartbeat. The third look after that ends it.
        it.expect_in(
            &format!("the ms of {path} after the cut"),
            took_ms.saturating_sub(open_ms),
            2700..4050,
        )?;
    }
    for stream in patient {
        let (reply, _) = it.finish("a deadline", stream).await?;
        it.expect_status("a stream that requires no leader", &reply, Code::DeadlineExceeded, "")?;
    }
    // A link is given up after ten seconds of silence.
    pause(open_ms + 3500).await;
    it.expect_growth(&Page::default(), &[(ACTIVE_PEERS, 0)]).await?;
    set_links(it, Link::Good);
    pause(2000).await;
    it.settle().await?;
    let reply = it.fetch(Version::HTTP_11, get("/readyz")).await?;
    it.expect("/readyz after the cut", reply.status, 200)
}

/// Requests that need a quorum, at a member without one.
async fn time_out(it: &mut Examiner, http: &HttpClient) -> Checked {
    let before = it.scrape().await?;
    let ready = start(http, get("/readyz/linearizable_read"));
    let calls = [
        start(http, plain::grpc(DELETE, &[], message(&delete("missing")))),
        start(http, plain::grpc(RANGE, &[("grpc-timeout", "1M")], message(&range("x")))),
        start(http, plain::grpc(ALARM, &[], message(&()))),
    ];
    let local = [
        ("/health", 503),
        ("/health?serializable=true", 200),
        ("/livez", 200),
        ("/readyz?exclude=linearizable_read", 200),
    ];
    for (target, status) in local {
        let reply = it.probe(Probe::Http(target.to_owned())).await?;
        it.expect(target, reply.status, status)?;
    }
    it.probe(Probe::Status).await?;
    let waiting = it.scrape().await?;
    // A leader may have one of its own.
    it.expect_in(PENDING, waiting.sum(PENDING), 1.0..=2.0)?;
    for call in calls {
        let (reply, took_ms) = it.finish("a timeout", call).await?;
        it.expect_status("a request without a quorum", &reply, Code::Unavailable, TIMED_OUT)?;
        it.expect_time("its ms", took_ms, 7000)?;
    }
    let (reply, _) = it.finish("/readyz", ready).await?;
    it.expect(
        "/readyz",
        (reply.status, reply.text()),
        (503, &format!("[-]linearizable_read failed: {TIMED_OUT}\n\n")),
    )?;
    let growth = [
        ("etcd_server_health_failures", 1),
        ("etcd_server_health_success", 1),
        ("etcd_server_slow_read_indexes_total", 3),
        ("etcd_server_read_indexes_failed_total", 0),
        (r#"etcd_server_request_duration_seconds_count{success="false",type="Range"}"#, 1),
        (r#"etcd_server_healthchecks_total{name="linearizable_read",status="error",type="readyz"}"#, 1),
        (r#"etcd_server_request_duration_seconds_count{success="false",type="DeleteRange"}"#, 1),
        (r#"grpc_server_handled_total{grpc_code="Unavailable",grpc_method="Range""#, 1),
    ];
    let after = it.expect_growth(&before, &growth).await?;
    let growth = |name| after.sum(name) - before.sum(name);
    it.expect_in("failed proposals", growth("etcd_server_proposals_failed_total"), 1.0..=2.0)?;
    let last_check = r#"etcd_server_healthcheck{name="linearizable_read",type="readyz"}"#;
    it.expect(last_check, after.get(last_check), Some(0.0))
}

/// etcd:L8. Without a quorum, no member renews a lease or tells its remaining time.
pub async fn leases(it: &mut Examiner) -> Checked {
    const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
    let (id, http) = (41, it.connect().await?);
    it.call("a grant", grant(id, 600), "").await?;
    set_links(it, Link::Cut);
    it.run.checks().on_keep_alive_call(id);
    let calls = [
        (TIME_TO_LIVE, message(&pb::LeaseTimeToLiveRequest { id, keys: false })),
        (KEEP_ALIVE, endless(framed(&pb::LeaseKeepAliveRequest { id }))),
    ];
    for (path, call) in calls.map(|(path, body)| (path, start(&http, plain::grpc(path, &[], body)))) {
        let (reply, took_ms) = it.finish(path, call).await?;
        it.expect_status(path, &reply, Code::Unavailable, TIMED_OUT)?;
        it.expect_time("its ms", took_ms, 7000)?;
    }
    set_links(it, Link::Good);
    pause(2000).await;
    it.settle().await?;
    it.call("a revocation", revoke(id), "").await
}

/// A member has 5,000 pending proposals at most. Expensive, so in few seeds.
pub async fn pending_proposals(it: &mut Examiner) -> Checked {
    if it.random.below(10) != 0 {
        return Ok(());
    }
    it.use_follower()?;
    set_links(it, Link::Cut);
    let http = it.connect().await?;
    let write = |_| http.fetch(plain::grpc(DELETE, &[], message(&delete("missing"))));
    let mut writes: FuturesUnordered<_> = (0..5001).map(write).collect();
    let first = it.wait("a refusal", writes.select_next_some()).await?;
    it.expect_status("one write too many", &first, Code::Unknown, TOO_MANY)?;
    it.expect_growth(&Page::default(), &[(PENDING, 5000)]).await?;
    // The writes end with their member, so that they need not be applied.
    it.set_healthy(it.member(), false);
    it.run.world.kill(it.member());
    it.run.members.iter().for_each(|other| _ = it.run.world.net().reset_connections(it.member(), *other));
    set_links(it, Link::Good);
    pause(2000).await;
    it.set_healthy(it.member(), true);
    Ok(())
}

/// A follower stops, and starts with a slow disk.
pub async fn restart(it: &mut Examiner) -> Checked {
    let (leader, node) = (it.use_follower()?, it.member());
    let watch = start(&it.connect().await?, open_stream(HEALTH_WATCH, &[SAMPLED]));
    let socket = WebSocket::watch(it).await?;
    pause(SLACK_MS).await;
    it.set_healthy(node, false);
    it.cluster.start_at(node, u64::MAX);
    it.run.checks().on_stop(node.0);
    it.cluster.stop(node);
    let (reply, _) = it.finish("the end of Health.Watch", watch).await?;
    let statuses = [1, 2].map(|status| framed(&HealthCheckResponse { status }));
    it.expect("the statuses of a member that stops", reply.body.to_vec(), statuses.concat())?;
    socket.expect_stop(it).await?;
    pause(1500).await;
    expect_last_span(it)?;
    it.use_member(leader);
    let page = it.expect_growth(&Page::default(), &[(ACTIVE_PEERS, 1)]).await?;
    for name in ["etcd_network_disconnected_peers_total", "etcd_network_peer_sent_failures_total"] {
        it.expect_in(name, page.sum(name), 1.0..)?;
    }
    it.use_member(node);
    let operation = Latency::uniform_us(100_000, 100_000);
    it.run.world.disk(node).set_faults(DiskFaults { operation, ..DiskFaults::default() });
    it.cluster.start_at(node, 0);
    pause(100).await;
    let http = it.connect_to(METRICS_PORT, Version::HTTP_11, 0).await?;
    for (path, status) in [("/livez", 200), ("/readyz", 503), ("/health", 503)] {
        let (reply, took_ms) = it.finish(path, start(&http, get(path))).await?;
        it.expect(&format!("{path} of a member that reads its data"), reply.status, status)?;
        it.expect_time("its ms", took_ms, 0)?;
    }
    it.run.world.disk(node).end_faults();
    pause(2000).await;
    it.set_healthy(node, true);
    Ok(())
}

/// The traffic between a follower and its leader.
pub async fn peers(it: &mut Examiner) -> Checked {
    let leader = it.use_follower()?;
    let leader = it.id_of(leader);
    pause(1100).await;
    let before = it.scrape().await?;
    it.call("a put", Request::Put(put("x", 50_000)), "").await?;
    it.call("a range", Request::Range(range("missing")), "").await?;
    pause(1100).await;
    let stages = [
        (r#"etched_request_stage_seconds_count{stage="read"#, 2),
        (r#"etched_request_stage_seconds_count{stage="commit"#, 1),
    ];
    let after = it.expect_growth(&before, &stages).await?;
    let growth = |name: &str| after.sum(name) - before.sum(name);
    for name in ["sent_bytes_total{To", "received_bytes_total{From"] {
        it.expect_in(
            name,
            growth(&format!("etcd_network_peer_{name}=\"{leader:x}\"}}")),
            50_000.0..70_000.0,
        )?;
    }
    let round_trips = |part| growth(&format!("etcd_network_peer_round_trip_time_seconds_{part}"));
    it.expect_in("the mean round trip", round_trips("sum") / round_trips("count"), 0.0002..0.005)?;
    let stage = |name| growth(&format!("etched_request_stage_seconds_sum{{stage=\"{name}\"}}"));
    it.expect_in("the time of a read index", stage("read index"), 0.0004..0.1)?;
    it.expect_in("the time to read a key", stage("read keys"), 0.0..0.0002)?;
    let unapplied =
        after.sum("etcd_server_proposals_committed_total") - after.sum("etcd_server_proposals_applied_total");
    it.expect_in("committed entries that are not applied", unapplied, -1.0..=1.0)?;
    it.expect(ACTIVE_PEERS, after.sum(ACTIVE_PEERS), 2.0)
}

/// The lag of the backup grows while the backup is out of reach, and ends afterwards.
pub async fn backup(it: &mut Examiner) -> Checked {
    const LAG: &str = "etched_backup_lag_seconds";
    const FAILURES: &str = "etched_backup_failures_total";
    let Some(backup) = it.cluster.backup().cloned() else { return Ok(()) };
    let (leader, follower) = (it.use_follower()?, it.member());
    it.use_member(leader);
    let (before, began_ms) = (caught_up(it, LAG).await?, now_ms());
    backup.set_error_ppm(1_000_000);
    for _ in 0..4 {
        it.call("a put", Request::Put(put("x", 1)), "").await?;
        pause(1000).await;
    }
    let (after, seconds) = (it.scrape().await?, (now_ms() - began_ms) as f64 / 1000.0);
    // The member knows the time of a write up to the interval of the backup.
    it.expect_in(LAG, after.sum(LAG), seconds - 0.1..seconds + 1.6)?;
    it.expect_in(FAILURES, after.sum(FAILURES) - before.sum(FAILURES), 1.0..)?;
    it.use_member(follower);
    it.expect_metric(LAG, seconds - 0.1..seconds + 3.0).await?;
    it.use_member(leader);
    backup.set_error_ppm(0);
    caught_up(it, LAG).await.map(drop)
}

/// The first page on which `lag` is 0.
async fn caught_up(it: &mut Examiner, lag: &str) -> Examined<Page> {
    for _ in 0..12 {
        let page = it.scrape().await?;
        if page.get(lag) == Some(0.0) {
            return Ok(page);
        }
        pause(900).await;
    }
    Err(it.failure(format!("{lag} does not return to 0")))
}
