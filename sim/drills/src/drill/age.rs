//! The soak test in simulated time. Each *day* has the same short burst of work, and is idle otherwise. What the members
//! take from their machines must not grow from day to day.

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use etched_testkit::Request;
use sim_check::Checked;
use sim_workloads::clients::transport::plain;
use sim_workloads::cluster::PEER_PORT;
use sim_world::NodeId;

use super::alarms::compact;
use super::examiner::*;
use super::membership::{add_learner, remove, restart};
use super::tables::{all_keys, filled};

/// The days share the scenario's duration, except for the time of one more.
const DAYS: u64 = 15;
/// The days at the start in which caches fill, and the length of the two spans that are compared.
const WARM_UP: usize = 3;
const SPAN: usize = 6;
const KEYS: u8 = 20;
/// What is measured, and by how much its mean over a span may grow.
const MEASURES: [(&str, u64); 4] =
    [("memory", 128 << 10), ("disk space", 192 << 10), ("files", 3), ("metrics", 1 << 10)];

pub async fn days(it: &mut Examiner) -> Checked {
    let day_ms = (it.run.until_ns - it.run.world.now_ns()) / 1_000_000 / (DAYS + 1);
    let (leader, restless) = (it.use_follower()?, it.member());
    let steady: Vec<NodeId> = it.run.members.iter().copied().filter(|node| *node != restless).collect();
    let mut samples = vec![Vec::new(); steady.len()];
    for day in 0..DAYS {
        let end_ms = now_ms() + day_ms;
        it.use_member(leader);
        work(it, day).await?;
        it.use_member(restless);
        restart(it).await?;
        pause(end_ms.saturating_sub(now_ms())).await;
        for (node, samples) in steady.iter().zip(&mut samples) {
            it.use_member(*node);
            samples.push(measure(it).await?);
            it.call("a range", Request::Range(all_keys()), "").await?;
        }
    }
    for (at, (name, allowance)) in MEASURES.into_iter().enumerate() {
        for (node, samples) in steady.iter().zip(&samples) {
            let series: Vec<u64> = samples.iter().map(|sample| sample[at]).collect();
            let mean = |from: usize| series[from..from + SPAN].iter().sum::<u64>() / SPAN as u64;
            let what = format!("the last {name} of {node} in {series:?}");
            it.expect_in(&what, mean(series.len() - SPAN), ..=mean(WARM_UP) + allowance)?;
        }
    }
    Ok(())
}

/// Rewrites the store, while a key, a lease, a watcher and a member come and go.
async fn work(it: &mut Examiner, day: u64) -> Checked {
    let (learner, lease) = (add_learner(it, PEER_PORT + 100 + day as u16).await?, day.cast_signed() + 1);
    let all = pb::WatchCreateRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    let (http, watch) =
        (it.connect().await?, pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(all)) });
    let _watcher = start(&http, plain::grpc(WATCH, &[("grpc-timeout", "10S")], message(&watch)));
    it.call("a grant", grant(lease, 5), "").await?;
    it.call("a put", Request::Put(pb::PutRequest { lease, ..put(&format!("day{day}"), 1) }), "").await?;
    for number in 0..2 * KEYS {
        let bytes = if number % 2 == 0 { 100 } else { 4000 };
        it.call("a put", Request::Put(filled(&format!("key{}", number % KEYS), number, bytes)), "").await?;
    }
    compact(it, "").await?;
    remove(it, learner).await
}

async fn measure(it: &Examiner) -> Examined<[u64; 4]> {
    let (world, disk) = (&it.run.world, it.run.world.disk(it.member()));
    let memory = world.used_memory(it.member()).expect("the drill limits the memory");
    let node = it.cluster.node(it.member()).ok_or_else(|| it.failure("the member has exited".to_owned()))?;
    let page = world.look(it.member(), || node.metrics_page().text());
    Ok([memory, disk.used_bytes(), disk.files().len() as u64, page.len() as u64])
}
