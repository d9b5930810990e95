//! Users and roles that take much space, or that many streams depend on.

use super::members::{NONE, wait_until};
use super::*;
use crate::runtime::timeout;
use crate::types::limits::{ESSENTIAL_AUTH_BYTES, MAX_AUTH_NAME_BYTES, SAFEGUARDS_LEVEL};
use crate::types::{Access, AuthCommand, Error, Permission};

async fn add_role(node: &Node<TestRuntime>, name: &str) -> Result<(), Error> {
    node.auth_change(AuthCommand::RoleAdd { name: name.into() }, NONE).await.map(drop)
}

async fn grant(node: &Node<TestRuntime>, number: usize) -> Result<(), Error> {
    let key = format!("{number:0MAX_AUTH_NAME_BYTES$}");
    let permission = Permission { access: Access::Read, range: KeyRange::new(key, "z") };
    node.auth_change(AuthCommand::RoleGrantPermission { role: "r".into(), permission }, NONE).await.map(drop)
}

#[test]
fn permissions_count_against_the_quota_and_the_memory() {
    block_on(async {
        let mut cluster = Cluster::new("users-quota", 1);
        let quota = 2 * ESSENTIAL_AUTH_BYTES;
        cluster.configs[0].quota_bytes = quota as i64;
        let node = cluster.start(0).await;
        add_role(&node, "r").await.expect("a role");
        let mut granted = 0;
        while grant(&node, granted).await.is_ok() {
            granted += 1;
            assert!(((granted * MAX_AUTH_NAME_BYTES) as u64) < quota, "the quota ends the grants");
        }
        assert!(node.view().is_out_of_space() && node.view().resident_bytes() > quota / 10 * 9);
        assert_eq!(add_role(&node, "s").await, Err(Error::NoSpace));
        assert_eq!(node.role_get("r", NONE, |all, _| all.map(|it| it.len())).await, Ok(Some(granted)));
        node.auth_change(AuthCommand::RoleDelete { name: "r".into() }, NONE).await.expect("a delete");
        add_role(&node, "s").await.expect("a few roles always have space");
        wait_until("the end of the alarm", || !node.view().is_out_of_space()).await;
    });
}

#[test]
fn many_permissions_reach_a_member_in_short_chunks() {
    block_on(async {
        let cluster = Cluster::new("users-chunks", 1);
        let node = cluster.start(0).await;
        wait_until("the newest level", || node.view().level() >= SAFEGUARDS_LEVEL).await;
        add_role(&node, "r").await.expect("a role");
        for number in 0..200 {
            grant(&node, number).await.expect("a grant");
        }
        let state = node.inner.consensus.applied_state().expect("a state");
        let chunks: Vec<_> = state.head_chunks::<TestRuntime>().await.collect();
        assert!(chunks.len() == 4 && chunks.iter().all(|chunk| chunk.len() < 300_000));
        let mut receiver = crate::store::codec::snapshot::Receiver::default();
        assert_eq!(receiver.read_meta(&chunks[..2].concat()), Ok(None));
        let meta = receiver.read_meta(&chunks[2..].concat()).expect("intact").expect("complete");
        assert_eq!(meta.state, state.view.meta());
    });
}

#[test]
fn every_idle_stream_learns_that_it_has_lost_its_permission() {
    block_on(async {
        let cluster = Cluster::new("users-streams", 1);
        let (node, mut streams) = (cluster.start(0).await, Vec::new());
        for _ in 0..1000 {
            let mut session = node.watch_session(NONE, None);
            let create = WatchCreate {
                range: KeyRange::single("k"),
                start_revision: 0,
                progress_notify: false,
                filters: Vec::new(),
                prev_kv: false,
                watch_id: 0,
                fragment: false,
            };
            session.create(create).await;
            session.next(1).await.expect("it is created");
            streams.push(TestRuntime::spawn("stream", async move { session.next(1).await }));
        }
        for command in [
            AuthCommand::UserAdd { name: "root".into(), password_hash: Vec::new(), no_password: true },
            AuthCommand::UserGrantRole { user: "root".into(), role: "root".into() },
            AuthCommand::Enable,
        ] {
            node.auth_change(command, NONE).await.expect("a change");
        }
        let all = futures_util::future::join_all(streams);
        for outputs in timeout::<TestRuntime, _>(Duration::from_millis(200), all).await.expect("in time") {
            assert!(matches!(outputs.expect("no panic").as_deref(), Some([WatchOutput::Canceled { .. }])));
        }
    });
}
