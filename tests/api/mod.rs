//! Programs written for earlier releases still compile and work. `tests/api/run` checks the names one by one.

#![expect(deprecated)]

use std::future::poll_fn;
use std::time::Duration;

use etched::node::api::RequestContext;
use etched::node::{InitialMember, KeptAlive, Listing, Node, NodeConfig, Scan};
use etched::os::{OsDisk, OsNet, OsRuntime};
use etched::runtime::{Instant, step_aside};
use etched::server::translate;
use etched::types::{Command, Error, KeyRange, RangeRequest};
use etched::{lease, mvcc, raft, state};
use etched_proto::etcdserverpb as pb;
use etched_testkit::model::Model;
use etched_testkit::users::{Change, Users};
use etched_testkit::{Request, free_port, transcript};

async fn use_former_names(node: &Node<OsRuntime>) -> Result<(), Error> {
    let context = RequestContext::default();
    node.permit_any(context)?;
    let put = translate::put(pb::PutRequest { key: "a".into(), value: "bcd".into(), ..Default::default() })?;
    node.propose(Command::Put(put), context).await?;
    step_aside::<OsRuntime>().await;
    assert_eq!(node.read_barrier(context).await?.held(0).count(), 1);
    assert!(node.view().size_in_use_bytes() > 0);

    let request = RangeRequest::newest(KeyRange::single(b"a".to_vec()));
    let (Listing { count, bytes, .. }, _) =
        node.list(&request, context, |record| record.value().len()).await?;
    assert_eq!((count, bytes), (1, 3));
    assert!(matches!(node.scan(&request, context).await?.0, Scan::Walk { .. }));

    node.lease_grant(7, 600, context).await?;
    let mut session = node.keep_alive_session(context, None);
    session.ask(7);
    let KeptAlive { id, ttl, .. } = poll_fn(|cx| session.poll_answer(cx)).await?;
    assert_eq!((id, ttl), (7, 600));
    Ok(())
}

#[test]
fn a_member_answers_to_former_names() {
    let folder = std::env::temp_dir().join(format!("etched-api-{}", std::process::id()));
    let address = format!("127.0.0.1:{}", free_port());
    let members = vec![InitialMember { name: "a".to_owned(), peer_urls: vec![format!("http://{address}")] }];
    let config =
        NodeConfig { listen_peer: vec![address], segment_bytes: 1 << 20, ..NodeConfig::new("a", members) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let result = runtime.block_on(async {
        let disk = OsDisk::open(&folder, true).expect("a directory");
        let node = Node::open(config, OsNet, disk).await.expect("it opens");
        node.ready().await;
        let result = use_former_names(&node).await;
        node.stop().await;
        result
    });
    std::fs::remove_dir_all(folder).expect("removed");
    assert_eq!(result, Ok(()));
}

#[test]
fn values_answer_to_former_names() {
    let mut leases = lease::Leases::default();
    leases.grant(7, 5).expect("new");
    assert!(leases.has_fresh());
    assert_eq!(leases.take_fresh(), [7]);
    assert!(matches!(state::State::new().remove_some(1), mvcc::Removal { more: false, .. }));
    let error = Error::ALL.iter().find(|error| error.text().ends_with("URLs are invalid"));
    assert!(matches!(error.copied(), Some(Error::MemberBadUrls)));
    assert!(raft::ProposeError::NoLeader.is_definite());
    let _: fn(&raft::Engine<OsRuntime>) -> raft::EngineStatus = raft::Engine::status;
    let clock = raft::LeaseClock { term: 1, clock_ms: 5, at: Instant(0) };
    let later = Instant(0) + Duration::from_millis(2);
    assert_eq!((clock.read(later), clock.when(7)), (7, later));
}

#[test]
fn the_testkit_answers_to_former_names() {
    assert_eq!(transcript::run("txn", include_str!("../data/txn.transcript"), &mut Model::new()), Ok(()));
    let error = transcript::run("wrong", "\nput a b\n! no\n", &mut Model::new()).expect_err("a difference");
    assert!(error.starts_with("wrong:2: expected\n! no\ngot\n="), "{error}");

    let (mut users, root) = (Users::default(), || "root".to_owned());
    for change in [Change::UserAdd(root(), None), Change::UserGrantRole(root(), root()), Change::Enable] {
        users.apply(None, &change).expect("allowed");
    }
    for user in [Some("root"), None] {
        assert_eq!(users.permits(user, &Request::Put(Default::default())), user.is_some());
        assert_eq!(users.permits_watch(user, b"a", b""), user.is_some());
    }
}
