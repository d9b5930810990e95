//! Snapshots of members, and clusters that begin with one.

use super::*;
use crate::backup::snapshot::{Content, Data};
use crate::runtime::timeout;
use crate::types::Error;

/// The data of a cluster with the keys `a` and `b`.
async fn saved(name: &str) -> Content {
    let cluster = Cluster::new(name, 1);
    let node = cluster.start(0).await;
    for value in ["1", "2"] {
        for key in ["a", "b"] {
            node.put(put(key, value), RequestContext::default()).await.expect("a put");
        }
    }
    let mut stream = node.snapshot(RequestContext::default()).await.expect("a snapshot");
    node.put(put("a", "later"), RequestContext::default()).await.expect("a put");
    let mut file = Vec::new();
    loop {
        match stream.step() {
            StreamStep::Working => {}
            StreamStep::Chunk { data, .. } => file.extend(data),
            StreamStep::End => break,
        }
    }
    node.stop().await;
    let content = Content::read(&Data::of(&file[..])).expect("a valid file");
    assert!(content.applied_index >= 4);
    content
}

impl Cluster {
    async fn restore(&self, n: usize, content: &Content) -> Restored {
        let disk = TestDisk::at(&self.root.join(format!("n{n}")));
        let data = (content.clone(), Default::default());
        restore::<TestRuntime>(&disk, &self.configs[n], data, None, Some(0)).await.expect("restored")
    }
}

#[test]
fn a_restored_cluster_goes_on_with_the_data() {
    block_on(async {
        let content = saved("backup-source").await;
        let cluster = Cluster::new("backup-restored", 3);
        let mut nodes = Vec::new();
        for n in 0..3 {
            let restored = cluster.restore(n, &content).await;
            let node = cluster.start(n).await;
            assert_eq!((node.member_id(), node.cluster_id()), (restored.member_id, restored.cluster_id));
            nodes.push(node);
        }
        for node in &nodes {
            assert_eq!(get(node, "a").await.as_deref(), Some(b"2".as_slice()));
        }
        let (_, header) = nodes[0].put(put("a", "3"), RequestContext::default()).await.expect("a put");
        assert!((1 << 30..1 << 53).contains(&header.revision), "{header:?}");
        let old = RangeRequest { revision: 5, ..RangeRequest::newest(KeyRange::single(b"a".to_vec())) };
        assert_eq!(nodes[1].range(old, RequestContext::default()).await.err(), Some(Error::Compacted));
        for node in nodes {
            node.stop().await;
        }
    });
}

/// The members start at different times, so each has logged another raise.
#[test]
fn each_restore_begins_above_the_one_before() {
    block_on(async {
        let (content, mut seen) = (saved("backup-again-source").await, 0);
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let (cluster, mut nodes) = (Cluster::new(&format!("backup-again-{seen}"), 3), Vec::new());
            for n in order {
                cluster.restore(n, &content).await;
                nodes.push(cluster.start(n).await);
                TestRuntime::sleep(Duration::from_secs(3)).await;
            }
            let (_, header) = nodes[2].put(put("a", "3"), RequestContext::default()).await.expect("a put");
            assert!(header.revision > std::mem::replace(&mut seen, header.revision) + 1000, "{header:?}");
            for node in &nodes {
                let view = node.read_barrier(RequestContext::default()).await.expect("a read");
                assert_eq!((view.revision(), view.compact_revision()), (seen, seen - 1));
            }
            for node in nodes {
                node.stop().await;
            }
        }
    });
}

#[test]
fn a_member_without_a_quorum_passes_nothing_stale_for_current() {
    block_on(async {
        let (cluster, context) = (Cluster::new("backup-cut-off", 2), RequestContext::default());
        let [node, other] = [cluster.start(0).await, cluster.start(1).await];
        node.put(put("a", "1"), context).await.expect("a put");
        other.stop().await;
        assert_eq!(node.snapshot(context).await.err(), Some(Error::Timeout));
        assert_eq!(node.granted_leases(context, |ids, _| ids).await.err(), Some(Error::Timeout));
        node.stop().await;
    });
}

/// The state is not in the log, so it must reach new members in another way.
#[test]
fn a_member_that_joins_a_restored_cluster_receives_the_data() {
    block_on(async {
        let content = saved("backup-joined-source").await;
        let mut cluster = Cluster::new("backup-joined", 2);
        cluster.configs[0].initial_cluster.truncate(1);
        cluster.configs[0].strict_reconfig_check = false;
        cluster.configs[1].joins_existing_cluster = true;
        cluster.restore(0, &content).await;
        let first = cluster.start(0).await;
        let urls = cluster.configs[1].initial_cluster[1].peer_urls.clone();
        first.member_add(urls, false, RequestContext::default()).await.expect("added");
        let second = cluster.start(1).await;
        timeout::<TestRuntime, _>(Duration::from_secs(10), second.ready())
            .await
            .expect("the member is ready");
        assert_eq!(get(&second, "b").await.as_deref(), Some(b"2".as_slice()));
        for node in [second, first] {
            node.stop().await;
        }
    });
}

#[test]
fn other_data_makes_another_cluster() {
    block_on(async {
        let content = saved("backup-other-source").await;
        let cluster = Cluster::new("backup-other", 3);
        let first = cluster.restore(0, &content).await;
        let mut other = content.clone();
        other.compact_revision = other.revision;
        assert_eq!(cluster.restore(1, &content).await.cluster_id, first.cluster_id);
        assert_ne!(cluster.restore(2, &other).await.cluster_id, first.cluster_id);
        // Without the last file the restore was interrupted.
        std::fs::remove_file(cluster.root.join("n0/identity")).expect("there");
        let disk = TestDisk::at(&cluster.root.join("n0"));
        let error = Node::<TestRuntime>::open(cluster.configs[0].clone(), TestNet, disk)
            .await
            .err()
            .expect("refused");
        assert!(error.to_string().contains("incomplete"), "{error}");
    });
}
