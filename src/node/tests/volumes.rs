//! Members on small volumes.

use super::members::NONE;
use super::*;
use crate::tests::{FREE_BYTES, VOLUME_BYTES};
use crate::types::Error;

const MIB: u64 = 1 << 20;

async fn on_64_mib(name: &str) -> (Cluster, Node<TestRuntime>) {
    VOLUME_BYTES.set(64 * MIB);
    FREE_BYTES.set(50 * MIB);
    let mut cluster = Cluster::new(name, 1);
    cluster.configs[0].segment_bytes = 64_000_000;
    let node = cluster.start(0).await;
    (cluster, node)
}

#[test]
fn segments_and_the_levels_of_the_alarm_follow_the_volume() {
    block_on(async {
        let (cluster, node) = on_64_mib("small-volume").await;
        let segment = cluster.root.join("n0/wal").join(crate::store::wal::segment_name(1));
        assert_eq!(segment.metadata().expect("a segment").len(), 4 * MIB);
        for (free, error) in [(9, None), (7, Some(Error::NoSpace)), (11, Some(Error::NoSpace)), (12, None)] {
            FREE_BYTES.set(free * MIB);
            TestRuntime::sleep(Duration::from_secs(2)).await;
            assert_eq!(node.put(put("a", "v"), NONE).await.err(), error, "with {free} MiB free");
        }
        node.stop().await;
    });
}

#[test]
fn a_burst_of_writes_has_the_disk_measured() {
    block_on(async {
        let (_cluster, node) = on_64_mib("burst").await;
        TestRuntime::sleep(Duration::from_millis(2500)).await;
        FREE_BYTES.set(MIB);
        let (began, value, mut puts) = (TestRuntime::now(), "v".repeat(256 * 1024), 0);
        while node.put(put("a", &value), NONE).await.is_ok() {
            puts += 1;
            assert!(puts < 16, "half of the reserve is used, after {:?}", TestRuntime::now() - began);
        }
        node.stop().await;
    });
}

#[test]
fn a_volume_that_is_too_small_is_refused() {
    block_on(async {
        VOLUME_BYTES.set(20_000_000);
        let cluster = Cluster::new("tiny-volume", 1);
        let disk = TestDisk::at(&cluster.root);
        let opened = Node::<TestRuntime>::open(cluster.configs[0].clone(), TestNet, disk).await;
        let error = opened.err().expect("a refusal").to_string();
        assert!(error.contains("too small: it has 20 MB, and a member needs 32 MB"), "{error}");
    });
}
