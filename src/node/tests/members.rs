//! Members join, leave and lose their data, on real sockets and files.

use super::*;
use crate::runtime::timeout;
use crate::types::{Error, Member};

pub(super) const NONE: RequestContext =
    RequestContext { deadline: None, trace: None, client: None, login: None, connection: 0 };

/// Waits until `holds`, at most ten seconds.
pub(super) async fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    for _ in 0..1000 {
        if holds() {
            return;
        }
        TestRuntime::sleep(Duration::from_millis(10)).await;
    }
    panic!("{what} takes too long");
}

impl Cluster {
    /// One running member, and the configurations of `size` members that may join it.
    pub(super) fn growing(name: &str, size: usize) -> Cluster {
        let mut cluster = Cluster::new(name, size);
        for (n, config) in cluster.configs.iter_mut().enumerate() {
            config.strict_reconfig_check = false;
            config.initial_cluster.truncate(n + 1);
            config.joins_existing_cluster = n > 0;
        }
        cluster
    }

    fn peer_urls(&self, n: usize) -> Vec<String> {
        self.configs[n].initial_cluster[n].peer_urls.clone()
    }

    /// Adds and starts member `n` through `node`.
    pub(super) async fn join(
        &self,
        node: &Node<TestRuntime>,
        n: usize,
        is_learner: bool,
    ) -> Node<TestRuntime> {
        let (added, _, _) = node.member_add(self.peer_urls(n), is_learner, NONE).await.expect("added");
        let joined = self.start(n).await;
        assert_eq!((joined.member_id(), joined.cluster_id()), (added.id, node.cluster_id()));
        timeout::<TestRuntime, _>(Duration::from_secs(10), joined.ready())
            .await
            .expect("the member is ready");
        joined
    }

    /// Runs the third of three founders only until the other `nodes` have met it. It raises no version.
    pub(super) async fn found_without_third(&self, nodes: [&Node<TestRuntime>; 2]) {
        let config = NodeConfig {
            founding_wait_ms: 60_000,
            newest_level: crate::types::limits::COMMON_LEVEL,
            ..self.configs[2].clone()
        };
        let third = Node::<TestRuntime>::open(config, TestNet, TestDisk::at(&self.root.join("n2"))).await;
        wait_until("the first election", || nodes.iter().any(|node| node.inner.consensus.status().term > 0))
            .await;
        third.expect("the node opens").stop().await;
    }

    fn wipe(&self, n: usize) {
        std::fs::remove_dir_all(self.root.join(format!("n{n}"))).expect("the directory is there");
    }
}

fn voters(node: &Node<TestRuntime>) -> usize {
    let members = node.view().members();
    members.iter().filter(|member| node.inner.consensus.is_voter(member.id)).count()
}

#[test]
fn a_founder_takes_part_only_once_it_has_met_another() {
    block_on(async {
        let cluster = Cluster::new("taken-part", 2);
        let first = cluster.start(0).await;
        wait_until("its notice of the missing founder", || first.misses_founders()).await;
        assert!(!first.has_taken_part());
        let second = cluster.start(1).await;
        first.put(put("k", "1"), NONE).await.expect("a put");
        for node in [first, second] {
            node.stop().await;
            assert!(node.has_taken_part());
        }
    });
}

#[test]
fn a_majority_of_the_founders_elects_no_leader() {
    block_on(async {
        let cluster = Cluster::new("all-founders", 3);
        let nodes = [cluster.start(0).await, cluster.start(1).await];
        TestRuntime::sleep(Duration::from_secs(10)).await;
        assert!(nodes.iter().all(|node| node.misses_founders() && node.inner.consensus.status().term == 0));
        let last = cluster.start(2).await;
        last.put(put("k", "1"), NONE).await.expect("a put");
    });
}

