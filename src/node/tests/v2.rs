//! The v2 API of whole members: its limits, and its way into checkpoints and snapshots.

use super::members::{NONE, wait_until};
use super::*;
use crate::node::sharing::budgets::Budgets;
use crate::node::v2::{Credentials, V2Session, Watch};
use crate::state::v2::tests::{add_user, delete, lasting, put};
use crate::state::v2::{Action, AuthChange, Path, Permissions, Read, Refusal, Role, Write};
use crate::types::Error;
use crate::types::limits::V2_LEVEL;

async fn serving(cluster: &Cluster, n: usize) -> Node<TestRuntime> {
    let disk = TestDisk::at(&cluster.root.join(format!("n{n}")));
    Node::open_serving(cluster.configs[n].clone(), TestNet, disk, true).await.expect("the node opens")
}

async fn stop(node: Node<TestRuntime>) {
    node.stop().await;
    drop(node);
    TestRuntime::sleep(Duration::from_millis(50)).await;
}

fn guest(node: &Node<TestRuntime>) -> V2Session<TestRuntime> {
    node.v2(Credentials::None, NONE).expect("it serves the v2 API")
}

fn read(key: &str) -> Read {
    Read { path: Path::clean(key.as_bytes()), has_final_slash: false, is_recursive: true }
}

#[test]
fn a_new_cluster_takes_writes_at_once_and_keeps_them_in_a_downgrade() {
    block_on(async {
        let cluster = Cluster::new("v2-new", 3);
        let nodes = [serving(&cluster, 0).await, cluster.start(1).await];
        cluster.found_without_third([&nodes[0], &nodes[1]]).await;
        guest(&nodes[0]).write(put("/k", "v")).await.expect("a write");
        nodes[0].enable_downgrade("3.6", NONE).await.expect("a downgrade");
        TestRuntime::sleep(Duration::from_secs(10)).await;
        guest(&nodes[0]).write(put("/l", "v")).await.expect("a write during the downgrade");
        let view = nodes[1].read_barrier(NONE).await.expect("a read");
        assert!(view.v2().get(&read("/k").path).is_ok(), "a member without the flag has the data");
    });
}

#[test]
fn a_full_store_takes_deletes_and_what_locks_need() {
    block_on(async {
        let mut cluster = Cluster::new("v2-quota", 1);
        cluster.configs[0].quota_bytes = 100_000;
        let node = serving(&cluster, 0).await;
        wait_until("the newest version", || node.view().level() > V2_LEVEL).await;
        let (session, value) = (guest(&node), "v".repeat(1000));
        let mut count = 0;
        while session.write(put(&format!("/d/{count}"), &value)).await.is_ok() {
            count += 1;
        }
        assert!((60..100).contains(&count) && node.view().is_out_of_space());
        assert_eq!(node.put(super::put("k", "v"), NONE).await.err(), Some(Error::NoSpace));
        session
            .write(lasting(60_000, Write { is_refresh: true, ..put("/d/0", "") }))
            .await
            .expect("a refresh");
        session.write(put("/d/0", &value)).await.expect("a renewal");
        session.write(lasting(60_000, put("/lock", "holder"))).await.expect("a new lock");
        assert_eq!(session.write(put("/d/0", &value.repeat(2))).await, Err(Error::NoSpace.into()));
        assert_eq!(
            session.write(lasting(60_000, put("/large", &value.repeat(9)))).await,
            Err(Error::NoSpace.into())
        );
        session.write(delete("/d")).await.expect("a large delete");
        wait_until("the end of the alarm", || !node.view().is_out_of_space()).await;
        assert_eq!(session.write(put(&"/d".repeat(257), "")).await, Err(Error::RequestTooLarge.into()));
        assert_eq!(
            session.write(put(&"/d".repeat(256), &value.repeat(10))).await,
            Err(Error::NoSpace.into()),
            "its directories count"
        );
    });
}

