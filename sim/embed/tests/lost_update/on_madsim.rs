//! The service in madsim.

use std::time::Duration;

use etched_embed::Cluster;
use etched_embed::etcd_client::Error;
use madsim::runtime::{Handle, Runtime};
use madsim::time::sleep;

use super::expect_lost_update;
use super::service::{Write, check, increment, read};

/// The pause of one worker. It outlasts the lease of its lock and most writes of the other worker, which would cover up the
/// late one, but not its connection.
const DELAY: Duration = Duration::from_millis(4500);

/// Increments the counter five times. Returns the number of increments that succeeded.
async fn work(etcd: Cluster, write: Write) -> Result<u64, Error> {
    let mut client = etcd.client().await?;
    let mut written = 0;
    for _ in 0..5 {
        // After an error the counter may be written or not.
        written += u64::from(increment(&mut client, write, sleep).await.unwrap_or(false));
    }
    Ok(written)
}

/// Two workers increment the counter, and one of them pauses. Fails if the counter has lost an increment.
async fn run(seed: u64, write: Write, delay: Duration) -> Result<(), String> {
    let madsim = Handle::current();
    let etcd = Cluster::builder(seed).members(3).start(&madsim);
    let node = |number: u8| madsim.create_node().ip([10, 0, 0, number].into()).build();
    let nodes = [node(1), node(2)];
    let workers = [0, 1].map(|worker| nodes[worker].spawn(work(etcd.clone(), write)));
    sleep(Duration::from_millis(1000 + seed * 100)).await;
    madsim.pause(nodes[0].id());
    sleep(delay).await;
    madsim.resume(nodes[0].id());
    let mut written = 0;
    for worker in workers {
        written += worker.await.expect("the worker ends").map_err(|error| error.to_string())?;
    }
    let counter = node(3).spawn(async move { read(&mut etcd.client().await?).await });
    check(counter.await.expect("the reader ends").map_err(|error| error.to_string())?, written)
}

fn simulate(seed: u64, write: Write, delay: Duration) -> Result<(), String> {
    let mut simulation = Runtime::with_seed_and_config(seed, madsim::Config::default());
    simulation.set_time_limit(Duration::from_secs(120));
    simulation.block_on(run(seed, write, delay))
}

#[test]
fn without_a_fault_the_bug_stays_hidden() -> Result<(), String> {
    (0..2).try_for_each(|seed| simulate(seed, Write::Unfenced, Duration::ZERO))
}

#[test]
fn a_lock_alone_loses_updates() {
    expect_lost_update(|seed| simulate(seed, Write::Unfenced, DELAY).err());
}

#[test]
fn a_fenced_write_loses_none() -> Result<(), String> {
    (0..2).try_for_each(|seed| simulate(seed, Write::Fenced, DELAY))
}
