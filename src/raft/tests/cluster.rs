//! Clusters of members on real sockets and files.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;

use super::{Directory, block_on};
use crate::raft::{ChangeRules, Consensus, ConsensusConfig, OpenStorage, Start};
use crate::runtime::{Instant, Net, Runtime};
use crate::state::View;
use crate::store::checkpoint::{TABLE_BYTES, Tables};
use crate::store::codec::envelope;
use crate::store::codec::peer::{DataDirectory, Purpose, Reply, Request};
use crate::store::wal::{Wal, WalOptions};
use crate::store::{AppliedEntry, ApplySink, RemovalPace};
use crate::tests::{TestNet, TestRuntime};
use crate::transport::tls::{SecureNet, TlsSettings};
use crate::types::{Command, Envelope, Member, PutRequest, RequestId};

/// Records applied requests and the newest view.
#[derive(Default)]
pub(super) struct Recorder {
    applied: Mutex<BTreeSet<u64>>,
    view: Mutex<Option<View>>,
    /// Whether an older view followed a newer one.
    went_back: Mutex<bool>,
    pub(super) lacks_memory: Mutex<bool>,
}

impl Recorder {
    fn show(&self, view: View) {
        let mut shown = self.view.lock().unwrap();
        *self.went_back.lock().unwrap() |= shown.as_ref().is_some_and(|old| old.revision() > view.revision());
        *shown = Some(view);
    }

    pub(super) fn digest(&self) -> Option<u128> {
        self.view.lock().unwrap().as_ref().map(View::digest)
    }
}

impl ApplySink for Recorder {
    fn take_memory(&self, _: &crate::state::State, _: &Envelope, _: bool) -> bool {
        !*self.lacks_memory.lock().unwrap()
    }
    fn applied(&self, batch: Vec<AppliedEntry>, view: View) {
        self.applied.lock().unwrap().extend(batch.iter().map(|entry| entry.request_id.sequence));
        self.show(view);
    }
    fn installed(&self, view: View) {
        self.show(view);
    }
}

pub(super) struct Cluster {
    members: Vec<Member>,
    directories: Vec<Directory>,
    cluster_ids: Vec<u64>,
    pub(super) heartbeat_ms: u64,
    pub(super) election_ms: u64,
}

pub(super) struct Running {
    pub(super) consensus: Consensus<TestRuntime>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) wal: Wal<TestRuntime>,
}

impl Cluster {
    pub(super) fn new(name: &str, size: u64) -> Self {
        let member = |id| Member {
            id,
            peer_urls: vec![format!("http://127.0.0.1:{}", TestNet::free_port())],
            ..Member::default()
        };
        Cluster {
            members: (1..=size).map(member).collect(),
            directories: (1..=size).map(|id| Directory::new(&format!("{name}-{id}"))).collect(),
            cluster_ids: vec![7; size as usize],
            heartbeat_ms: 30,
            election_ms: 300,
        }
    }

    pub(super) async fn start(&self, at: usize) -> Running {
        let disk = self.directories[at].disk();
        let options = WalOptions { segment_bytes: 16 * 1024, max_wals: 1, recent_bytes: 4096 };
        let (wal, recovered) = Wal::open(disk.clone(), options).await.expect("a log");
        let checkpoint = Tables::open(&disk, TABLE_BYTES).await.expect("a checkpoint");
        let address = self.members[at].peer_urls[0].trim_start_matches("http://");
        let net = SecureNet::new(TestNet, TlsSettings::default()).expect("no files");
        let listener = net.listen(address).await.expect("a listener");
        let config = ConsensusConfig {
            member_id: self.members[at].id,
            cluster_id: self.cluster_ids[at],
            incarnation: recovered.incarnation,
            directory: DataDirectory {
                id: self.members[at].id,
                held: recovered.last.map_or(0, |last| last.index + 1),
            },
            newest_level: crate::types::limits::MAX_LEVEL,
            slow_apply: Duration::from_secs(1),
            start: Start::Bootstrap(self.members.clone()),
            founding_wait: Duration::ZERO,
            change_rules: ChangeRules { strict: true, max_learners: 1, replaces_lost: false },
            leader_priority: 0,
            heartbeat_ms: self.heartbeat_ms,
            election_ms: self.election_ms,
            snapshot_count: 50,
            catchup_entries: 5,
            removal: RemovalPace { batch: 1000, pause: Duration::from_millis(10) },
        };
        let recorder = Arc::new(Recorder::default());
        checkpoint.loaded.iter().for_each(|loaded| recorder.show(loaded.state.view()));
        let storage = OpenStorage { disk, wal: wal.clone(), checkpoint };
        let opened = Consensus::open(config, net, vec![listener], storage, (recorder.clone(), None));
        Running { consensus: opened.await.expect("the consensus opens"), recorder, wal }
    }

