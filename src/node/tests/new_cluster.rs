//! The quota, alarms and downgrades work from the first request on, even if a member has been down since.

use super::members::{NONE, wait_until};
use super::*;
use crate::types::limits::COMMON_LEVEL;
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, Error};

const QUOTA_BYTES: i64 = 100_000;

async fn two_of_three(name: &str) -> (Cluster, [Node<TestRuntime>; 2]) {
    let mut cluster = Cluster::new(name, 3);
    cluster.configs.iter_mut().for_each(|config| config.quota_bytes = QUOTA_BYTES);
    let nodes = [cluster.start(0).await, cluster.start(1).await];
    cluster.found_without_third(nodes.each_ref()).await;
    (cluster, nodes)
}

async fn assert_quota_holds(node: &Node<TestRuntime>) {
    let too_large = put("k", &"x".repeat(200_000));
    assert_eq!(node.put(too_large, NONE).await.err(), Some(Error::NoSpace));
    node.ready().await;
    let nearly_all = 97_000 - usize::try_from(node.view().size_bytes()).expect("a small store");
    node.put(put("k", &"x".repeat(nearly_all)), NONE).await.expect("within the quota");
    assert_eq!(node.put(put("k", &"x".repeat(5000)), NONE).await.err(), Some(Error::NoSpace));
    let (alarms, _) = node.alarms(AlarmKind::NO_SPACE, NONE).await.expect("the alarms");
    assert_eq!(alarms.len(), 1);
}

#[test]
fn the_quota_holds_from_the_first_write() {
    block_on(async {
        let (cluster, nodes) = two_of_three("first-quota").await;
        assert_quota_holds(&nodes[0]).await;
        wait_until("the common level", || nodes[0].view().level() == COMMON_LEVEL).await;
        let late = cluster.start(2).await;
        late.ready().await;
        assert_eq!(late.put(put("k", "v"), NONE).await.err(), Some(Error::NoSpace));
    });
}

#[test]
fn the_first_request_may_raise_an_alarm() {
    block_on(async {
        let (_cluster, nodes) = two_of_three("first-alarm").await;
        let (kind, member) = (AlarmKind::CORRUPT, 7);
        let raise = AlarmChange::Raise(Alarm { kind, member, cause: AlarmCause::Operator });
        nodes[0].change_alarm(raise, NONE).await.expect("raised");
        assert_eq!(nodes[1].put(put("k", "v"), NONE).await.err(), Some(Error::Corrupt));
        nodes[1].change_alarm(AlarmChange::Disarm { kind, member }, NONE).await.expect("disarmed");
        nodes[0].put(put("k", "v"), NONE).await.expect("a put");
    });
}

#[test]
fn the_first_request_may_enable_a_downgrade_and_the_quota_still_holds() {
    block_on(async {
        let (_cluster, nodes) = two_of_three("first-downgrade").await;
        nodes[0].enable_downgrade("3.6", NONE).await.expect("enabled");
        assert_eq!(nodes[0].view().level(), COMMON_LEVEL);
        assert_quota_holds(&nodes[1]).await;
    });
}

#[test]
fn members_compare_their_data() {
    block_on(async {
        let (_cluster, nodes) = two_of_three("first-comparison").await;
        nodes[0].put(put("k", "1"), NONE).await.expect("a put");
        nodes[0].diverge();
        let deadline = TestRuntime::now() + Duration::from_secs(30);
        while nodes[1].put(put("k", "2"), NONE).await.err() != Some(Error::Corrupt) {
            assert!(TestRuntime::now() < deadline, "no alarm CORRUPT");
            TestRuntime::sleep(Duration::from_millis(200)).await;
        }
    });
}