#[test]
fn a_cluster_grows_to_three_members_and_shrinks_to_the_last_one() {
    block_on(async {
        let cluster = Cluster::growing("grow", 3);
        let first = cluster.start(0).await;
        first.put(put("k", "1"), NONE).await.expect("a put");
        let second = cluster.join(&first, 1, false).await;
        wait_until("the promotion", || voters(&first) == 2).await;
        assert_eq!(get(&second, "k").await.as_deref(), Some(b"1".as_slice()));
        let third = cluster.join(&second, 2, false).await;
        wait_until("the promotion", || voters(&first) == 3).await;
        third.put(put("k", "2"), NONE).await.expect("a put");
        // The leader may be removed, too.
        let (members, _) = first.member_remove(first.member_id(), NONE).await.expect("removed");
        assert!(members.len() == 2 && members.iter().all(|member| member.id != first.member_id()));
        let (reason, _) =
            timeout::<TestRuntime, _>(Duration::from_secs(10), first.must_end()).await.expect("told");
        assert_eq!(reason, EndReason::Removed);
        let stopping = TestRuntime::now();
        first.stop().await;
        assert!(TestRuntime::now() - stopping < Duration::from_secs(1), "it has no leadership to transfer");
        third.put(put("k", "3"), NONE).await.expect("a put without the first member");
        third.member_remove(second.member_id(), NONE).await.expect("removed");
        assert_eq!(get(&third, "k").await.as_deref(), Some(b"3".as_slice()));
        third.put(put("k", "4"), NONE).await.expect("a put of the last member");
        let again = third.member_add(cluster.peer_urls(2), false, NONE).await;
        assert_eq!(again.err(), Some(Error::PeerUrlExists));
        assert_eq!(third.member_remove(third.member_id(), NONE).await.err(), Some(Error::Timeout));
    });
}

#[test]
fn a_learner_has_no_leader_while_the_voters_have_no_quorum() {
    block_on(async {
        let cluster = Cluster::growing("learner-minority", 3);
        let first = cluster.start(0).await;
        let second = cluster.join(&first, 1, false).await;
        wait_until("the promotion", || voters(&first) == 2).await;
        let learner = cluster.join(&first, 2, true).await;
        second.stop().await;
        drop(second);
        wait_until("the loss of the leader", || !learner.has_leader() && !first.has_leader()).await;
        let _second = cluster.start(1).await;
        wait_until("a leader", || learner.has_leader()).await;
    });
}

/// etcd:CL2, etcd:CL4 and etcd:CL10.
#[test]
fn a_learner_serves_stale_reads_until_it_is_promoted() {
    block_on(async {
        let cluster = Cluster::growing("learner", 3);
        let first = cluster.start(0).await;
        let learner = cluster.join(&first, 1, true).await;
        assert!(learner.is_learner() && !first.is_learner());
        let read = |serializable| RangeRequest {
            serializable,
            ..RangeRequest::newest(KeyRange::single(b"k".to_vec()))
        };
        assert_eq!(learner.range(read(false), NONE).await.err(), Some(Error::NotForLearner));
        learner.range(read(true), NONE).await.expect("a stale read");
        let second = first.member_add(cluster.peer_urls(2), true, NONE).await;
        assert_eq!(second.err(), Some(Error::TooManyLearners));
        assert_eq!(first.move_leader(learner.member_id(), NONE).await, Err(Error::BadLeaderTransferee));
        first.member_promote(learner.member_id(), NONE).await.expect("promoted");
        assert_eq!(
            first.member_promote(learner.member_id(), NONE).await.err(),
            Some(Error::MemberNotLearner)
        );
        wait_until("the new role", || !learner.is_learner()).await;
        first.move_leader(learner.member_id(), NONE).await.expect("moved");
        wait_until("the new leader", || learner.leads()).await;
        assert_eq!(first.move_leader(first.member_id(), NONE).await, Err(Error::NotLeader));
    });
}

/// Three members that have started, of which the third then loses its data and starts again.
async fn with_an_emptied_member(cluster: &Cluster) -> (Vec<Node<TestRuntime>>, Node<TestRuntime>) {
    let mut nodes = Vec::new();
    for n in 0..3 {
        nodes.push(cluster.start(n).await);
    }
    for node in &nodes {
        node.ready().await;
    }
    let wiped = nodes.remove(2);
    wiped.stop().await;
    drop(wiped);
    TestRuntime::sleep(Duration::from_millis(50)).await;
    cluster.wipe(2);
    (nodes, cluster.start(2).await)
}

