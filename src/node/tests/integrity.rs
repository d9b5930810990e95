//! Members compare their data, on real sockets and files.

use super::members::NONE;
use super::*;
use crate::runtime::timeout;
use crate::types::{AlarmKind, Error};

/// The started members of a cluster. The data of the first one is different.
async fn with_other_data(cluster: &Cluster, size: usize) -> Vec<Node<TestRuntime>> {
    let mut nodes = Vec::new();
    for n in 0..size {
        nodes.push(cluster.start(n).await);
    }
    for node in &nodes {
        node.ready().await;
    }
    nodes[0].put(put("k", "1"), NONE).await.expect("a put");
    nodes[0].diverge();
    nodes
}

/// Writes through `node` until `holds`, at most five seconds.
async fn write_until(node: &Node<TestRuntime>, what: &str, holds: impl Fn() -> bool) {
    let begin = TestRuntime::now();
    while !holds() {
        assert!(TestRuntime::now() - begin < Duration::from_secs(5), "{what} takes too long");
        // Fails while the cluster elects another leader, or refuses writes.
        let _ = timeout::<TestRuntime, _>(Duration::from_millis(100), node.put(put("k", "2"), NONE)).await;
        TestRuntime::sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn a_member_with_other_data_leaves_the_cluster_and_does_not_return() {
    block_on(async {
        let cluster = Cluster::new("other-data", 3);
        let mut nodes = with_other_data(&cluster, 3).await;
        write_until(&nodes[1], "the comparison", || nodes[0].has_diverged()).await;
        let other = nodes.remove(0);
        nodes[0].put(put("k", "3"), NONE).await.expect("the others go on");
        assert!(nodes.iter().all(|node| !node.has_diverged()));
        let range = RangeRequest::newest(KeyRange::single(b"k".to_vec()));
        assert_eq!(other.range(range, NONE).await.err(), Some(Error::Stopped));
        assert!(other.metrics_page().text().contains("\netched_data_differs 1\n"));
        assert!(timeout::<TestRuntime, _>(Duration::from_millis(50), other.must_end()).await.is_none());
        other.stop().await;
        drop(other);
        TestRuntime::sleep(Duration::from_millis(50)).await;
        let again = cluster.start(0).await;
        let (reason, _) =
            timeout::<TestRuntime, _>(Duration::from_secs(10), again.must_end()).await.expect("told");
        assert_eq!(reason, EndReason::LostData);
    });
}

#[test]
fn without_a_majority_the_whole_cluster_stops_writes() {
    block_on(async {
        let cluster = Cluster::new("no-majority", 2);
        let nodes = with_other_data(&cluster, 2).await;
        let is_corrupt = || nodes[1].known_alarms().iter().any(|alarm| alarm.kind == AlarmKind::CORRUPT);
        write_until(&nodes[1], "the alarm", is_corrupt).await;
        assert_eq!(nodes[1].put(put("k", "3"), NONE).await.err(), Some(Error::Corrupt));
        assert!(nodes.iter().all(|node| !node.has_diverged()));
        assert!(get(&nodes[0], "k").await.is_some(), "reads go on");
    });
}
