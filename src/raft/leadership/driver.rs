//! The task that owns [`Leadership`]: it gathers the facts, and carries out the actions.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::pending;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;

use super::survey::UNABLE;
use super::{
    Action, Call, Contact, Event, Evidence, Facts, Leader, Leadership, Motive, Obstacle, Reason, Replication,
    Survey, Timing,
};
use crate::raft::adapter::type_config;
use crate::raft::{Consensus, RaftMember};
use crate::runtime::channel::{Notify, watch};
use crate::runtime::{Either, Instant, Runtime, lock, select};
use crate::store::codec::peer::{Purpose, Reply, Request};
use crate::types::Vote;

/// Pause between checks for a new leader.
const TRANSFER_POLL: Duration = Duration::from_millis(1);

/// What the task shares with callers, and with the handlers of appends and votes.
pub(in crate::raft) struct Handle {
    /// The successor of each caller that waits for one.
    chosen: watch::Sender<Vec<u64>>,
    must_yield: Notify,
    signs: Mutex<Signs>,
}

#[derive(Clone, Copy, Default)]
struct Signs {
    /// Term and arrival of the newest leader's last append.
    heard: (u64, Instant),
    /// See [`Contact::deferred`].
    deferred: Option<Instant>,
    /// The last [`Action::Suspect`].
    suspect: Option<(Leader, Evidence)>,
}

impl Default for Handle {
    fn default() -> Self {
        Handle { chosen: watch::channel(Vec::new()).0, must_yield: Notify::new(), signs: Mutex::default() }
    }
}

impl Handle {
    /// Notes an append of the leader of `term`, before it waits for the disk.
    pub fn heard(&self, term: u64, now: Instant) {
        let heard = &mut lock(&self.signs).heard;
        *heard = (term, now).max(*heard);
    }

    pub fn last_heard(&self) -> Instant {
        lock(&self.signs).heard.1
    }

    fn choose(&self, successor: u64) -> Choice<'_> {
        self.chosen.send_if_modified(|chosen| {
            chosen.push(successor);
            true
        });
        Choice(self, successor)
    }
}

/// Withdraws a caller's choice when it is dropped.
struct Choice<'a>(&'a Handle, u64);

impl Drop for Choice<'_> {
    fn drop(&mut self) {
        self.0.chosen.send_if_modified(|chosen| {
            chosen.swap_remove(chosen.iter().position(|id| *id == self.1).expect("it was chosen"));
            true
        });
    }
}

impl<R: Runtime> Consensus<R> {
    /// Transfers leadership to the best other voter, and waits until another member leads. Does nothing on a member that
    /// does not lead, or is the only voter.
    pub async fn transfer_leadership(&self) {
        let member = &self.member;
        if member.leadership.is_leader() && !member.leadership.is_only_voter() {
            member.succession.must_yield.notify_one();
            member.successor_elected().await;
        }
    }

