//! The service in turmoil.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use etched_embed::Cluster;
use tokio::time::sleep;

use super::expect_lost_update;
use super::service::{Write, check, increment, read};

/// The delay of one worker's messages. It outlasts the lease of its lock, but not its connection.
const DELAY: Duration = Duration::from_secs(3);

/// Two workers increment the counter, while the network delays the messages of one. Fails if the counter has lost an
/// increment.
fn simulate(seed: u64, write: Write, delay: Duration) -> turmoil::Result {
    let mut sim =
        turmoil::Builder::new().rng_seed(seed).simulation_duration(Duration::from_secs(120)).build();
    let etcd = Cluster::builder(seed).members(3).start(&mut sim);
    let written = Rc::new(Cell::new(0));
    for worker in ["worker-1", "worker-2"] {
        let (etcd, written) = (etcd.clone(), written.clone());
        sim.client(worker, async move {
            let mut client = etcd.client().await?;
            for _ in 0..5 {
                // After an error the counter may be written or not.
                if increment(&mut client, write, sleep).await.unwrap_or(false) {
                    written.set(written.get() + 1);
                }
            }
            Ok(())
        });
    }
    let members = etcd.clone();
    sim.client("faults", async move {
        sleep(Duration::from_millis(500 + seed * 100)).await;
        members.hosts().into_iter().for_each(|member| turmoil::hold("worker-1", member));
        sleep(delay).await;
        members.hosts().into_iter().for_each(|member| turmoil::release("worker-1", member));
        Ok(())
    });
    sim.run()?;
    sim.client("check", async move { Ok(check(read(&mut etcd.client().await?).await?, written.get())?) });
    sim.run()
}

#[test]
fn without_a_fault_the_bug_stays_hidden() -> turmoil::Result {
    (0..2).try_for_each(|seed| simulate(seed, Write::Unfenced, Duration::ZERO))
}

#[test]
fn a_lock_alone_loses_updates() {
    expect_lost_update(|seed| simulate(seed, Write::Unfenced, DELAY).err().map(|error| error.to_string()));
}

#[test]
fn a_fenced_write_loses_none() -> turmoil::Result {
    (0..2).try_for_each(|seed| simulate(seed, Write::Fenced, DELAY))
}
