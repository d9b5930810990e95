//! What clients of the two followers notice when the leader fails: failed requests and the longest wait.

mod clients;
pub mod fault;
mod slow_syncs;

use std::sync::Arc;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::Options;
use super::figure::figure;
use super::journal::Journal;
use super::load::scatter;
use super::servers::{Cluster, Product};
use clients::{Clients, Experience};
use fault::Fault;

const REPETITIONS: usize = 4;
const MEMBERS: usize = 3;
/// The shortest load before a fault.
const LOAD_BEFORE_FAULT: Duration = Duration::from_secs(1);
/// The servers' default.
const HEARTBEAT_INTERVAL_US: u64 = 100_000;

/// Reports the worst repetition of each fault. Ends at the first put that is lost or applied twice.
pub async fn run(options: &Options, product: &Product) {
    for &fault in &options.faults {
        let (mut failed, mut wait) = (0, Duration::ZERO);
        for _ in 0..REPETITIONS {
            let seen = inflict(options, product, fault).await;
            println!("{}: {seen}", fault.name());
            (failed, wait) = (failed.max(seen.failed()), wait.max(seen.longest_wait));
        }
        figure(&format!("{fault}; longest wait, ms"), wait.as_secs_f64() * 1e3);
        figure(&format!("{fault}; failed requests"), failed as f64);
    }
}

/// One fault in a new cluster. Returns what the clients saw.
async fn inflict(options: &Options, product: &Product, fault: Fault) -> Experience {
    let mut cluster = Cluster::start(product, MEMBERS, &options.dir).await;
    let journal = Arc::new(Journal::default());
    // Each fault meets another moment between two heartbeats.
    let load = LOAD_BEFORE_FAULT + Duration::from_micros(scatter(OsRuntime::now().0) % HEARTBEAT_INTERVAL_US);
    let (leader, clients) = load_followers(&cluster, &journal, load).await;
    clients.begin_counting();
    fault.inflict(&mut cluster, leader, Duration::from_secs(options.seconds)).await;
    let seen = clients.stop_when_steady().await;
    for follower in followers(leader) {
        let audit = journal.audit(&cluster, follower).await;
        assert!(audit.is_clean(), "{} m{follower}, after {fault}: {audit:?}", product.name);
    }
    seen
}

/// Returns the leader and the clients of its followers, once they have run for `time` under that leader.
async fn load_followers(cluster: &Cluster, journal: &Arc<Journal>, time: Duration) -> (usize, Clients) {
    loop {
        let leader = cluster.leader().await;
        let clients = Clients::start(cluster, followers(leader), journal).await;
        OsRuntime::sleep(time).await;
        if cluster.leader().await == leader {
            return (leader, clients);
        }
    }
}

fn followers(leader: usize) -> [usize; 2] {
    [(leader + 1) % MEMBERS, (leader + 2) % MEMBERS]
}
