//! Operations whose time grows with the data: a snapshot, a restart, and the catch-up of a new member.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;

use crate::servers::Cluster;

/// The time that each operation has taken.
pub struct Times {
    pub snapshot: Duration,
    /// From the start after `kill -9` to the first linearizable read.
    pub restart: Duration,
    /// The same for a new member.
    pub catch_up: Duration,
}

/// Measures them on a follower, if there is one.
pub async fn measure(cluster: &mut Cluster) -> Times {
    let member = (cluster.leader().await + 1) % cluster.size();
    let snapshot = snapshot(cluster, member).await;
    cluster.kill(member);
    let restart = start(cluster, member).await;
    // etcd adds a member only if all have been connected for five seconds.
    OsRuntime::sleep(Duration::from_secs(6)).await;
    let new = cluster.add_member(false).await;
    let catch_up = start(cluster, new).await;
    Times { snapshot, restart, catch_up }
}

/// Receives a snapshot and discards it.
pub async fn snapshot(cluster: &Cluster, member: usize) -> Duration {
    let mut client = cluster.maintenance(member).await.expect("a connection");
    let began = OsRuntime::now();
    let mut pieces = client.snapshot(pb::SnapshotRequest {}).await.expect("a snapshot").into_inner();
    while pieces.message().await.expect("a piece").is_some() {}
    OsRuntime::now() - began
}

async fn start(cluster: &mut Cluster, member: usize) -> Duration {
    let began = OsRuntime::now();
    cluster.launch(member);
    cluster.ready_one(member).await;
    OsRuntime::now() - began
}
