//! Leaders that end, fall silent or are asked to hand over, and the tickets of forwarded proposals.

use std::time::Duration;

use futures_util::future::join;

use super::block_on;
use super::cluster::{Cluster, Running, proposal, soon, wait_until};
use crate::raft::ChangeRules;
use crate::runtime::{Runtime, timeout};
use crate::store::codec::envelope;
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request, Ticket};
use crate::tests::TestRuntime;
use crate::types::{Command, Envelope, MemberChange, Vote};

/// The timers of [`Cluster`].
const HEARTBEAT: Duration = Duration::from_millis(30);
const ELECTION: Duration = Duration::from_millis(300);

/// The leader and the followers of a cluster that has settled.
async fn settled(cluster: &Cluster) -> (Running, Vec<Running>) {
    let mut running = cluster.start_all().await;
    running[0].consensus.propose(proposal(1), soon()).await.expect("a proposal");
    TestRuntime::sleep(Duration::from_secs(2)).await;
    let leader = running.iter().position(|member| member.consensus.leadership().is_leader());
    (running.remove(leader.expect("a leader")), running)
}

/// Asserts that one election brings a new leader. Returns the time until then.
async fn succession(followers: &[Running]) -> Duration {
    let (began, term) = (TestRuntime::now(), followers[0].consensus.leadership().term());
    let leader = || followers.iter().map(|it| it.consensus.leadership()).find(|it| it.is_leader());
    wait_until("a new leader", || leader().is_some()).await;
    assert_eq!(leader().map(|leader| leader.term()), Some(term + 1));
    TestRuntime::now() - began
}

#[test]
fn a_leader_that_is_gone_is_replaced_within_a_heartbeat() {
    block_on(async {
        for size in [3, 5] {
            let cluster = Cluster::new(&format!("gone-{size}"), size);
            let (leader, followers) = settled(&cluster).await;
            leader.consensus.stop().await;
            let took = succession(&followers).await;
            assert!(took <= HEARTBEAT, "{took:?} with {size} members");
        }
    });
}

#[test]
fn a_leader_that_is_removed_is_replaced_without_an_election_timeout() {
    block_on(async {
        for size in [2, 3, 5] {
            let cluster = Cluster::new(&format!("removed-{size}"), size);
            let (leader, followers) = settled(&cluster).await;
            leader.consensus.set_change_rules(ChangeRules {
                strict: false,
                max_learners: 1,
                replaces_lost: false,
            });
            let command = Command::Members(MemberChange::Remove(leader.consensus.member.local.member_id));
            let removal = Envelope { command, ..envelope::decode(&proposal(2)).expect("our own encoding") };
            let removed = leader.consensus.change_members(envelope::encode(&removal), soon(), || false).await;
            assert!(matches!(removed, Ok(Ok(_))), "{removed:?}");
            let took = succession(&followers).await;
            assert!(took <= 3 * HEARTBEAT, "{took:?} with {size} members");
        }
    });
}

#[test]
fn a_leader_that_cannot_apply_gives_way_and_is_not_chosen_again() {
    block_on(async {
        let cluster = Cluster::new("unfit", 3);
        let (leader, mut followers) = settled(&cluster).await;
        *leader.recorder.lacks_memory.lock().unwrap() = true;
        let _ = timeout::<TestRuntime, _>(ELECTION, leader.consensus.propose(proposal(2), soon())).await;
        succession(&followers).await;
        followers.sort_by_key(|it| it.consensus.leadership().is_leader());
        TestRuntime::sleep(Duration::from_secs(2)).await;
        let term = followers[1].consensus.leadership().term();
        followers[1].consensus.transfer_leadership().await;
        let successor = followers[0].consensus.leadership();
        assert_eq!((successor.is_leader(), successor.term()), (true, term + 1));
    });
}

#[test]
fn a_silent_leader_is_replaced_right_after_the_election_timeout() {
    block_on(async {
        for size in [3, 5] {
            let cluster = Cluster::new(&format!("silent-{size}"), size);
            let (leader, followers) = settled(&cluster).await;
            leader.consensus.member.raft.trigger().heartbeat().await.expect("a round of heartbeats");
            leader.consensus.member.raft.runtime_config().heartbeat(false);
            let took = succession(&followers).await;
            assert!((ELECTION..ELECTION + HEARTBEAT).contains(&took), "{took:?} with {size} members");
        }
    });
}

