//! Replaces a failed leader sooner than openraft's timers would, and without split votes.
//!
//! A follower suspects its leader if it is silent for an election timeout, or gone: its connection has ended and its
//! port refuses new ones. The followers then ask for pre-votes in turn. Each answers by what it sees itself, so a leader
//! that reaches a majority stays. openraft's timers remain for the case that nobody wins.
//!
//! A member that has just started has no connection whose end it could notice. It asks the leader that it followed last,
//! so a cluster whose members all start again waits for no timeout.
//!
//! This decides only when an election begins. Reads and leases do not rely on it.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{join, join3};
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;

use super::RaftMember;
use super::adapter::type_config;
use super::leadership::Leader;
use crate::runtime::{Instant, Runtime, lock, select, timeout};
use crate::store::codec::peer::{Purpose, Reply, Request};
use crate::types::Vote;

/// Turns of followers in one heartbeat interval.
const TURNS_PER_HEARTBEAT: u32 = 5;
/// How often a port is dialled, and a voter asked. Another follower may notice the failure a moment later.
const ATTEMPTS: u32 = 3;

/// How this member has learned that its leader is gone.
#[derive(Clone, Copy)]
enum Evidence {
    /// The leader's port refuses connections. That holds until the leader connects to this member.
    Refusal,
    /// At this member's start, the leader was down or had restarted too. That holds until a leader is heard.
    Start,
}

/// What this member knows of its leader's failure.
pub(super) struct Failover {
    /// Time between the campaigns of two followers.
    turn: Duration,
    /// Term and arrival of the newest leader's last append.
    heard: Mutex<(u64, Instant)>,
    /// The leader, while it is known to be gone.
    gone: Mutex<Option<(Leader, Evidence)>>,
    /// When this member last granted a pre-vote to one whose turn comes earlier.
    deferred: Mutex<Option<Instant>>,
}

impl Failover {
    pub fn new(heartbeat: Duration) -> Self {
        let (heard, gone, deferred) = Default::default();
        Failover { turn: heartbeat / TURNS_PER_HEARTBEAT, heard, gone, deferred }
    }

    /// Notes an append of the leader of `term`, before it waits for the disk.
    pub fn heard(&self, term: u64, now: Instant) {
        let mut heard = lock(&self.heard);
        *heard = (term, now).max(*heard);
    }

    pub fn last_heard(&self) -> Instant {
        lock(&self.heard).1
    }

