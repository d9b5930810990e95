//! Members of two versions: an upgrade, a downgrade and its end (etcd:MA13), on real sockets and files.

use super::members::{NONE, wait_until};
use super::*;
use crate::types::limits::{COMMON_LEVEL, MAX_LEVEL};
use crate::types::{ClusterVersion, Command, DowngradeStep, Error};

const OLDER_LEVEL: u32 = MAX_LEVEL - 1;
const OLDER: ClusterVersion = ClusterVersion { major: 3, minor: 6 };
const PRESENT: ClusterVersion = ClusterVersion { major: 3, minor: 7 };

/// Stops member `n` and starts it again with another version of the program.
async fn replace(cluster: &mut Cluster, nodes: &mut Vec<Node<TestRuntime>>, n: usize, newest_level: u32) {
    let old = nodes.remove(n);
    old.stop().await;
    drop(old);
    TestRuntime::sleep(Duration::from_millis(50)).await;
    cluster.configs[n].newest_level = newest_level;
    let new = cluster.start(n).await;
    new.ready().await;
    nodes.insert(n, new);
}

#[test]
fn members_go_back_to_the_previous_version() {
    block_on(async {
        let mut cluster = Cluster::new("downgrade", 2);
        for config in &mut cluster.configs {
            (config.downgrade_check_ms, config.election_timeout_ms) = (100, 500);
        }
        let mut nodes = vec![cluster.start(0).await, cluster.start(1).await];
        wait_until("the upgrade", || nodes.iter().all(|node| node.view().level() == MAX_LEVEL)).await;
        assert_eq!(nodes[0].validate_downgrade("3.5", NONE).await.err(), Some(Error::InvalidDowngradeTarget));
        assert_eq!(nodes[0].validate_downgrade("3", NONE).await.err(), Some(Error::WrongDowngradeFormat));
        let (version, _) = nodes[0].enable_downgrade("3.6.2", NONE).await.expect("enabled");
        assert_eq!(version, PRESENT);
        assert_eq!(nodes[1].enable_downgrade("3.6", NONE).await.err(), Some(Error::DowngradeInProgress));
        assert_eq!(nodes[1].versions(), Versions { cluster: OLDER, storage: PRESENT });
        let is_ready = |node: &Node<TestRuntime>| node.versions().storage == OLDER;
        wait_until("the lower level", || nodes.iter().all(is_ready)).await;
        assert_eq!(nodes[0].view().level(), OLDER_LEVEL);
        replace(&mut cluster, &mut nodes, 0, OLDER_LEVEL).await;
        assert!(nodes[1].view().downgrade().is_some(), "one member runs the newer version");
        replace(&mut cluster, &mut nodes, 1, OLDER_LEVEL).await;
        wait_until("the end", || nodes.iter().all(|node| node.view().downgrade().is_none())).await;
        assert_eq!(nodes[0].versions(), Versions { cluster: PRESENT, storage: PRESENT });
        nodes[0].put(put("k", "v"), NONE).await.expect("a put");
        for node in nodes {
            node.stop().await;
        }
    });
}

#[test]
fn a_member_that_has_missed_the_downgrade_votes_for_an_older_member() {
    block_on(async {
        let mut cluster = Cluster::new("downgrade-missed", 3);
        cluster.configs.iter_mut().for_each(|config| config.snapshot_count = 1);
        let mut nodes = vec![cluster.start(0).await, cluster.start(1).await, cluster.start(2).await];
        wait_until("the upgrade", || nodes.iter().all(|node| node.view().level() == MAX_LEVEL)).await;
        // Time for a checkpoint, so that the last member restarts at the newer level.
        TestRuntime::sleep(Duration::from_secs(1)).await;
        nodes.remove(2).stop().await;
        nodes[0].enable_downgrade("3.6", NONE).await.expect("enabled");
        // The leader waits for one request timeout.
        TestRuntime::sleep(Duration::from_secs(7)).await;
        wait_until("the lower level", || nodes[0].versions().storage == OLDER).await;
        replace(&mut cluster, &mut nodes, 0, OLDER_LEVEL).await;
        nodes.remove(1).stop().await;
        let behind = cluster.start(2).await;
        wait_until("a leader", || behind.has_leader() && behind.view().level() == OLDER_LEVEL).await;
        behind.put(put("k", "v"), NONE).await.expect("a put");
    });
}

