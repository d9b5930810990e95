//! Leases on clusters.

use std::future::poll_fn;

use super::*;
use crate::node::{KeepAliveResponse, KeepAliveSession};
use crate::runtime::timeout;
use crate::tests::SYNC_TIME;
use crate::types::{Error, LeaseId};

/// The minimum TTL with the election timeout below.
const TTL: i64 = 1;

/// Starts all members with short timeouts.
async fn start_members(cluster: &mut Cluster) -> Vec<Node<TestRuntime>> {
    let mut nodes = Vec::new();
    for config in &mut cluster.configs {
        (config.election_timeout_ms, config.heartbeat_interval_ms) = (600, 60);
    }
    for n in 0..cluster.configs.len() {
        nodes.push(cluster.start(n).await);
    }
    nodes
}

/// Puts a key with a lease.
async fn attach(node: &Node<TestRuntime>, key: &str, lease: LeaseId) {
    let request = PutRequest { lease, ..put(key, "v") };
    node.put(request, RequestContext::default()).await.expect("a put");
}

async fn wait_until_deleted(node: &Node<TestRuntime>, key: &str) {
    while get(node, key).await.is_some() {
        TestRuntime::sleep(Duration::from_millis(10)).await;
    }
}

/// The index of the leader in `nodes`. Waits until there is one.
async fn leader(nodes: &[Node<TestRuntime>]) -> usize {
    loop {
        let leader = nodes[0].inspect_status().0.leader;
        if let Some(at) = nodes.iter().position(|node| node.member_id() == leader) {
            return at;
        }
        TestRuntime::sleep(Duration::from_millis(10)).await;
    }
}

/// Starts three members and grants lease 7 with a TTL of 1,000 s. Returns the index of the leader as well.
async fn start_with_lease(name: &str) -> (Cluster, Vec<Node<TestRuntime>>, usize) {
    let mut cluster = Cluster::new(name, 3);
    let nodes = start_members(&mut cluster).await;
    let at = leader(&nodes).await;
    nodes[at].lease_grant(7, 1000, RequestContext::default()).await.expect("a grant");
    (cluster, nodes, at)
}

async fn next_response(stream: &mut KeepAliveSession<TestRuntime>) -> Result<KeepAliveResponse, Error> {
    let response = poll_fn(|cx| stream.poll_response(cx));
    timeout::<TestRuntime, _>(Duration::from_secs(20), response).await.expect("a response in time")
}

/// etcd:L1, etcd:L3, etcd:L4, etcd:L6, etcd:L7.
#[test]
fn grant_revoke_and_list_on_one_member() {
    block_on(async {
        let mut cluster = Cluster::new("lease-one", 1);
        let nodes = start_members(&mut cluster).await;
        let (node, context) = (&nodes[0], RequestContext::default());
        let (granted, header) = node.lease_grant(0, 100, context).await.expect("a grant");
        assert!(granted.id > 0 && granted.ttl == 100 && header.revision == 1);
        let (raised, _) = node.lease_grant(-5, -1, context).await.expect("a grant");
        assert_eq!((raised.id, raised.ttl), (-5, TTL));
        assert_eq!(node.lease_grant(-5, 9, context).await.err(), Some(Error::LeaseExists));
        assert_eq!(node.lease_grant(6, 9_000_000_001, context).await.err(), Some(Error::LeaseTtlTooLarge));
        assert_eq!(node.granted_leases(context, |ids, _| ids).await.expect("a list"), [-5, granted.id]);
        attach(node, "b", granted.id).await;
        attach(node, "a", granted.id).await;
        let found =
            node.lease_time_to_live(granted.id, true, context, |found, _| found).await.expect("a response");
        let found = found.expect("the lease exists");
        assert!((98..=100).contains(&found.ttl) && found.granted_ttl == 100);
        assert_eq!(found.keys, ["a", "b"]);
        assert_eq!(
            node.lease_time_to_live(77, true, context, |found, _| found).await.expect("a response"),
            None
        );
        let header = node.lease_revoke(granted.id, context).await.expect("a revoke");
        assert_eq!(header.revision, 4);
        assert_eq!(get(node, "a").await, None);
        assert_eq!(node.lease_revoke(granted.id, context).await.err(), Some(Error::LeaseNotFound));
        assert_eq!(node.lease_keep_alive(granted.id, context).await.expect("a response").0, 0);
        node.stop().await;
    });
}