    pub(super) async fn start_all(&self) -> Vec<Running> {
        let mut running = Vec::new();
        for at in 0..self.members.len() {
            running.push(self.start(at).await);
        }
        running
    }
}

pub(super) fn soon() -> Instant {
    TestRuntime::now() + Duration::from_secs(5)
}

pub(super) fn proposal(sequence: u64) -> bytes::Bytes {
    let put = PutRequest {
        key: format!("key {}", sequence % 7).into_bytes().into(),
        value: vec![b'v'; 200].into(),
        ..PutRequest::default()
    };
    let request_id = RequestId { member: 1, incarnation: 1, sequence };
    envelope::encode(&Envelope { request_id, caller: None, client: None, command: Command::Put(put) })
}

pub(super) async fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let until = soon() + Duration::from_secs(5);
    while !holds() {
        assert!(TestRuntime::now() < until, "{what} takes too long");
        TestRuntime::sleep(Duration::from_millis(5)).await;
    }
}

/// Waits for a leader.
pub(super) async fn leader(running: &[Running]) -> u64 {
    let mut found = None;
    wait_until("a leader", || {
        found = running[0].consensus.status().leader;
        found.is_some()
    })
    .await;
    found.unwrap_or_default()
}

#[test]
fn an_idle_single_member_reports_itself_as_leader() {
    block_on(async {
        let cluster = Cluster::new("alone", 1);
        let running = cluster.start(0).await;
        running.consensus.propose(proposal(1), soon()).await.expect("a proposal");
        TestRuntime::sleep(Duration::from_millis(700)).await;
        assert_eq!(running.consensus.status().leader, Some(1));
        let status = running.consensus.status();
        assert_eq!(status.committed_index, status.applied_index);
        running.consensus.stop().await;
    });
}

#[test]
fn every_member_serves_proposals_and_reads_and_the_leader_may_stop() {
    block_on(async {
        let cluster = Cluster::new("three", 3);
        let running = cluster.start_all().await;
        for (sequence, member) in (1..).zip(&running) {
            let position = member.consensus.propose(proposal(sequence), soon()).await.expect("a proposal");
            for reader in &running {
                let index =
                    reader.consensus.read_index(soon()).await.expect("a read index").expect("entries");
                assert!(index >= position.index, "a read that begins after a write sees it");
                reader.consensus.wait_applied(index, soon()).await.expect("applied");
                assert!(reader.recorder.applied.lock().unwrap().contains(&sequence));
            }
        }
        let leader = leader(&running).await;
        let (stopped, others): (Vec<_>, Vec<_>) =
            running.into_iter().zip(1..).partition(|(_, id)| *id == leader);
        stopped[0].0.consensus.stop().await;
        for (sequence, (other, _)) in (10..).zip(&others) {
            other.consensus.propose(proposal(sequence), soon()).await.expect("a proposal to the next leader");
        }
        wait_until("both are equal", || others[0].0.recorder.digest() == others[1].0.recorder.digest()).await;
    });
}