    /// Whether any leader was heard since the start.
    fn has_heard(&self) -> bool {
        lock(&self.heard).0 > 0
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Watches each leader that this member follows. Runs until its task is dropped.
    pub async fn watch_leaders(self: Arc<Self>) {
        loop {
            let leader = self.leadership.followed().await;
            let watch = join3(
                self.replace_at_start(leader),
                self.replace_when_gone(leader),
                self.replace_when_silent(leader),
            );
            select(self.leadership.replaced(leader), watch).await;
            *lock(&self.failover.gone) = None;
        }
    }

    /// Whether `vote` is for a leader that this member has found gone. Its lease does not count then.
    pub fn is_for_gone_leader(&self, vote: Vote) -> bool {
        let gone = *lock(&self.failover.gone);
        gone.filter(|(leader, _)| vote == leader.vote()).is_some_and(|(leader, evidence)| match evidence {
            Evidence::Refusal => !self.peers.is_called_by(leader.id),
            Evidence::Start => !self.failover.has_heard(),
        })
    }

    /// Notes that this member has granted a pre-vote. If two have granted each other's, only one campaigns.
    pub fn granted_pre_vote(&self, candidate: u64, term: u64) {
        if candidate < self.local.member_id {
            *lock(&self.failover.deferred) = Some(R::now());
            self.tie_break.granted(term, R::now());
        }
    }

    async fn replace_at_start(&self, leader: Leader) {
        let has_ended = timeout::<R, _>(self.leadership.election_timeout, self.has_ended_unheard(leader));
        if has_ended.await == Some(true) {
            sometimes!("a member finds its last leader gone when it starts");
            *lock(&self.failover.gone) = Some((leader, Evidence::Start));
            self.campaign(leader, || !self.failover.has_heard()).await;
        }
    }

    /// Whether the process that was `leader` has ended. False as soon as a leader is heard.
    async fn has_ended_unheard(&self, leader: Leader) -> bool {
        while !self.failover.has_heard() {
            if let Some((vote, _)) = self.ask_for_pre_vote(leader.id, leader.term + 1).await {
                // A leader that has restarted keeps its term, but no longer counts its vote as won.
                return vote == Vote { committed: false, ..leader.vote() };
            }
            if !self.peers.is_called_by(leader.id) && self.peers.is_refused_by(leader.id).await {
                return true;
            }
            R::sleep(self.failover.turn).await;
        }
        false
    }

    async fn replace_when_gone(&self, leader: Leader) {
        loop {
            self.peers.hangs_up(leader.id).await;
            let is_gone = self.refuses(leader).await;
            if !is_gone {
                continue;
            }
            sometimes!("a follower finds its leader gone");
            tracing::info!(leader = format!("{:x}", leader.id), "the leader refuses connections");
            *lock(&self.failover.gone) = Some((leader, Evidence::Refusal));
            // The other followers need this member's answers, even if its own campaign has ended.
            let campaign = self.campaign(leader, || self.is_for_gone_leader(leader.vote()));
            join(campaign, R::sleep(self.campaign_time())).await;
            *lock(&self.failover.gone) = None;
        }
    }

    /// Whether the leader's port refuses connections. A process that ends may close its port last.
    async fn refuses(&self, leader: Leader) -> bool {
        for _ in 0..ATTEMPTS {
            if self.peers.is_called_by(leader.id) {
                return false;
            }
            if self.peers.is_refused_by(leader.id).await {
                return true;
            }
            R::sleep(self.failover.turn).await;
        }
        false
    }

    async fn replace_when_silent(&self, leader: Leader) {
        let limit = self.leadership.election_timeout;
        let (mut since, mut campaigned) = (R::now(), None);
        loop {
            R::sleep_until(since + limit).await;
            let heard = self.failover.last_heard();
            if heard > since {
                since = heard;
                continue;
            }
            if campaigned.replace(heard) != Some(heard) {
                self.campaign(leader, || self.failover.last_heard() == heard).await;
            }
            since = R::now();
        }
    }

    fn campaign_time(&self) -> Duration {
        self.leadership.election_timeout / 2
    }

    /// Begins an election if a quorum would vote for this member, and the leader is still suspect then.
    async fn campaign(&self, leader: Leader, is_suspect: impl Fn() -> bool) {
        let (own, began) = (self.local.member_id, R::now());
        let may_campaign = || {
            let can_lead = !self.wal.is_full() && !self.is_stalled() && !self.replica.lacks_memory();
            can_lead && is_suspect() && *lock(&self.failover.deferred) < Some(began)
        };
        let pre_votes = timeout::<R, _>(self.campaign_time(), self.wins_pre_votes(leader, &may_campaign));
        if pre_votes.await != Some(true) || !may_campaign() {
            return;
        }
        let Some(vote) = type_config::raft_vote(leader.vote()) else { return };
        sometimes!("a follower campaigns before the timers of openraft");
        // As a transfer, the election overrides leases, and begins only if this member still follows `leader`. An error
        // means that openraft has ended.
        let _ = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, own, None)).await;
    }

    /// Waits for this member's turn, and asks the other voters.
    async fn wins_pre_votes(&self, leader: Leader, may_campaign: &impl Fn() -> bool) -> bool {
        let own = self.local.member_id;
        let membership = self.leadership.server.borrow_watched().membership_config.clone();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        if !voters.contains(&own) {
            return false;
        }
        let turns =
            |last: u64| voters.range(..=last).filter(|id| **id != leader.id).map(|_| self.failover.turn);
        let round: Duration = turns(u64::MAX).sum();
        R::sleep(turns(own).sum()).await;
        let mut answers = FuturesUnordered::new();
        for voter in voters.iter().copied().filter(|id| *id != own) {
            answers.push(async move {
                for _ in 0..ATTEMPTS {
                    if may_campaign() && self.would_vote(voter, leader.term + 1).await {
                        return Some(voter);
                    }
                    R::sleep(round).await;
                }
                None
            });
        }
        let mut granted = BTreeSet::from([own]);
        let is_majority =
            |set: &BTreeSet<u64>, granted: &BTreeSet<u64>| 2 * (set & granted).len() > set.len();
        while !membership.membership().get_joint_config().iter().all(|set| is_majority(set, &granted)) {
            let Some(answer) = answers.next().await else { return false };
            granted.extend(answer);
        }
        true
    }

    async fn would_vote(&self, voter: u64, term: u64) -> bool {
        self.ask_for_pre_vote(voter, term).await.is_some_and(|(_, is_granted)| is_granted)
    }

    /// The voter's own vote, and whether it grants the pre-vote. `None` without an answer.
    async fn ask_for_pre_vote(&self, voter: u64, term: u64) -> Option<(Vote, bool)> {
        self.election_pause.check::<R>().ok()?;
        let vote = Vote { term, voted_for: Some(self.local.member_id), committed: false };
        let request = Request::Vote { vote, last: self.wal.last(), transfer: false, pre: true };
        match self.peers.call(voter, Purpose::Control, request.into(), self.campaign_time()).await {
            Ok(Reply::Vote { vote, granted, .. }) => Some((vote, granted)),
            _ => None,
        }
    }
}