#[test]
fn a_member_with_an_emptied_directory_is_refused() {
    block_on(async {
        let cluster = Cluster::new("wiped", 3);
        let (nodes, wiped) = with_an_emptied_member(&cluster).await;
        let (reason, text) =
            timeout::<TestRuntime, _>(Duration::from_secs(10), wiped.must_end()).await.expect("told");
        assert_eq!(reason, EndReason::LostData);
        assert!(text.contains("already been bootstrapped") && text.contains("member remove"), "{text}");
        nodes[0].put(put("k", "1"), NONE).await.expect("the others go on");
    });
}

#[test]
fn a_member_with_an_emptied_directory_is_replaced_at_its_request() {
    block_on(async {
        let mut cluster = Cluster::new("replaced", 3);
        cluster.configs.iter_mut().for_each(|config| config.replace_lost_member = true);
        let (nodes, wiped) = with_an_emptied_member(&cluster).await;
        nodes[0].put(put("k", "1"), NONE).await.expect("the others go on");
        let (reason, _) =
            timeout::<TestRuntime, _>(Duration::from_secs(40), wiped.must_end()).await.expect("replaced");
        assert_eq!(reason, EndReason::Replaced);
        let lost = wiped.member_id();
        wiped.stop().await;
        drop(wiped);
        TestRuntime::sleep(Duration::from_millis(50)).await;
        let replacement = cluster.start(2).await;
        timeout::<TestRuntime, _>(Duration::from_secs(10), replacement.ready()).await.expect("it joins");
        assert_eq!(get(&replacement, "k").await.as_deref(), Some(b"1".as_slice()));
        wait_until("the promotion", || voters(&nodes[0]) == 3).await;
        assert!(replacement.view().members().iter().all(|member| member.id != lost));
    });
}

#[test]
fn a_member_that_waits_for_its_replacement_takes_no_part() {
    block_on(async {
        let mut cluster = Cluster::new("waiting", 3);
        // The others never agree.
        cluster.configs[2].replace_lost_member = true;
        let (_nodes, wiped) = with_an_emptied_member(&cluster).await;
        let waiting = wiped.clone();
        let _waiting = TestRuntime::spawn("end", async move { waiting.must_end().await });
        assert_eq!(wiped.put(put("k", "1"), NONE).await.err(), Some(Error::Stopped));
    });
}

#[test]
fn a_checkpoint_without_a_log_starts_only_by_force() {
    block_on(async {
        let mut cluster = Cluster::new("no-log", 1);
        cluster.configs[0].snapshot_count = 1;
        let node = cluster.start(0).await;
        for _ in 0..50 {
            node.put(put("k", "1"), NONE).await.expect("a put");
            TestRuntime::sleep(Duration::from_millis(20)).await;
        }
        node.stop().await;
        drop(node);
        let directory = cluster.root.join("n0");
        std::fs::remove_dir_all(directory.join(crate::store::wal::DIRECTORY)).expect("a log");
        let _ = std::fs::remove_file(directory.join(crate::store::wal::NEWEST_SEGMENT));
        let disk = TestDisk::at(&directory);
        let refused = Node::<TestRuntime>::open(cluster.configs[0].clone(), TestNet, disk).await.err();
        assert!(refused.expect("refused").to_string().contains("--force-new-cluster"));
        cluster.configs[0].force_new_cluster = true;
        let node = cluster.start(0).await;
        assert_eq!(get(&node, "k").await.as_deref(), Some(b"1".as_slice()));
    });
}

