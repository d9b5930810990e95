//! Replays `failover.transcript`: members of a cluster stop and start, and proposals commit or fail. The
//! transcript's head explains the commands.

use std::fmt::Write;

use super::block_on;
use super::cluster::{Cluster, Running, proposal, soon, wait_until};
use crate::runtime::memory::transcript;
use crate::tests::TestRuntime;

#[test]
fn failover() {
    transcript::check("src/raft/tests/failover.transcript", |text| block_on(replay(text)));
}

async fn replay(text: &str) -> String {
    let (mut actual, mut run) = (String::new(), Run::new("failover", 1));
    for line in transcript::inputs(text) {
        writeln!(actual, "{line}").expect("writing to a string succeeds");
        let words: Vec<&str> = line.split_whitespace().collect();
        if words.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(result) = run.execute(&words).await {
            writeln!(actual, "= {result}").expect("writing to a string succeeds");
        }
    }
    actual
}

/// A cluster whose members run or are stopped.
struct Run {
    cluster: Cluster,
    members: Vec<Option<Running>>,
    proposals: u64,
    /// Highest term reported so far.
    term: u64,
}

impl Run {
    fn new(name: &str, size: u64) -> Self {
        let members = (0..size).map(|_| None).collect();
        Run { cluster: Cluster::new(name, size), members, proposals: 0, term: 0 }
    }

    fn running(&self) -> impl Iterator<Item = &Running> {
        self.members.iter().flatten()
    }

    /// Index of the member that all running members follow.
    async fn leader(&self) -> usize {
        let mut leaders = Vec::new();
        wait_until("a common leader", || {
            leaders = self.running().map(|member| member.consensus.status().leader).collect();
            leaders.iter().all(|leader| leader.is_some() && *leader == leaders[0])
        })
        .await;
        leaders[0].and_then(|id| usize::try_from(id - 1).ok()).expect("a member")
    }

    async fn execute(&mut self, words: &[&str]) -> Option<String> {
        match *words {
            ["members", size] => {
                *self = Run::new(&format!("failover-{size}"), size.parse().expect("a number"))
            }
            ["start"] => {
                for at in 0..self.members.len() {
                    if self.members[at].is_none() {
                        self.members[at] = Some(self.cluster.start(at).await);
                    }
                }
            }
            ["stop", "leader"] => {
                let leader = self.leader().await;
                self.stop(leader).await;
            }
            ["stop", "follower"] => {
                let leader = self.leader().await;
                let follower =
                    (0..self.members.len()).find(|at| *at != leader && self.members[*at].is_some());
                self.stop(follower.expect("a running follower")).await;
            }
            ["propose"] => return Some(self.propose().await),
            ["status"] => return Some(self.status().await),
            _ => panic!("unknown command: {}", words.join(" ")),
        }
        None
    }

    async fn stop(&mut self, at: usize) {
        let member = self.members[at].take().expect("a running member");
        member.consensus.stop().await;
    }

    /// Proposes through every running member.
    async fn propose(&mut self) -> String {
        let has_quorum = self.running().count() > self.members.len() / 2;
        if !has_quorum {
            let leaderless = || self.running().all(|member| member.consensus.status().leader.is_none());
            wait_until("the end of the leadership", leaderless).await;
        }
        let mut outcomes = Vec::new();
        for member in self.members.iter().flatten() {
            self.proposals += 1;
            let deadline = if has_quorum { soon() } else { now_and(500) };
            let outcome = member.consensus.propose(proposal(self.proposals), deadline).await;
            outcomes.push(outcome.map_or_else(|error| error.to_string(), |_| "committed".to_owned()));
        }
        outcomes.dedup();
        outcomes.join(", then ")
    }

    async fn status(&mut self) -> String {
        self.leader().await;
        let digests = || self.running().map(|member| member.recorder.digest()).collect::<Vec<_>>();
        wait_until("equal states", || digests().windows(2).all(|pair| pair[0] == pair[1])).await;
        let term = self.running().map(|member| member.consensus.status().term).max().unwrap_or(0);
        assert!(term >= self.term, "terms never go back");
        self.term = term;
        format!("{} members with one leader and equal states", self.running().count())
    }
}

fn now_and(milliseconds: u64) -> crate::runtime::Instant {
    use crate::runtime::Runtime;
    TestRuntime::now() + std::time::Duration::from_millis(milliseconds)
}
