//! Clusters in madsim simulations: elections, crashes, partitions, lost disks and pauses.

use std::time::Duration;

use etched_embed::Cluster;
use etched_proto::etcdserverpb::RangeRequest;
use etched_proto::etcdserverpb::kv_client::KvClient;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use madsim::time::{TimeHandle, sleep, timeout};
use tonic::transport::Channel;

use crate::counter;

/// What a client saw: the time in milliseconds, and an answer or an error.
type History = Vec<(u128, String)>;

fn simulate<T>(seed: u64, test: impl Future<Output = T>) -> T {
    let mut simulation = Runtime::with_seed_and_config(seed, madsim::Config::default());
    simulation.set_time_limit(Duration::from_secs(120));
    simulation.block_on(test)
}

/// The node of a service.
fn service() -> NodeHandle {
    Handle::current().create_node().name("service").ip([10, 0, 0, 1].into()).build()
}

/// Writes a counter until `count` writes have succeeded.
async fn write(channel: Channel, count: usize) -> History {
    let mut client = KvClient::new(channel);
    let mut history = History::new();
    let mut succeeded = 0;
    while succeeded < count {
        let put = client.put(counter::put(succeeded));
        let (has_succeeded, seen) = counter::outcome(timeout(Duration::from_secs(3), put).await);
        succeeded += usize::from(has_succeeded);
        history.push((TimeHandle::current().elapsed().as_millis(), seen));
        sleep(Duration::from_millis(100)).await;
    }
    history
}

/// Reads the counter, again and again until a member answers.
async fn read(channel: Channel) -> String {
    let mut client = KvClient::new(channel);
    loop {
        let request = RangeRequest { key: "counter".into(), ..RangeRequest::default() };
        if let Ok(Ok(response)) = timeout(Duration::from_secs(2), client.range(request)).await {
            return String::from_utf8_lossy(&response.into_inner().kvs[0].value).into_owned();
        }
        sleep(Duration::from_millis(500)).await;
    }
}

/// Waits until a member other than `before` leads.
async fn next_leader(etcd: &Cluster, before: Option<&str>) -> String {
    loop {
        match etcd.leader() {
            Some(leader) if Some(leader) != before => return leader.to_owned(),
            _ => sleep(Duration::from_millis(10)).await,
        }
    }
}

/// The leader crashes, and then the next one is behind a partition, while a client writes.
fn run_with_faults(seed: u64) -> History {
    simulate(seed, async move {
        let madsim = Handle::current();
        let etcd = Cluster::builder(seed).members(3).start(&madsim);
        let service = service();
        let channel = etcd.clone();
        let history = service.spawn(async move { write(channel.channel(), 60).await });
        let first = next_leader(&etcd, None).await;
        sleep(Duration::from_secs(1)).await;
        madsim.kill(&first);
        let second = next_leader(&etcd, Some(&first)).await;
        madsim.restart(&first);
        sleep(Duration::from_secs(2)).await;
        let network = NetSim::current();
        let second_node = madsim.get_node(&second).expect("a node").id();
        network.clog_node(second_node);
        next_leader(&etcd, Some(&second)).await;
        sleep(Duration::from_secs(1)).await;
        network.unclog_node(second_node);
        let history = history.await.expect("the client ends");
        let counter = service.spawn(async move { read(etcd.channel()).await });
        assert_eq!(counter.await.expect("the reader ends"), "59");
        history
    })
}

#[test]
fn a_cluster_survives_the_crash_of_its_leader_and_a_partition() {
    let first = run_with_faults(1);
    assert_eq!(first, run_with_faults(1), "a seed repeats its history");
    assert_ne!(first, run_with_faults(2));
}

#[test]
fn a_member_restarts_at_once_and_without_its_disk() {
    simulate(3, async {
        let madsim = Handle::current();
        let etcd = Cluster::builder(3).hosts(["a", "b", "c"]).client_port(4001).start(&madsim);
        let channel = etcd.clone();
        service()
            .spawn(async move {
                write(channel.channel(), 5).await;
                for member in ["a", "b", "c"] {
                    Handle::current().restart(member);
                }
                assert_eq!(read(channel.channel()).await, "4");
                Handle::current().kill("b");
                channel.wipe("b");
                Handle::current().restart("b");
                assert_eq!(read(channel.channel_to("b")).await, "4");
            })
            .await
            .expect("the client ends");
        assert!(etcd.leader().is_some());
    });
}

#[test]
fn a_paused_member_goes_on() {
    simulate(4, async {
        let etcd = Cluster::builder(4).start(&Handle::current());
        let client = async move {
            write(etcd.channel(), 5).await;
            etcd.pause("etcd-1");
            assert!(timeout(Duration::from_secs(5), read(etcd.channel())).await.is_err());
            etcd.resume("etcd-1");
            let read = timeout(Duration::from_secs(3), read(etcd.channel())).await;
            assert_eq!(read.expect("an answer"), "4");
        };
        service().spawn(client).await.expect("the client ends");
    });
}