#[test]
fn one_of_three_members_goes_on_alone_and_keeps_its_data() {
    block_on(async {
        let mut cluster = Cluster::new("alone", 3);
        let mut nodes = Vec::new();
        for n in 0..3 {
            nodes.push(cluster.start(n).await);
        }
        nodes[0].put(put("k", "1"), NONE).await.expect("a put");
        assert_eq!(get(&nodes[1], "k").await.as_deref(), Some(b"1".as_slice()));
        for node in nodes {
            node.stop().await;
        }
        TestRuntime::sleep(Duration::from_millis(50)).await;
        cluster.configs[1].force_new_cluster = true;
        let alone = cluster.start(1).await;
        assert_eq!(get(&alone, "k").await.as_deref(), Some(b"1".as_slice()));
        alone.put(put("k", "2"), NONE).await.expect("a put without the others");
        let ids: Vec<u64> = alone.view().members().iter().map(|member: &Member| member.id).collect();
        assert_eq!(ids, [alone.member_id()]);
        let other = cluster.start(0).await;
        let (reason, _) =
            timeout::<TestRuntime, _>(Duration::from_secs(10), other.must_end()).await.expect("told");
        assert_eq!(reason, EndReason::Removed);
    });
}

/// In an idle cluster the log of a dead follower is as long as that of the living one.
#[test]
fn a_stopping_leader_hands_over_to_a_connected_member() {
    block_on(async {
        let cluster = Cluster::new("handover", 5);
        let mut nodes = Vec::new();
        for n in 0..5 {
            nodes.push(cluster.start(n).await);
        }
        nodes[0].put(put("k", "1"), NONE).await.expect("a put");
        TestRuntime::sleep(Duration::from_secs(5)).await;
        nodes.sort_by_key(|node| (node.leads(), node.member_id()));
        let leader = nodes.pop().expect("five members");
        nodes.pop().expect("four followers").stop().await;
        TestRuntime::sleep(Duration::from_millis(300)).await;
        let began = TestRuntime::now();
        leader.stop().await;
        assert!(nodes.iter().any(Node::leads));
        assert!(TestRuntime::now() - began < Duration::from_millis(200));
    });
}

/// The followers of a cluster that has settled, and then its leader.
async fn settled(cluster: &Cluster) -> Vec<Node<TestRuntime>> {
    let mut nodes = Vec::new();
    for n in 0..cluster.configs.len() {
        nodes.push(cluster.start(n).await);
    }
    nodes[0].put(put("k", "1"), NONE).await.expect("a put");
    TestRuntime::sleep(Duration::from_secs(7)).await;
    nodes.sort_by_key(Node::leads);
    nodes
}

#[test]
fn followers_serve_although_nobody_listens_at_the_leaders_new_url() {
    block_on(async {
        let cluster = Cluster::new("moved", 3);
        let nodes = settled(&cluster).await;
        let (leader, term) = (&nodes[2], nodes[2].inspect_status().0.raft_term);
        let urls = vec![format!("http://127.0.0.1:{}", TestNet::free_port())];
        nodes[0].member_update(leader.member_id(), urls, NONE).await.expect("an update");
        for pause in [0, 1, 20] {
            TestRuntime::sleep(Duration::from_secs(pause)).await;
            for follower in &nodes[..2] {
                follower.put(put("k", "2"), NONE).await.expect("a put");
            }
        }
        assert!(leader.leads() && leader.inspect_status().0.raft_term == term);
    });
}

/// The leader ends with the removal in its log, and the next one commits it.
#[test]
fn a_removal_succeeds_whenever_its_leader_ends() {
    block_on(async {
        for turns in (0..60).step_by(3) {
            let mut cluster = Cluster::new(&format!("removal-{turns}"), 5);
            cluster.configs.iter_mut().for_each(|config| config.strict_reconfig_check = false);
            let nodes = settled(&cluster).await;
            let end = async {
                for _ in 0..turns {
                    crate::runtime::yield_now().await;
                }
                nodes[4].inner.consensus.stop().await;
            };
            let removal = nodes[0].member_remove(nodes[1].member_id(), NONE);
            let (removed, ()) = futures_util::future::join(removal, end).await;
            assert_eq!(removed.map(|(members, _)| members.len()), Ok(4), "after {turns} turns");
            for node in nodes {
                node.stop().await;
            }
        }
    });
}
