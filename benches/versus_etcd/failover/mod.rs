//! What clients of the two followers notice when the leader fails: failed requests and the longest wait.

mod clients;
pub mod fault;
mod slow_syncs;

use std::sync::Arc;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::Options;
use super::journal::Journal;
use super::load::scatter;
use super::servers::{Cluster, Product};
use clients::{Clients, Experience};
use fault::Fault;

const ROUNDS: usize = 20;
const MEMBERS: usize = 3;
/// The shortest load before a fault.
const LOAD_BEFORE_FAULT: Duration = Duration::from_secs(1);
/// The servers' default.
const HEARTBEAT_INTERVAL_US: u64 = 100_000;

/// Prints a row for each fault and program, and each round on standard error. Ends at the first put that is lost or
/// applied twice.
pub async fn run(options: &Options) {
    println!("\n| the leader is | program | rounds | most failed requests | longest wait | puts verified |");
    println!("|---|---|---|---|---|---|");
    let rounds = options.rounds.unwrap_or(ROUNDS);
    for &fault in &options.faults {
        for product in &options.products {
            let (mut failed, mut wait, mut puts) = (0, Duration::ZERO, 0);
            for number in 1..=rounds {
                let (seen, verified) = round(options, product, fault, number).await;
                eprintln!("{}, {}, round {number}: {seen}", fault.name(), product.name);
                failed = failed.max(seen.failed());
                wait = wait.max(seen.longest_wait);
                puts += verified;
            }
            println!(
                "| {fault} | {} | {rounds} | {failed} | {} ms | {puts} |",
                product.name,
                wait.as_millis()
            );
        }
    }
}

/// One fault in a new cluster. Returns what the clients saw, and the number of acknowledged puts.
async fn round(options: &Options, product: &Product, fault: Fault, number: usize) -> (Experience, usize) {
    let mut cluster = Cluster::start(product, MEMBERS, &options.dir).await;
    let journal = Arc::new(Journal::default());
    // Each round meets another moment between two heartbeats.
    let load = LOAD_BEFORE_FAULT + Duration::from_micros(scatter(number as u64) % HEARTBEAT_INTERVAL_US);
    let (leader, clients) = load_followers(&cluster, &journal, load).await;
    clients.begin_counting();
    fault.inflict(&mut cluster, leader, Duration::from_secs(options.seconds)).await;
    let seen = clients.stop_when_steady().await;
    for follower in followers(leader) {
        let audit = journal.audit(&cluster, follower).await;
        assert!(audit.is_clean(), "{} m{follower}, after the leader was {fault}: {audit:?}", product.name);
    }
    (seen, journal.acknowledged())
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
