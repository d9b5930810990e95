//! Clusters in turmoil simulations: elections, crashes, partitions, lost disks and pauses.
#![expect(clippy::disallowed_methods, reason = "the simulation replaces tokio's clock")]

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use etched_embed::Cluster;
use etched_proto::etcdserverpb::RangeRequest;
use etched_proto::etcdserverpb::kv_client::KvClient;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use turmoil::{Builder, Sim};

use crate::counter;

/// What a client saw: the time in milliseconds, and an answer or an error.
type History = Rc<RefCell<Vec<(u128, String)>>>;

fn simulation(seed: u64) -> Sim<'static> {
    Builder::new().rng_seed(seed).simulation_duration(Duration::from_secs(120)).build()
}

/// Writes a counter until `count` writes have succeeded, and then reads it.
async fn count(etcd: Cluster, count: usize, history: History) -> turmoil::Result {
    let mut client = KvClient::new(etcd.channel());
    let mut succeeded = 0;
    while succeeded < count {
        let put = client.put(counter::put(succeeded));
        let (has_succeeded, seen) = counter::outcome(timeout(Duration::from_secs(3), put).await);
        succeeded += usize::from(has_succeeded);
        let now = turmoil::sim_elapsed().unwrap_or_default().as_millis();
        history.borrow_mut().push((now, seen));
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(read(&mut client).await?, Some((count - 1).to_string()));
    Ok(())
}

async fn read(client: &mut KvClient<Channel>) -> Result<Option<String>, tonic::Status> {
    let request = RangeRequest { key: "counter".into(), ..RangeRequest::default() };
    let response = client.range(request).await?.into_inner();
    Ok(response.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()))
}

/// Steps until `is_done`, at most for 30 simulated seconds.
fn step_until(sim: &mut Sim<'_>, mut is_done: impl FnMut(&mut Sim<'_>) -> bool) -> turmoil::Result {
    let deadline = sim.elapsed() + Duration::from_secs(30);
    while !is_done(sim) {
        assert!(sim.elapsed() < deadline, "not within 30 s");
        sim.step()?;
    }
    Ok(())
}

/// The leader crashes, and then the next one is behind a partition, while a client writes.
fn run_with_faults(seed: u64) -> Result<Vec<(u128, String)>, Box<dyn std::error::Error>> {
    let mut sim = simulation(seed);
    let etcd = Cluster::builder(seed).members(3).start(&mut sim);
    let history = History::default();
    sim.client("service", count(etcd.clone(), 40, history.clone()));
    let writes = |count: usize| {
        let history = history.clone();
        move |_: &mut Sim<'_>| history.borrow().len() >= count
    };
    step_until(&mut sim, writes(5))?;
    let first = etcd.leader().ok_or("no leader")?;
    sim.crash(first);
    step_until(&mut sim, |_| etcd.leader().is_some_and(|leader| leader != first))?;
    step_until(&mut sim, writes(15))?;
    sim.bounce(first);
    step_until(&mut sim, writes(20))?;
    let second = etcd.leader().ok_or("no leader")?;
    for other in etcd.hosts().into_iter().filter(|host| *host != second) {
        sim.partition(second, other);
    }
    step_until(&mut sim, |_| etcd.leader().is_some_and(|leader| leader != second))?;
    for other in etcd.hosts().into_iter().filter(|host| *host != second) {
        sim.repair(second, other);
    }
    sim.run()?;
    Ok(history.take())
}

#[test]
fn a_cluster_survives_the_crash_of_its_leader_and_a_partition() -> turmoil::Result {
    let history = run_with_faults(1)?;
    assert!(history.len() >= 40);
    Ok(())
}

#[test]
fn a_seed_repeats_its_history() -> turmoil::Result {
    let first = run_with_faults(2)?;
    assert_eq!(first, run_with_faults(2)?);
    assert_ne!(first, run_with_faults(3)?);
    Ok(())
}

#[test]
fn data_survives_the_crash_of_all_members() -> turmoil::Result {
    let mut sim = simulation(4);
    let etcd = Cluster::builder(4).members(3).start(&mut sim);
    sim.client("before", count(etcd.clone(), 10, History::default()));
    sim.run()?;
    for host in etcd.hosts() {
        sim.crash(host);
    }
    assert_eq!(etcd.leader(), None);
    for host in etcd.hosts() {
        sim.bounce(host);
    }
    sim.client("after", async move {
        sleep(Duration::from_secs(5)).await;
        assert_eq!(read(&mut KvClient::new(etcd.channel())).await?.as_deref(), Some("9"));
        Ok(())
    });
    sim.run()
}

#[test]
fn a_member_without_its_disk_is_replaced() -> turmoil::Result {
    let mut sim = simulation(5);
    let etcd = Cluster::builder(5).hosts(["a", "b", "c"]).client_port(4001).start(&mut sim);
    sim.client("before", count(etcd.clone(), 5, History::default()));
    sim.run()?;
    sim.crash("b");
    etcd.wipe("b");
    sim.bounce("b");
    sim.client("after", async move {
        let mut client = KvClient::new(etcd.channel_to("b"));
        loop {
            match timeout(Duration::from_secs(2), read(&mut client)).await {
                Ok(Ok(value)) => break assert_eq!(value.as_deref(), Some("4")),
                _ => sleep(Duration::from_millis(500)).await,
            }
        }
        Ok(())
    });
    sim.run()
}

#[test]
fn a_paused_member_goes_on() -> turmoil::Result {
    let mut sim = simulation(6);
    let etcd = Cluster::builder(6).start(&mut sim);
    sim.client("before", count(etcd.clone(), 5, History::default()));
    sim.run()?;
    etcd.pause("etcd-1");
    let paused = etcd.clone();
    sim.client("after", async move {
        let mut client = KvClient::new(paused.channel());
        let began = Instant::now();
        assert!(!matches!(timeout(Duration::from_secs(2), read(&mut client)).await, Ok(Ok(_))));
        paused.resume("etcd-1");
        assert_eq!(read(&mut client).await?.as_deref(), Some("4"));
        assert!(began.elapsed() < Duration::from_secs(4));
        Ok(())
    });
    sim.run()
}
