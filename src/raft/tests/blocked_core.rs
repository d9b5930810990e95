//! Members whose Raft core waits for long, for the disk or for the state machine.

use std::pin::pin;
use std::time::Duration;

use super::block_on;
use super::cluster::{Cluster, Running, proposal, soon, wait_until};
use crate::runtime::channel::oneshot;
use crate::runtime::{Runtime, timeout};
use crate::store::codec::peer::Reply;
use crate::tests::{SYNC_TIME, TestRuntime};
use crate::types::{LogEntry, LogPosition, Payload, Vote};

/// A member without peers that campaigns while one sync takes `time`.
async fn saving_a_vote(cluster: &Cluster, time: Duration) -> Running {
    let running = cluster.start(0).await;
    TestRuntime::sleep(Duration::from_secs(1)).await;
    SYNC_TIME.set(time);
    running.consensus.member.raft.trigger().elect(false).await.expect("a running core");
    wait_until("the sync", || running.wal.waits_since().is_some()).await;
    TestRuntime::sleep(Duration::from_millis(1)).await;
    SYNC_TIME.set(Duration::ZERO);
    running
}

#[test]
fn a_core_that_has_waited_for_its_disk_resumes() {
    block_on(async {
        let mut cluster = Cluster::new("hung-vote", 2);
        cluster.heartbeat_ms = 5;
        let running = saving_a_vote(&cluster, Duration::from_secs(150)).await;
        TestRuntime::sleep(Duration::from_secs(143)).await;
        assert!(running.consensus.is_stalled() && !running.consensus.is_stuck(), "a restart would not help");
        wait_until("the core", || !running.consensus.member.is_core_blocked()).await;
        let _other = cluster.start(1).await;
        running.consensus.propose(proposal(1), soon()).await.expect("a proposal");
    });
}

#[test]
fn a_core_ticks_again_after_it_was_blocked() {
    block_on(async {
        let cluster = Cluster::new("ticks", 2);
        let running = saving_a_vote(&cluster, Duration::from_secs(6)).await;
        let consensus = &running.consensus;
        wait_until("a blocked core", || consensus.member.is_core_blocked()).await;
        wait_until("the core", || !consensus.member.is_core_blocked()).await;
        let other = cluster.start(1).await;
        consensus.propose(proposal(1), soon()).await.expect("a proposal");
        other.consensus.transfer_leadership_to(1).await;
        let term = consensus.leadership().elected().await;
        TestRuntime::sleep(Duration::from_secs(2)).await;
        let status = consensus.status();
        assert_eq!((status.leader, status.term), (Some(1), term), "heartbeats need ticks");
    });
}

#[test]
fn entries_do_not_queue_up_for_a_blocked_core() {
    block_on(async {
        let cluster = Cluster::new("no-copies", 2);
        let running = saving_a_vote(&cluster, Duration::from_secs(20)).await;
        let member = &running.consensus.member;
        wait_until("a blocked core", || member.is_core_blocked()).await;
        let (vote, payload) = (Vote { term: 9, voted_for: Some(2), committed: true }, proposal(1));
        let position = LogPosition { term: 9, leader: 0, index: 1 };
        let entries = || vec![LogEntry { position, payload: Payload::Command(payload.clone()) }];
        let mut reply = pin!(member.append(vote, running.wal.last(), entries(), None));
        assert_eq!(timeout::<TestRuntime, _>(Duration::from_secs(1), &mut reply).await, None);
        assert!(payload.is_unique(), "the entry is not kept");
        assert!(matches!(reply.await, Reply::Failed(_)));
        assert_eq!(member.append(vote, running.wal.last(), entries(), None).await, Reply::Appended);
    });
}

#[test]
fn a_core_that_waits_for_an_idle_state_machine_is_stuck_until_that_resumes() {
    block_on(async {
        let cluster = Cluster::new("stuck", 1);
        let running = cluster.start(0).await;
        let (consensus, raft) = (&running.consensus, &running.consensus.member.raft);
        consensus.propose(proposal(1), soon()).await.expect("a proposal");
        let (resume, resumed) = oneshot::channel::<()>();
        let hold = raft.external_state_machine_request(|_| Box::pin(async { resumed.await.unwrap_or(()) }));
        hold.await.expect("a state machine");
        // This fills the state machine's queue.
        for _ in 0..raft.config().state_machine_channel_size.expect("a size") {
            raft.external_state_machine_request(|_| Box::pin(async {})).await.expect("a state machine");
        }
        let unapplied = consensus.propose(proposal(2), soon());
        assert_eq!(timeout::<TestRuntime, _>(Duration::from_secs(5), unapplied).await, None);
        assert!(!consensus.is_stuck(), "five seconds are too few");
        TestRuntime::sleep(Duration::from_secs(12)).await;
        assert!(consensus.is_stuck());
        drop(resume);
        wait_until("the core", || !consensus.member.is_core_blocked()).await;
        assert!(!consensus.is_stuck());
        consensus.propose(proposal(3), soon()).await.expect("a proposal");
    });
}

#[test]
fn a_core_that_waits_for_memory_is_not_stuck() {
    block_on(async {
        let cluster = Cluster::new("no-memory", 1);
        let running = cluster.start(0).await;
        let (consensus, raft) = (&running.consensus, &running.consensus.member.raft);
        consensus.propose(proposal(1), soon()).await.expect("a proposal");
        *running.recorder.lacks_memory.lock().unwrap() = true;
        let propose =
            |n| timeout::<TestRuntime, _>(Duration::from_secs(2), consensus.propose(proposal(n), soon()));
        assert_eq!(propose(2).await, None);
        for _ in 0..raft.config().state_machine_channel_size.expect("a size") {
            raft.external_state_machine_request(|_| Box::pin(async {})).await.expect("a state machine");
        }
        assert_eq!(propose(3).await, None);
        TestRuntime::sleep(Duration::from_secs(30)).await;
        assert!(consensus.member.is_core_blocked() && !consensus.is_stuck(), "a restart would not help");
        *running.recorder.lacks_memory.lock().unwrap() = false;
        consensus.propose(proposal(4), soon()).await.expect("a proposal");
    });
}