/// etcd:L5, etcd:L8.
#[test]
fn keep_alives_through_a_follower_prevent_expiry() {
    block_on(async {
        let mut cluster = Cluster::new("lease-follower", 3);
        let nodes = start_members(&mut cluster).await;
        let context = RequestContext::default();
        let follower = &nodes[(leader(&nodes).await + 1) % 3];
        let (granted, _) = follower.lease_grant(7, TTL, context).await.expect("a grant");
        attach(follower, "k", granted.id).await;
        let begun = TestRuntime::now();
        let mut last_renewal = begun;
        while TestRuntime::now() - begun < Duration::from_millis(2500) {
            last_renewal = TestRuntime::now();
            let (ttl, _) = follower.lease_keep_alive(7, context).await.expect("a response");
            assert_eq!(ttl, TTL);
            let found =
                follower.lease_time_to_live(7, false, context, |found, _| found).await.expect("a response");
            assert!(found.is_some_and(|found| found.ttl <= TTL));
            TestRuntime::sleep(Duration::from_millis(300)).await;
        }
        wait_until_deleted(follower, "k").await;
        let lived = TestRuntime::now() - last_renewal;
        assert!((1000..1200).contains(&lived.as_millis()), "{lived:?}");
        for node in &nodes {
            node.stop().await;
        }
    });
}

/// etcd:L5.
#[test]
fn a_keep_alive_stream_survives_a_leader_change_in_order() {
    block_on(async {
        let (_cluster, nodes, at) = start_with_lease("lease-stream").await;
        let context = RequestContext::default();
        let mut streams: Vec<_> = nodes.iter().map(|node| node.keep_alive_session(context, None)).collect();
        drop(streams.remove(at));
        for stream in &mut streams {
            stream.keep_alive(7);
            assert_eq!(next_response(stream).await.expect("a response").ttl, 1000);
            (1..=20).for_each(|id| stream.keep_alive(id));
        }
        nodes[at].stop().await;
        for stream in &mut streams {
            (21..=40).for_each(|id| stream.keep_alive(id));
            for id in 1..=40 {
                let kept = next_response(stream).await.expect("a response");
                assert_eq!((kept.id, kept.ttl), (id, if id == 7 { 1000 } else { 0 }));
            }
            assert!(stream.is_empty());
        }
        for node in &nodes {
            node.stop().await;
        }
    });
}

/// etcd:L5.
#[test]
fn keep_alives_without_a_quorum_time_out() {
    block_on(async {
        let (_cluster, nodes, at) = start_with_lease("lease-alone").await;
        for other in [1, 2] {
            nodes[(at + other) % 3].stop().await;
        }
        let begun = TestRuntime::now();
        let deadline = Some(begun + Duration::from_millis(400));
        let mut stream =
            nodes[at].keep_alive_session(RequestContext { deadline, ..RequestContext::default() }, None);
        (0..3).for_each(|_| stream.keep_alive(7));
        for _ in 0..3 {
            assert_eq!(next_response(&mut stream).await.err(), Some(Error::DeadlineExceeded));
        }
        assert!(TestRuntime::now() - begun >= Duration::from_millis(400));
        nodes[at].stop().await;
    });
}

/// etcd:L5.
#[test]
fn a_stopping_member_fails_keep_alives_immediately() {
    block_on(async {
        let (_cluster, nodes, at) = start_with_lease("lease-stop").await;
        for other in [1, 2] {
            nodes[(at + other) % 3].stop().await;
        }
        let mut stream = nodes[at].keep_alive_session(RequestContext::default(), None);
        stream.keep_alive(7);
        nodes[at].stop().await;
        let begun = TestRuntime::now();
        stream.keep_alive(8);
        for _ in 0..2 {
            assert_eq!(next_response(&mut stream).await.err(), Some(Error::Stopped));
        }
        assert!(TestRuntime::now() - begun < Duration::from_secs(2));
    });
}