#[test]
fn a_follower_behind_the_purged_log_receives_a_snapshot() {
    block_on(async {
        let cluster = Cluster::new("lagging", 3);
        let mut running = cluster.start_all().await;
        running[0].consensus.propose(proposal(1), soon()).await.expect("a proposal");
        let leader = leader(&running).await;
        let at = usize::try_from(leader % 3).expect("small");
        running[at].consensus.stop().await;
        let last_seen = running[at].wal.last().expect("entries").index;
        let writer = usize::try_from(leader - 1).expect("small");
        for sequence in 2..200 {
            running[writer].consensus.propose(proposal(sequence), soon()).await.expect("a proposal");
        }
        let log = running[writer].wal.clone();
        wait_until("the purge", || log.purged().is_some_and(|purged| purged.index > last_seen)).await;
        running[at] = cluster.start(at).await;
        let writer = running[writer].recorder.clone();
        wait_until("catching up", || running[at].recorder.digest() == writer.digest()).await;
        assert!(
            !running[at].recorder.applied.lock().unwrap().contains(&50),
            "the snapshot replaced the entry"
        );
        // The installed snapshot is durable.
        running[at].consensus.stop().await;
        running[at] = cluster.start(at).await;
        wait_until("catching up again", || running[at].recorder.digest() == writer.digest()).await;
        assert!(running.iter().all(|one| !*one.recorder.went_back.lock().unwrap()));
    });
}

#[test]
fn the_newest_segments_are_kept_for_a_backup_that_lags() {
    block_on(async {
        let cluster = Cluster::new("backlog", 1);
        let running = cluster.start(0).await;
        running.consensus.keep_log(Some(1));
        for sequence in 1..1000 {
            running.consensus.propose(proposal(sequence), soon()).await.expect("a proposal");
            if let Some(purged) = running.wal.purged() {
                assert!((4..=6).contains(&running.wal.segments_from(purged.index + 1)), "at {sequence}");
            }
        }
        assert!(running.wal.purged().is_some());
    });
}

#[test]
fn only_the_checkpoint_counts_as_a_snapshot_after_a_restart() {
    block_on(async {
        let cluster = Cluster::new("restart", 1);
        let running = cluster.start(0).await;
        for sequence in 1..80 {
            running.consensus.propose(proposal(sequence), soon()).await.expect("a proposal");
        }
        let store = running.consensus.member.store.clone();
        wait_until("a checkpoint", || store.durable.borrow().is_some()).await;
        let (digest, durable) = (running.recorder.digest(), *store.durable.borrow());
        assert!(durable.expect("a checkpoint").index < 79, "some entries are only in the log");
        running.wal.flush().await.expect("a sync");
        // The member ends without a graceful stop.
        drop((running, store));
        TestRuntime::sleep(Duration::from_millis(50)).await;
        let running = cluster.start(0).await;
        wait_until("recovery", || running.recorder.digest() == digest).await;
        wait_until("a leader", || running.consensus.status().leader.is_some()).await;
        let known = running.consensus.leadership().data.borrow_watched().snapshot;
        assert_eq!(known.map(|at| at.index), durable.map(|at| at.index));
        running.consensus.stop().await;
    });
}

#[test]
fn members_of_another_cluster_never_exchange_a_vote() {
    block_on(async {
        let mut cluster = Cluster::new("two-clusters", 2);
        cluster.cluster_ids[1] = 8;
        let running = cluster.start_all().await;
        TestRuntime::sleep(Duration::from_millis(1500)).await;
        for member in &running {
            let status = member.consensus.status();
            assert_eq!((status.leader, status.term), (None, 0), "neither member has campaigned");
        }
    });
}

#[test]
fn a_forwarded_proposal_that_does_not_decode_is_refused() {
    block_on(async {
        let cluster = Cluster::new("garbage", 2);
        let running = cluster.start_all().await;
        running[0].consensus.propose(proposal(1), soon()).await.expect("a proposal");
        let leader = leader(&running).await;
        let follower = &running[usize::try_from(leader % 2).expect("small")].consensus.member;
        let link = follower.peers.link(leader, Purpose::Forward).expect("a link");
        let request =
            Request::Forward(follower.current_ticket(), vec![bytes::Bytes::from_static(b"garbage")]);
        let reply = link.call::<TestRuntime>(request, Duration::from_secs(5)).await.expect("a reply");
        assert!(matches!(reply, Reply::Failed(why) if why.contains("does not decode")));
        running[0].consensus.propose(proposal(2), soon()).await.expect("the cluster still accepts proposals");
    });
}