#[test]
fn a_member_catches_up_by_a_snapshot_and_restarts_from_its_checkpoint() {
    block_on(async {
        let mut cluster = Cluster::new("v2-snapshot", 3);
        cluster.configs.iter_mut().for_each(|it| (it.snapshot_count, it.catchup_entries) = (10, 1));
        let (first, second) = (serving(&cluster, 0).await, cluster.start(1).await);
        // A cluster forms only with all of its members.
        let third = cluster.start(2).await;
        guest(&first).write(put("/first", "v")).await.expect("a write");
        second.ready().await;
        stop(third).await;
        guest(&first).write(lasting(30_000, put("/lock", "v"))).await.expect("a write");
        for count in 0..100 {
            guest(&first).write(put(&format!("/d/{count}"), "v")).await.expect("a write");
        }
        let third = serving(&cluster, 2).await;
        let (_, caught_up) = guest(&third).get(&read("/d/99"), true).await.expect("a read");
        stop(third).await;
        let third = serving(&cluster, 2).await;
        assert_eq!(third.view().v2().index(), caught_up.store.index());
        let memory = Budgets::smallest().admit(1).expect("memory");
        let watch = Watch { since: 1, is_stream: true };
        let (mut watcher, _) = guest(&third).watch(&read("/lock"), watch, &memory).await.expect("a watch");
        assert_eq!(watcher.next().await.map(|event| event.action), Some(Action::Set));
        assert_eq!(watcher.next().await.map(|event| event.action), Some(Action::Expire));
    });
}

#[test]
fn a_watch_ends_rather_than_skip_an_event_or_outlast_its_permission() {
    block_on(async {
        let cluster = Cluster::new("v2-watch", 1);
        let node = serving(&cluster, 0).await;
        let (session, memory) = (guest(&node), Budgets::smallest().admit(1).expect("memory"));
        let watch = async || {
            session.watch(&read("/k"), Watch { since: 0, is_stream: true }, &memory).await.expect("a watch")
        };
        let (mut stalled, mut last) = watch().await;
        for _ in 0..8 {
            session.write(put("/k", &"v".repeat(500_000))).await.expect("a write");
        }
        while let Some(event) = stalled.next().await {
            assert_eq!(event.index(), std::mem::replace(&mut last, event.index()) + 1);
        }
        let (mut open, index) = watch().await;
        assert!(last < index);
        session.change_auth(add_user("root", &[]), Some("secret".to_owned())).await.expect("a user");
        let permissions = Permissions { read: Some(vec!["/*".to_owned()]), write: None };
        let guest = AuthChange::AddRole(Role { name: "guest".to_owned(), permissions });
        session.change_auth(guest, None).await.expect("a role");
        session.change_auth(AuthChange::Enable(true), None).await.expect("enabled");
        let root = |password: &str| {
            node.v2(Credentials::Basic { name: "root".to_owned(), password: password.to_owned() }, NONE)
                .expect("served")
        };
        assert_eq!(root("wrong").write(put("/k", "")).await, Err(Refusal::Denied));
        root("secret").change_auth(AuthChange::DeleteRole("guest".to_owned()), None).await.expect("a change");
        root("secret").write(put("/k", "secret")).await.expect("a write");
        assert!(open.next().await.is_none());
    });
}

#[test]
fn ttls_outlast_a_lost_quorum() {
    block_on(async {
        let cluster = Cluster::new("v2-outage", 2);
        let mut nodes = vec![serving(&cluster, 0).await, serving(&cluster, 1).await];
        nodes[0].ready().await;
        guest(&nodes[0]).write(lasting(5000, put("/lock", "v"))).await.expect("a write");
        TestRuntime::sleep(Duration::from_secs(1)).await;
        let follower = usize::from(nodes[0].inner.consensus.leadership().is_leader());
        stop(nodes.remove(follower)).await;
        TestRuntime::sleep(Duration::from_secs(14)).await;
        let _follower = serving(&cluster, follower).await;
        for (seconds, exists) in [(4, true), (3, false)] {
            TestRuntime::sleep(Duration::from_secs(seconds)).await;
            assert_eq!(guest(&nodes[0]).get(&read("/lock"), true).await.is_ok(), exists);
        }
    });
}
