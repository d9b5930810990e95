//! Who leads after members have restarted, and how soon.

use super::*;

const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Three running members that have a key, with the leader first, and their numbers.
async fn leader_first(cluster: &Cluster) -> Vec<(usize, Node<TestRuntime>)> {
    let mut nodes =
        vec![(0, cluster.start(0).await), (1, cluster.start(1).await), (2, cluster.start(2).await)];
    nodes[0].1.put(put("key", "v"), RequestContext::default()).await.expect("a put");
    TestRuntime::sleep(3 * ELECTION_TIMEOUT).await;
    nodes.sort_by_key(|(_, node)| !node.leads());
    nodes
}

/// Stops members without a handover, and returns their numbers.
async fn stop(nodes: Vec<(usize, Node<TestRuntime>)>) -> Vec<usize> {
    futures_util::future::join_all(nodes.iter().map(|(_, node)| node.inner.consensus.stop())).await;
    let mut numbers = Vec::new();
    for (number, node) in nodes {
        node.stop().await;
        numbers.push(number);
    }
    TestRuntime::sleep(Duration::from_millis(10)).await;
    numbers
}

#[test]
fn a_cluster_that_restarts_waits_for_no_timeout() {
    // The order of the starts, in which 0 is the last leader.
    for order in [&[0, 1, 2][..], &[1, 2, 0], &[1, 2], &[0, 2]] {
        block_on(async {
            let cluster = Cluster::new("restart-all", 3);
            let (numbers, mut nodes) = (stop(leader_first(&cluster).await).await, Vec::new());
            for position in order {
                nodes.push(cluster.start(numbers[*position]).await);
            }
            let began = TestRuntime::now();
            assert_eq!(get(&nodes[0], "key").await, Some(b"v".to_vec()));
            let took = TestRuntime::now() - began;
            assert!(took < ELECTION_TIMEOUT / 4, "{took:?} after the starts of {order:?}");
        });
    }
}

#[test]
fn a_leader_outlasts_the_restart_of_all_its_followers() {
    block_on(async {
        let cluster = Cluster::new("restart-followers", 3);
        let mut nodes = leader_first(&cluster).await;
        let (numbers, leader) = (stop(nodes.split_off(1)).await, &nodes[0].1);
        let term = leader.header(0).raft_term;
        let followers = [cluster.start(numbers[0]).await, cluster.start(numbers[1]).await];
        TestRuntime::sleep(3 * ELECTION_TIMEOUT).await;
        let (_, header) = followers[0].put(put("key", "w"), RequestContext::default()).await.expect("a put");
        assert_eq!((leader.leads(), header.raft_term), (true, term));
    });
}