#[test]
fn an_older_member_joins_after_a_downgrade() {
    block_on(async {
        let mut cluster = Cluster::growing("downgrade-join", 2);
        (cluster.configs[0].election_timeout_ms, cluster.configs[1].newest_level) = (500, OLDER_LEVEL);
        let first = cluster.start(0).await;
        wait_until("the upgrade", || first.view().level() == MAX_LEVEL).await;
        // Too much for one batch, so that a replay of the log would pause at the newer level.
        let value: &str = "v".repeat(1 << 20).leak();
        for _ in 0..6 {
            first.put(put("k", value), NONE).await.expect("a put");
        }
        first.enable_downgrade("3.6", NONE).await.expect("enabled");
        // The leader waits for one request timeout.
        TestRuntime::sleep(Duration::from_secs(6)).await;
        wait_until("the lower level", || first.versions().storage == OLDER).await;
        let older = cluster.join(&first, 1, true).await;
        assert_eq!(older.view().revision(), first.view().revision());
    });
}

#[test]
fn a_leader_raises_a_level_that_the_previous_release_has_lowered_and_keeps_the_downgrade() {
    block_on(async {
        let mut cluster = Cluster::new("downgrade-inherited", 1);
        cluster.configs[0].newest_level = OLDER_LEVEL;
        let mut nodes = vec![cluster.start(0).await];
        nodes[0].ready().await;
        nodes[0].enable_downgrade("3.6", NONE).await.expect("enabled");
        nodes[0].propose(Command::Downgrade(DowngradeStep::LowerLevel), NONE).await.expect("lowered");
        assert!(nodes[0].view().level() < COMMON_LEVEL);
        replace(&mut cluster, &mut nodes, 0, MAX_LEVEL).await;
        TestRuntime::sleep(Duration::from_secs(20)).await;
        assert_eq!(nodes[0].view().level(), COMMON_LEVEL);
        assert_eq!(nodes[0].versions(), Versions { cluster: OLDER, storage: OLDER });
        nodes[0].cancel_downgrade(NONE).await.expect("cancelled");
        wait_until("the upgrade", || nodes[0].view().level() == MAX_LEVEL).await;
    });
}

#[test]
fn a_cancelled_downgrade_leaves_no_trace() {
    block_on(async {
        let cluster = Cluster::new("downgrade-cancelled", 1);
        let node = cluster.start(0).await;
        node.ready().await;
        wait_until("the upgrade", || node.view().level() == MAX_LEVEL).await;
        let (version, _) = node.cancel_downgrade(NONE).await.expect("nothing to cancel");
        assert_eq!(version, PRESENT);
        node.enable_downgrade("3.6", NONE).await.expect("enabled");
        let (version, _) = node.cancel_downgrade(NONE).await.expect("cancelled");
        assert_eq!((version, node.versions().cluster), (OLDER, PRESENT));
        node.stop().await;
    });
}

#[test]
fn the_last_older_member_learns_of_its_removal() {
    block_on(async {
        let mut cluster = Cluster::new("older-removed", 3);
        cluster.configs.iter_mut().for_each(|config| config.strict_reconfig_check = false);
        cluster.configs[2].newest_level = OLDER_LEVEL;
        let (nodes, older) = ([cluster.start(0).await, cluster.start(1).await], cluster.start(2).await);
        older.ready().await;
        older.stop().await;
        nodes[0].member_remove({ older }.member_id(), NONE).await.expect("removed");
        wait_until("the upgrade", || nodes.iter().all(|node| node.view().level() == MAX_LEVEL)).await;
        TestRuntime::sleep(Duration::from_secs(1)).await;
        let older = cluster.start(2).await;
        let end = crate::runtime::timeout::<TestRuntime, _>(Duration::from_secs(10), older.must_end()).await;
        assert_eq!(end.map(|(reason, _)| reason), Some(EndReason::Removed));
    });
}