    /// Transfers leadership to the voter `successor`, and waits until another member leads. This member goes on leading
    /// until `successor` responds and has caught up, so the caller needs a timeout.
    pub async fn transfer_leadership_to(&self, successor: u64) {
        let member = &self.member;
        if member.leadership.is_leader() && successor != member.local.member_id {
            let choice = member.succession.choose(successor);
            member.leadership.deposed(member.leadership.term()).await;
            drop(choice);
            member.successor_elected().await;
        }
        member.note_chosen(successor).await;
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Whether `vote` is for a leader that is known to be gone. Its lease does not count then.
    pub(in crate::raft) fn is_for_gone_leader(&self, vote: Vote) -> bool {
        let Some(id) = vote.voted_for.filter(|id| vote.committed && *id != self.local.member_id) else {
            return false;
        };
        let (contact, suspect) = (self.contact(Some(id)), lock(&self.succession.signs).suspect);
        contact.is_removed
            || suspect.is_some_and(|(leader, evidence)| leader.vote() == vote && contact.bears_out(evidence))
    }

    /// Notes that this member has granted a pre-vote.
    pub(in crate::raft) fn granted_pre_vote(&self, candidate: u64, term: u64) {
        if candidate < self.local.member_id {
            lock(&self.succession.signs).deferred = Some(R::now());
            self.tie_break.granted(term, R::now());
        }
    }

    /// Runs until its task is dropped.
    pub(in crate::raft) async fn drive_leadership(self: Arc<Self>, heartbeat: Duration) {
        let timing = Timing { heartbeat, election: self.leadership.election_timeout };
        let mut leadership = Leadership::new(self.local.member_id, timing, R::now());
        let (mut running, mut actions, mut event) = (FuturesUnordered::new(), Vec::new(), Event::Tick);
        let (mut watched, mut chosen) = (None, self.succession.chosen.subscribe());
        let mut watch = pin!(self.watch_leader(watched));
        loop {
            let facts = self.facts();
            leadership.step(R::now(), &facts, event, &mut actions);
            for action in actions.drain(..) {
                self.announce(action, &facts.survey);
                running.push(self.perform(action, timing));
            }
            if std::mem::replace(&mut watched, facts.leader) != facts.leader {
                watch.set(self.watch_leader(watched));
            }
            let answered = async {
                loop {
                    match running.next().await {
                        Some(Some(answer)) => return answer,
                        Some(None) => {}
                        None => pending().await,
                    }
                }
            };
            let asked = select(answered, self.succession.must_yield.notified());
            let timer = when(leadership.next_timer().map(R::sleep_until));
            event = match select(asked, select(&mut watch, select(chosen.changed(), timer))).await {
                Either::First(Either::First(answer)) => answer,
                Either::First(Either::Second(())) => Event::Yield,
                Either::Second(Either::First(event)) => {
                    watch.set(self.watch_leader(watched));
                    event
                }
                Either::Second(Either::Second(_)) => Event::Tick,
            };
        }
    }

    /// Waits until `leader` is replaced, or hangs up.
    async fn watch_leader(&self, leader: Option<Leader>) -> Event {
        let hangs_up = when(leader.map(|leader| self.peers.hangs_up(leader.id)));
        match select(self.leadership.changed_from(leader), hangs_up).await {
            Either::First(()) => Event::Tick,
            Either::Second(()) => Event::HungUp,
        }
    }

    fn contact(&self, leader: Option<u64>) -> Contact {
        let Signs { heard: (term, at), deferred, .. } = *lock(&self.succession.signs);
        Contact {
            heard: (term > 0).then_some(at),
            is_called: leader.is_some_and(|id| self.peers.is_called_by(id)),
            is_removed: leader.is_some_and(|id| self.peers.roster.is_removed(id)),
            deferred,
        }
    }

    fn facts(&self) -> Facts {
        let (leader, survey) = (self.leadership.current(), self.survey());
        let voters =
            self.leadership.server.borrow_watched().membership_config.membership().get_joint_config().clone();
        let all = || survey.voters.iter().copied();
        let replication = Replication {
            last: self.wal.last().map_or(0, |at| at.index),
            committed: self.wal.committed().map_or(0, |at| at.index),
            matched: all().filter_map(|id| Some((id, self.progress(id).0?))).collect(),
            reaches_quorum: self.peers.reaches_quorum(self.leadership.election_timeout),
        };
        Facts {
            health: self.health(),
            leader,
            contact: self.contact(leader.map(|leader| leader.id)),
            voters,
            connected: all().filter(|id| self.peers.connected_since(*id).is_some()).collect(),
            is_manual: self.is_placed_manually(),
            chosen: self.succession.chosen.borrow().iter().copied().collect(),
            replication,
            survey,
        }
    }

    /// The part of an action that takes no time.
    fn announce(&self, action: Action, survey: &Survey) {
        match action {
            Action::Suspect(suspect) => {
                if let Some((leader, Evidence::Refusal)) = suspect {
                    tracing::info!(leader = format!("{:x}", leader.id), "the leader refuses connections");
                }
                lock(&self.succession.signs).suspect = suspect;
            }
            Action::HoldBack(holds) => self.allow_elections(!holds),
            Action::Advertise(reputation) => self.advertise(reputation),
            Action::Transfer { to, why } => log_transfer(to, why, survey),
            Action::Call(..) | Action::Campaign(_) | Action::Urge { .. } => {}
        }
    }

    /// The rest. An error of openraft means that it has ended.
    async fn perform(&self, action: Action, timing: Timing) -> Option<Event> {
        let own = self.local.member_id;
        match action {
            Action::Call(id, call) => return Some(Event::Answered(id, self.answer(call, timing).await)),
            // As a transfer, the election overrides leases, and begins only if this member still follows `leader`.
            Action::Campaign(leader) => {
                let request = TransferLeaderRequest::new(type_config::raft_vote(leader.vote())?, own, None);
                let _ = self.raft.handle_transfer_leader(request).await;
            }
            Action::Transfer { to, .. } => {
                #[cfg(mutants)]
                R::observe(crate::runtime::Observation::TransferBegan { successor: to });
                let _ = self.raft.trigger().transfer_leader(to).await;
            }
            // If it is lost, the followers elect a leader after their timeout.
            Action::Urge { to, term } => {
                let request =
                    Request::TransferLeader { vote: Leader { id: own, term }.vote(), to, last: None };
                self.control(to, request, timing.election).await;
            }
            Action::Suspect(_) | Action::HoldBack(_) | Action::Advertise(_) => {}
        }
        None
    }

    async fn answer(&self, call: Call, timing: Timing) -> Option<bool> {
        match call {
            Call::PreVote { voter, term } => Some(self.ask_for_pre_vote(voter, term, timing).await?.1),
            Call::Inquire(leader) => match self.ask_for_pre_vote(leader.id, leader.term + 1, timing).await {
                // A leader that has restarted keeps its term, but no longer counts its vote as won.
                Some((vote, _)) => Some(vote == Vote { committed: false, ..leader.vote() }),
                None => (!self.peers.is_called_by(leader.id) && self.peers.is_refused_by(leader.id).await)
                    .then_some(true),
            },
            Call::Dial(member) => Some(self.peers.is_refused_by(member).await),
            Call::Ping(member) => {
                self.control(member, Request::Ping, 2 * timing.election).await.map(|_| true)
            }
        }
    }

    /// The voter's own vote, and whether it grants the pre-vote. `None` without an answer.
    async fn ask_for_pre_vote(&self, voter: u64, term: u64, timing: Timing) -> Option<(Vote, bool)> {
        self.election_pause.check::<R>().ok()?;
        let vote = Vote { term, voted_for: Some(self.local.member_id), committed: false };
        let request = Request::Vote { vote, last: self.wal.last(), transfer: false, pre: true };
        match self.control(voter, request, timing.campaign()).await? {
            Reply::Vote { vote, granted, .. } => Some((vote, granted)),
            _ => None,
        }
    }

    async fn control(&self, member: u64, request: Request, limit: Duration) -> Option<Reply> {
        self.peers.call(member, Purpose::Control, request, limit).await.ok()
    }

    async fn successor_elected(&self) {
        while self.leadership.is_leader() || self.leadership.active_leader().is_none() {
            R::sleep(TRANSFER_POLL).await;
        }
    }
}

/// Never completes without a future.
async fn when(future: Option<impl Future<Output = ()>>) {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}

fn log_transfer(successor: u64, why: Motive, survey: &Survey) {
    let why = match why {
        Motive::Asked => return,
        Motive::Unfit(Obstacle::FullLog) => "this member's disk is full",
        Motive::Unfit(_) => "this member cannot apply the log; check its memory and its disk",
        Motive::Unable => "this member cannot commit in time; check its disk and its links",
        Motive::Better(Reason::Slow) => {
            "this member is much slower than the successor; check its CPU, disk and links"
        }
        Motive::Better(Reason::Reach) => {
            "the successor reaches members that this one does not; check the network"
        }
        Motive::Better(Reason::Priority) => "the successor has a higher --leader-priority",
    };
    let cost_ms = |member| Some(survey.cost(member)).filter(|cost| *cost < UNABLE).map(|cost| cost / 1000);
    let own = &survey.vitals[&survey.own];
    tracing::warn!(
        successor = format!("{successor:x}"),
        latency_ms = cost_ms(survey.own),
        successor_latency_ms = cost_ms(successor),
        fsync_ms = own.sync_us / 1000,
        reached_members = own.round_trips.len(),
        "transferring leadership, because {why}"
    );
}