/// etcd:L10.
#[test]
fn a_leader_change_shortens_no_lease_and_expiry_continues() {
    block_on(async {
        let mut cluster = Cluster::new("lease-leader", 3);
        let nodes = start_members(&mut cluster).await;
        let context = RequestContext::default();
        let at = leader(&nodes).await;
        let other = &nodes[(at + 1) % 3];
        let called = TestRuntime::now();
        other.lease_grant(7, 2, context).await.expect("a grant");
        attach(other, "k", 7).await;
        other.lease_grant(8, 1000, context).await.expect("a grant");
        nodes[at].stop().await;
        wait_until_deleted(other, "k").await;
        assert!(TestRuntime::now() - called >= Duration::from_secs(2));
        let found = other.lease_time_to_live(8, false, context, |found, _| found).await.expect("a response");
        assert!(found.expect("the lease exists").ttl > 900);
        for node in &nodes {
            node.stop().await;
        }
    });
}

#[test]
fn leases_keep_their_remaining_ttl_after_a_restart() {
    block_on(async {
        let mut cluster = Cluster::new("lease-restart", 1);
        cluster.configs[0].snapshot_count = 3;
        let nodes = start_members(&mut cluster).await;
        let context = RequestContext::default();
        nodes[0].lease_grant(-7, 1000, context).await.expect("a grant");
        attach(&nodes[0], "k", -7).await;
        nodes[0].lease_grant(8, 2000, context).await.expect("a grant");
        nodes[0].lease_revoke(8, context).await.expect("a revoke");
        nodes[0].stop().await;
        drop(nodes);
        // A checkpoint in progress keeps the data directory locked a little longer.
        let node = loop {
            let disk = TestDisk::at(&cluster.root.join("n0"));
            match Node::<TestRuntime>::open(cluster.configs[0].clone(), TestNet, disk).await {
                Ok(node) => break node,
                Err(OpenError::Disk(_)) => TestRuntime::sleep(Duration::from_millis(10)).await,
                Err(error) => panic!("{error}"),
            }
        };
        let found = node.lease_time_to_live(-7, true, context, |found, _| found).await.expect("a response");
        let found = found.expect("the lease exists");
        assert!((900..=1000).contains(&found.ttl), "{found:?}");
        assert_eq!(found.keys, ["k"]);
        assert_eq!(node.granted_leases(context, |ids, _| ids).await.expect("a list"), [-7]);
        node.stop().await;
    });
}

async fn remaining(node: &Node<TestRuntime>) -> i64 {
    let found = node
        .lease_time_to_live(7, false, RequestContext::default(), |found, _| found)
        .await
        .expect("a response");
    found.expect("the lease exists").ttl
}

#[test]
fn time_in_which_all_disks_hang_does_not_count() {
    block_on(async {
        let (_cluster, nodes, at) = start_with_lease("lease-hung").await;
        TestRuntime::sleep(Duration::from_secs(2)).await;
        let before = remaining(&nodes[at]).await;
        // Too short for the leader to give up its term.
        for _ in 0..10 {
            SYNC_TIME.set(Duration::from_secs(2));
            nodes[at].lease_keep_alive(8, RequestContext::default()).await.expect("a tick");
            SYNC_TIME.set(Duration::ZERO);
            TestRuntime::sleep(Duration::from_secs(4)).await;
        }
        let counted = before - remaining(&nodes[at]).await;
        assert!((20..=40).contains(&counted), "{counted} s of 60 s, of which 20 s were an outage");
    });
}

#[test]
fn time_counts_on_disks_that_are_always_slow() {
    block_on(async {
        let (_cluster, nodes, at) = start_with_lease("lease-slow").await;
        SYNC_TIME.set(Duration::from_secs(1));
        TestRuntime::sleep(Duration::from_secs(10)).await;
        let before = remaining(&nodes[at]).await;
        TestRuntime::sleep(Duration::from_secs(60)).await;
        let counted = before - remaining(&nodes[at]).await;
        assert!((59..=61).contains(&counted), "{counted} s of 60 s");
    });
}