#[test]
fn a_leader_stays_if_its_chosen_successor_is_down() {
    block_on(async {
        let cluster = Cluster::new("dead-successor", 3);
        let (leader, followers) = settled(&cluster).await;
        let (leadership, id) =
            (leader.consensus.leadership(), |at: usize| followers[at].consensus.member.local.member_id);
        let term = leadership.term();
        followers[0].consensus.stop().await;
        let moved = timeout::<TestRuntime, _>(10 * ELECTION, leader.consensus.transfer_leadership_to(id(0)));
        assert_eq!((moved.await, leadership.is_leader(), leadership.term()), (None, true, term));
        leader.consensus.transfer_leadership_to(id(1)).await;
        assert_eq!(leadership.leader(), Some(id(1)));
    });
}

/// A read index can be that of a new leader's first entry, which its successor may never get.
#[test]
fn a_read_stops_waiting_for_its_index_when_a_later_term_is_applied() {
    block_on(async {
        let cluster = Cluster::new("lost-read-index", 3);
        let (leader, followers) = settled(&cluster).await;
        let reader = &followers[0].consensus;
        let (term, index) = (reader.applied_term(), reader.read_index(soon()).await.expect("a leader"));
        let index = index.expect("a log");
        assert_eq!(reader.reaches(index, term, soon()).await, Ok(true));
        let (reached, ()) = join(reader.reaches(index + 10, term, soon()), leader.consensus.stop()).await;
        assert_eq!(reached, Ok(false));
    });
}

#[test]
fn a_leader_appends_nothing_under_a_void_ticket_or_one_of_another_term() {
    block_on(async {
        let cluster = Cluster::new("tickets", 3);
        let (leader, followers) = settled(&cluster).await;
        let (id, term) = (leader.consensus.member.local.member_id, leader.consensus.leadership().term());
        let call = async |to, message| {
            let reply = followers[0].consensus.member.peers.call(to, Purpose::Forward, message, ELECTION);
            reply.await.expect("a reply")
        };
        let forward = async |ticket| match call(id, Request::Forward(ticket, vec![proposal(2)])).await {
            Reply::Forwarded(outcomes) => outcomes[0].map(|position| position.index),
            other => panic!("{other:?}"),
        };
        let ticket = Ticket { term, sender: 7, epoch: 3 };
        let last = forward(ticket).await.expect("a valid ticket");
        let other_follower = followers[1].consensus.member.local.member_id;
        assert_eq!(
            call(other_follower, Request::Void(ticket)).await,
            Reply::ReadIndex(Err(Refusal::NotLeader))
        );
        assert_eq!(call(id, Request::Void(ticket)).await, Reply::ReadIndex(Ok(Some(last))));
        for (term, epoch) in [(term, 3), (term, 2), (term - 1, 4), (term + 1, 4)] {
            assert_eq!(
                forward(Ticket { term, epoch, ..ticket }).await,
                Err(Refusal::NotLeader),
                "{term}, {epoch}"
            );
        }
        assert_eq!(forward(Ticket { epoch: 4, ..ticket }).await, Ok(last + 1));
        assert_eq!(forward(Ticket { sender: 8, ..ticket }).await, Ok(last + 2));
    });
}

#[test]
fn a_voter_confirms_no_leader_of_an_earlier_term() {
    block_on(async {
        let cluster = Cluster::new("confirm", 3);
        let (leader, followers) = settled(&cluster).await;
        let (member, voter) = (&leader.consensus.member, followers[0].consensus.member.local.member_id);
        let vote = member.leadership.current().expect("a leader").vote();
        for (term, expected) in [(vote.term, Reply::Appended), (vote.term - 1, Reply::HigherVote(vote))] {
            let question = Request::Confirm(Vote { term, ..vote });
            assert_eq!(member.peers.call(voter, Purpose::Control, question, ELECTION).await, Ok(expected));
        }
    });
}
