//! Snapshots that take long to install, and snapshots that their receiver does not need.

use std::pin::pin;
use std::time::Duration;

use super::block_on;
use super::cluster::{Cluster, Running, leader, proposal, soon, wait_until};
use crate::raft::adapter::type_config::{StoredMembership, encode_stored};
use crate::raft::peer::RequestHandler;
use crate::runtime::{Runtime, timeout};
use crate::state::State;
use crate::store::codec::peer::{Purpose, Reply, Request};
use crate::tests::{BLOCKING_TIME, SYNC_TIME, TestRuntime};
use crate::types::{Error, LogEntry, LogPosition, Payload, Vote};

/// The leader, a member that has just started behind the leader's log, and the third one.
async fn with_a_member_behind(name: &str) -> (Cluster, [Running; 3]) {
    let mut cluster = Cluster::new(name, 3);
    (cluster.heartbeat_ms, cluster.election_ms) = (200, 2000);
    let mut running = cluster.start_all().await;
    running[0].consensus.propose(proposal(1), soon()).await.expect("a proposal");
    let id = usize::try_from(leader(&running).await).expect("small");
    running.rotate_left(id - 1);
    running[1].consensus.stop().await;
    for sequence in 2..100 {
        running[0].consensus.propose(proposal(sequence), soon()).await.expect("a proposal");
    }
    wait_until("the purge", || running[0].wal.purged().is_some_and(|purged| purged.index > 10)).await;
    running[1] = cluster.start(id % 3).await;
    (cluster, running.try_into().ok().expect("three members"))
}

/// Lets the installation of a snapshot take 150 s, during which the leader logs entries and calls `meanwhile`. Asserts
/// that the member continues with the log afterwards.
async fn installs_one_snapshot(leader: &Running, behind: &Running, meanwhile: impl AsyncFn(u64)) {
    let store = &behind.consensus.member.store;
    let slow_disk = store.tables.lock().await;
    wait_until("the snapshot", || store.is_installing()).await;
    let first = leader.consensus.status().applied_index;
    for second in 0..150 {
        leader.consensus.propose(proposal(100 + second), soon()).await.expect("a proposal");
        meanwhile(second).await;
        TestRuntime::sleep(Duration::from_secs(1)).await;
        assert!(!behind.consensus.is_stuck());
    }
    drop(slow_disk);
    wait_until("catching up", || behind.recorder.digest() == leader.recorder.digest()).await;
    assert_eq!(store.milestones.borrow().snapshot.map(|last| last.index), first, "the last snapshot");
}

#[test]
fn a_snapshot_may_take_minutes_to_install() {
    block_on(async {
        let (_cluster, [leader, behind, _third]) = with_a_member_behind("slow-install").await;
        installs_one_snapshot(&leader, &behind, async |_| {}).await;
    });
}

#[test]
fn a_snapshot_is_not_sent_again_if_its_connection_breaks_during_the_installation() {
    block_on(async {
        let (_cluster, [leader, behind, _third]) = with_a_member_behind("broken-install").await;
        let (from, to) = (&leader.consensus.member, behind.consensus.member.local.member_id);
        let break_connection = async |second| {
            if second == 5 || second == 50 {
                // The receiver gives the connection up, because it carries only snapshots.
                let link = from.peers.link(to, Purpose::Snapshot).expect("a link");
                let reply =
                    link.call::<TestRuntime>(Request::Void(from.current_ticket()), Duration::from_secs(1));
                assert!(reply.await.is_err());
            }
        };
        installs_one_snapshot(&leader, &behind, break_connection).await;
    });
}

#[test]
fn a_snapshot_of_entries_in_the_log_commits_them_and_is_confirmed_once_they_are_durable() {
    block_on(async {
        let cluster = Cluster::new("held", 2);
        let running = cluster.start(0).await;
        let member = &running.consensus.member;
        let vote = Vote { term: 9, voted_for: Some(2), committed: true };
        assert_eq!(member.append(vote, running.wal.last(), Vec::new(), None).await, Reply::Appended);

        SYNC_TIME.set(Duration::from_secs(2));
        let position = LogPosition { term: 9, leader: 0, index: 1 };
        let entries = vec![LogEntry { position, payload: Payload::Blank }];
        let append = member.append(vote, running.wal.last(), entries, None);
        assert_eq!(timeout::<TestRuntime, _>(Duration::from_millis(10), append).await, None);
        let begin = |index| Request::SnapshotBegin {
            vote,
            last: Some(LogPosition { index, ..position }),
            membership: encode_stored(&StoredMembership::default()),
        };
        let mut receiver = member.clone().snapshot();
        {
            let mut reply = pin!(receiver.handle(begin(1)));
            assert_eq!(timeout::<TestRuntime, _>(Duration::from_secs(1), &mut reply).await, None);
            assert_eq!(reply.await, Reply::Installed(vote));
        }
        assert_eq!(running.consensus.status().applied_index, Some(1));
        assert_eq!(receiver.handle(begin(2)).await, Reply::PieceTaken);
    });
}

