//! Compares the CPU time of two programs in one run.
//!
//! Run it in both orders, because a program compared with itself differs by up to 5%.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb::kv_client::KvClient;
use futures_util::future::join_all;

use super::load::{Delays, put_one};
use super::server::Server;
use super::watchers::open_watchers;

/// Sends 2,000 bursts of ten puts, five milliseconds apart, alternately to the two programs. Changes in the
/// machine's speed then affect both. Each put has ten events on one connection if `watched`.
pub async fn measure(programs: [&str; 2], watched: bool) {
    const BURSTS: u64 = 2000;
    let servers = [Server::start(programs[0], "first").await, Server::start(programs[1], "second").await];
    let delays = Delays::new();
    let (mut clients, mut readers) = (Vec::new(), Vec::new());
    for server in &servers {
        clients.push(KvClient::new(server.channel().await));
        if watched {
            let streams = open_watchers(server, false).await;
            readers.extend(streams.into_iter().map(|stream| delays.follow(stream)));
        }
    }
    let (begin, cpu) = (OsRuntime::now(), [servers[0].process.cpu(), servers[1].process.cpu()]);
    for burst in 0..BURSTS {
        let due = Duration::from_millis(5 * burst);
        OsRuntime::sleep(due.saturating_sub(OsRuntime::now() - begin)).await;
        let kv = &clients[usize::from(burst % 2 == 1)];
        let puts = (0..10).map(|n| put_one(kv.clone(), &delays, burst / 2 * 10 + n));
        join_all(puts).await;
    }
    if watched {
        delays.wait_for(BURSTS * 100).await;
    }
    let each = |at: usize| (servers[at].process.cpu() - cpu[at]).as_secs_f64() * 1e6 / (BURSTS as f64 * 5.0);
    let (first, second) = (each(0), each(1));
    println!(
        "alternating bursts of ten puts {}: {first:.1} and {second:.1} µs server CPU per put, ratio {:.3}",
        if watched { "with ten events each" } else { "without watchers" },
        first / second
    );
}