#[test]
fn a_transfer_is_given_up_if_its_sender_stays_connected_but_silent() {
    block_on(async {
        let cluster = Cluster::new("abandoned", 2);
        let running = cluster.start_all().await;
        running[0].consensus.propose(proposal(1), soon()).await.expect("a proposal");
        let id = leader(&running).await;
        let from = &running[usize::try_from(id - 1).expect("small")];
        let link = from.consensus.member.peers.link(3 - id, Purpose::Snapshot).expect("a link");
        let (vote, last) = (from.wal.vote().expect("a vote"), from.wal.last().expect("entries"));
        let (vote, last) = (Vote { committed: true, ..vote }, Some(LogPosition { index: 1000, ..last }));
        let begin =
            Request::SnapshotBegin { vote, last, membership: encode_stored(&StoredMembership::default()) };
        for (silence, reason) in [(20, "before its last piece"), (40, "did not begin")] {
            assert_eq!(
                link.call::<TestRuntime>(begin.clone(), Duration::from_secs(1)).await,
                Ok(Reply::PieceTaken)
            );
            TestRuntime::sleep(Duration::from_secs(silence)).await;
            let reply = link.call::<TestRuntime>(Request::SnapshotEnd, Duration::from_secs(1)).await;
            assert!(matches!(&reply, Ok(Reply::Failed(why)) if why.contains(reason)), "{reply:?}");
        }
    });
}

#[test]
fn a_snapshot_that_waited_does_not_revive_its_dead_leader() {
    block_on(async {
        let (_cluster, [leader, behind, third]) = with_a_member_behind("dead-sender").await;
        let member = &behind.consensus.member;
        let slow_disk = member.store.tables.lock().await;
        wait_until("the snapshot", || member.store.is_installing()).await;
        let vote = member.leadership.current().expect("a leader").vote();
        let membership = encode_stored(&StoredMembership::default());
        let mut receiver = member.clone().snapshot();
        let mut retry = receiver.handle(Request::SnapshotBegin { vote, last: leader.wal.last(), membership });
        assert_eq!(timeout::<TestRuntime, _>(Duration::from_millis(1), &mut retry).await, None);
        third.consensus.stop().await;
        leader.consensus.stop().await;
        TestRuntime::sleep(Duration::from_secs(3)).await;
        drop(slow_disk);
        assert_eq!(retry.await, Reply::Installed(vote));
        assert_eq!(behind.consensus.status().leader, None);
    });
}

#[test]
fn no_checkpoint_follows_a_save_that_was_cancelled() {
    block_on(async {
        let cluster = Cluster::new("cancelled-save", 1);
        let running = cluster.start(0).await;
        let store = &running.consensus.member.store;
        running.consensus.propose(proposal(1), soon()).await.expect("a proposal");
        assert_eq!(store.save().await, Ok(()));
        let durable = *store.durable.borrow();

        running.consensus.propose(proposal(2), soon()).await.expect("a proposal");
        BLOCKING_TIME.set(Duration::from_secs(2));
        let mut cancelled = pin!(store.save());
        assert_eq!(timeout::<TestRuntime, _>(Duration::from_secs(1), &mut cancelled).await, None);
        let position = LogPosition { index: 1000, ..durable.expect("a checkpoint") };
        let membership = store.lock().membership.clone();
        let mut waiting = pin!(store.install(State::new(), position, membership, None));
        assert_eq!(timeout::<TestRuntime, _>(Duration::from_millis(1), &mut waiting).await.map(drop), None);

        running.consensus.stop().await;
        assert_eq!(cancelled.await, Err(Error::Stopped));
        assert!(waiting.await.is_err());
        assert_eq!(store.save().await, Err(Error::Stopped));
        TestRuntime::sleep(Duration::from_secs(20)).await;
        assert_eq!(*store.durable.borrow(), durable);
    });
}
