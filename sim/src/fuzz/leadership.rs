//! Three to five copies of `Leadership` on a model of Raft, whose disks, processes and answers fail.
//!
//! Once conditions are steady, an unfit leader yields, the handovers end with a leader that is not clearly slow, and a
//! leader that ends or is removed is replaced without a timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use etched::raft::leadership::*;
use etched::runtime::Instant;
use etched::store::codec::vitals::{RoundTrip, Vitals};

use super::Input;

const TIMING: Timing = Timing { heartbeat: Duration::from_millis(100), election: Duration::from_secs(1) };
/// Silence after which openraft's timers start an election.
const TIMERS: Duration = Duration::from_millis(1200);
const MAX_FAULTS: usize = 24;
const QUIET: Duration = Duration::from_secs(30);

struct Member {
    /// `None` while its process is down.
    leadership: Option<Leadership>,
    health: Health,
    sync_ms: u32,
    /// When its disk last began to hang.
    stalled: Instant,
    priority: u32,
    /// The leader that it knows.
    leader: Option<Leader>,
    contact: Contact,
    suspect: Option<Evidence>,
    holds_back: bool,
    reputation: Reputation,
}

struct Cluster<'a> {
    input: Input<'a>,
    now: Instant,
    /// By ID.
    members: Vec<Member>,
    voters: BTreeSet<u64>,
    leader: Leader,
    elected: Instant,
    /// Since when the leader has sent no heartbeats.
    silent_since: Option<Instant>,
    chosen: BTreeSet<u64>,
    is_manual: bool,
    is_faulty: bool,
    /// Actions on their way, with their arrival and their member.
    pending: Vec<(Instant, u64, Action)>,
}

pub fn run(data: &[u8]) {
    let mut cluster = Cluster::new(Input::new(data));
    for _ in 0..cluster.input.below(MAX_FAULTS) {
        cluster.inject();
        let longest_ms = cluster.input.pick(&[30, 1500, 12_000]);
        let pause = Duration::from_millis(cluster.input.below(longest_ms) as u64);
        cluster.pass(pause);
    }
    cluster.settle();
    cluster.lose_leader();
}

impl<'a> Cluster<'a> {
    fn new(mut input: Input<'a>) -> Self {
        let (size, now) = (3 + input.below(3) as u64, Instant::default());
        let member = |id| Member {
            leadership: Some(Leadership::new(id, TIMING, now)),
            health: Health::default(),
            sync_ms: 1,
            stalled: now,
            priority: input.pick(&[0, 0, 1, 2]),
            leader: None,
            contact: Contact::default(),
            suspect: None,
            holds_back: false,
            reputation: Reputation::default(),
        };
        let (members, voters, is_manual) =
            ((0..size).map(member).collect(), (0..size).collect(), input.coin());
        let (leader, (silent_since, chosen, pending)) = (Leader { id: 0, term: 0 }, Default::default());
        let mut cluster = Cluster {
            input,
            now,
            members,
            voters,
            leader,
            elected: now,
            silent_since,
            chosen,
            is_manual,
            is_faulty: true,
            pending,
        };
        cluster.elect(0);
        cluster
    }

    fn member(&self, id: u64) -> &Member {
        &self.members[id as usize]
    }

    fn up(&self) -> BTreeSet<u64> {
        self.voters.iter().copied().filter(|id| self.member(*id).leadership.is_some()).collect()
    }

    fn is_fit(&self, id: u64) -> bool {
        self.member(id).health.obstacle_to_leading().is_none()
    }

    fn has_fit_majority(&self) -> bool {
        2 * self.up().iter().filter(|id| self.is_fit(**id)).count() > self.voters.len()
    }

    fn inject(&mut self) {
        let any = self.input.below(self.members.len()) as u64;
        let id = if self.input.coin() { self.leader.id } else { any };
        let (member, good) = (&mut self.members[id as usize], Health::default());
        match self.input.below(10) {
            0 | 1 => (member.health, member.sync_ms) = (good, self.input.pick(&[1, 1, 50])),
            2 => member.health = Health { lacks_value: true, ..good },
            3 => member.health = Health { lacks_memory: true, ..good },
            4 => member.health = Health { is_log_full: true, ..good },
            5 => (member.health, member.stalled) = (Health { is_log_stalled: true, ..good }, self.now),
            6 if member.leadership.is_some() => self.kill(id),
            6 => self.restart(id),
            7 => self.step(id, Event::Yield),
            8 => self.step(id, Event::HungUp),
            _ => {
                self.chosen = self.input.coin().then_some(any).into_iter().collect();
                self.step(self.leader.id, Event::Tick);
            }
        }
    }

    fn kill(&mut self, id: u64) {
        self.members[id as usize].leadership = None;
        self.pending.retain(|(_, from, _)| *from != id);
        if id == self.leader.id {
            self.hang_up();
        }
    }

    fn hang_up(&mut self) {
        self.silent_since.get_or_insert(self.now);
        self.members.iter_mut().for_each(|member| member.contact.is_called = false);
        self.up().into_iter().for_each(|id| self.step(id, Event::HungUp));
    }

    fn restart(&mut self, id: u64) {
        let member = &mut self.members[id as usize];
        member.leadership = Some(Leadership::new(id, TIMING, self.now));
        (member.contact, member.suspect, member.holds_back, member.reputation) = Default::default();
        member.leader = Some(self.leader).filter(|leader| leader.id != id);
        self.step(id, Event::Tick);
    }

    /// A candidate wins if a majority runs, and it can save its vote.
    fn elect(&mut self, id: u64) {
        let (up, health) = (self.up(), self.member(id).health);
        if !up.contains(&id)
            || 2 * up.len() <= self.voters.len()
            || health.is_log_full
            || health.is_log_stalled
        {
            return;
        }
        self.leader = Leader { id, term: self.leader.term + 1 };
        (self.elected, self.silent_since) = (self.now, None);
        self.chosen.clear();
        self.members.iter_mut().for_each(|member| member.leader = Some(self.leader));
        up.into_iter().for_each(|id| self.step(id, Event::Tick));
    }

    fn vitals(&self, id: u64, up: &BTreeSet<u64>) -> Vitals {
        let Member { health, sync_ms, stalled, priority, reputation, .. } = *self.member(id);
        let trip = RoundTrip { least_us: 1000, usual_us: 1000 };
        Vitals {
            priority,
            is_blocked: health.is_blocked(),
            is_resting: reputation.rests_until > Some(self.now),
            sync_us: 1000
                * if health.is_log_stalled {
                    3000 + (self.now - stalled).as_millis() as u32
                } else {
                    sync_ms
                },
            round_trips: up.iter().filter(|other| **other != id).map(|other| (*other, trip)).collect(),
            futile_us: reputation.futile.filter(|(_, until)| self.now < *until).map(|(cost, _)| cost),
            ..Vitals::default()
        }
    }

    fn facts(&self, own: u64) -> Facts {
        let (member, up) = (self.member(own), self.up());
        let vitals = up.iter().map(|id| (*id, self.vitals(*id, &up))).collect();
        let (matched, reaches_quorum) =
            (up.iter().map(|id| (*id, 0)).collect(), 2 * up.len() > self.voters.len());
        Facts {
            health: member.health,
            leader: member.leader,
            contact: self.contact(own),
            voters: vec![self.voters.clone()],
            survey: Survey { own, voters: self.voters.clone(), vitals, ..Survey::default() },
            connected: up,
            is_manual: self.is_manual,
            chosen: self.chosen.clone(),
            replication: Replication { matched, reaches_quorum, ..Replication::default() },
        }
    }

    fn contact(&self, id: u64) -> Contact {
        let contact =
            Contact { is_removed: !self.voters.contains(&self.leader.id), ..self.member(id).contact };
        match self.silent_since {
            None => Contact { heard: Some(self.now), is_called: true, ..contact },
            Some(since) => Contact { heard: contact.heard.map(|_| since), ..contact },
        }
    }

    fn step(&mut self, id: u64, event: Event) {
        let (facts, mut actions) = (self.facts(id), Vec::new());
        let member = &mut self.members[id as usize];
        let Some(leadership) = &mut member.leadership else { return };
        leadership.step(self.now, &facts, event, &mut actions);
        member.contact = facts.contact;
        for action in actions {
            match action {
                Action::Suspect(suspect) => member.suspect = suspect.map(|(_, evidence)| evidence),
                Action::HoldBack(holds_back) => member.holds_back = holds_back,
                Action::Advertise(reputation) => member.reputation = reputation,
                _ => {
                    let delay_ms = if self.is_faulty { self.input.pick(&[1, 1, 30, 400]) } else { 1 };
                    self.pending.push((self.now + Duration::from_millis(delay_ms), id, action));
                }
            }
        }
    }

    fn arrive(&mut self, from: u64, action: Action) {
        let leads = self.member(from).leader == Some(Leader { id: from, ..self.leader });
        match action {
            Action::Call(call, _) if self.is_faulty && self.input.below(4) == 3 => {
                self.step(from, Event::Answered(call, None))
            }
            Action::Call(call, question) => {
                let answer = self.answer(from, question);
                self.step(from, Event::Answered(call, answer));
            }
            Action::Campaign(leader) if leader == self.leader => self.elect(from),
            Action::Transfer { to, .. } | Action::Urge { to, .. } if leads => {
                self.silent_since.get_or_insert(self.now);
                if !self.is_faulty || self.input.below(4) != 3 {
                    self.elect(to);
                }
            }
            _ => {}
        }
    }

    fn answer(&mut self, from: u64, call: Call) -> Option<bool> {
        let up = self.up();
        match call {
            Call::PreVote { voter, .. } => {
                let contact = self.contact(*up.get(&voter)?);
                let is_gone =
                    contact.is_removed || self.member(voter).suspect.is_some_and(|it| contact.bears_out(it));
                let is_granted = is_gone || contact.heard.is_none_or(|at| self.now >= at + TIMING.campaign());
                if is_granted && from < voter {
                    self.members[voter as usize].contact.deferred = Some(self.now);
                }
                Some(is_granted)
            }
            Call::Inquire(leader) => {
                Some(!up.contains(&leader.id) || self.member(leader.id).leader.is_none())
            }
            Call::Dial(id) => Some(self.member(id).leadership.is_none()),
            Call::Ping(id) => up.contains(&id).then_some(true),
        }
    }

    /// Delivers actions, and fires the timers of the members and of openraft.
    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            let timer = |id: u64| self.member(id).leadership.as_ref()?.next_timer();
            let timers: Vec<(Instant, u64)> =
                self.up().into_iter().filter_map(|id| Some((timer(id)?, id))).collect();
            let election = self.silent_since.map(|since| (since + TIMERS).max(self.now + TIMING.heartbeat));
            let times = timers.iter().map(|it| it.0).chain(self.pending.iter().map(|it| it.0));
            self.now = times.chain(election).fold(end, Instant::min);
            let now = self.now;
            timers.into_iter().filter(|(at, _)| *at <= now).for_each(|(_, id)| self.step(id, Event::Tick));
            let arrived: Vec<_> = self.pending.extract_if(.., |(at, ..)| *at <= now).collect();
            arrived.into_iter().for_each(|(_, from, action)| self.arrive(from, action));
            if self.silent_since.is_some_and(|since| now >= since + TIMERS) {
                // The least fit is the quickest.
                let mut willing: Vec<u64> =
                    self.up().into_iter().filter(|id| !self.member(*id).holds_back).collect();
                willing.sort_by_key(|id| self.is_fit(*id));
                willing.into_iter().for_each(|id| {
                    if self.silent_since.is_some() {
                        self.elect(id)
                    }
                });
            }
        }
    }

    fn settle(&mut self) {
        self.is_faulty = false;
        self.chosen.clear();
        (&self.voters - &self.up()).into_iter().for_each(|id| self.restart(id));
        while !self.has_fit_majority() {
            let unfit = self.members.iter_mut().find(|member| member.health != Health::default());
            unfit.expect("an unfit member").health = Health::default();
        }
        self.pass(Duration::from_secs(4));
        // After a handover that has not helped, a disk that hangs may be taken for load at first.
        let has_tried = self.members.iter().any(|member| member.reputation.futile.is_some());
        if has_tried && self.member(self.leader.id).health.is_log_stalled {
            self.pass(Duration::from_secs(7));
        }
        let (began, leader) = (self.now, self.leader.id);
        assert!(
            self.silent_since.is_none() && self.is_fit(leader),
            "{leader} has not yielded to a fit member"
        );
        while self.now < self.elected.max(began) + QUIET {
            assert!(self.now < began + 5 * QUIET, "the handovers do not end");
            self.pass(Duration::from_secs(1));
            assert!(self.is_fit(self.leader.id), "an unfit member has been elected");
        }
        let survey = self.facts(self.leader.id).survey;
        let is_bound = self.is_manual || survey.vitals.values().any(|vitals| vitals.futile_us.is_some());
        let faster = self.voters.iter().find(|other| survey.is_slower(survey.own, **other));
        assert!(is_bound || faster.is_none(), "{} stays, although {faster:?} is clearly faster", survey.own);
    }

    fn lose_leader(&mut self) {
        let (old, mut limit) = (self.leader, 2 * TIMING.heartbeat);
        match self.input.below(3) {
            0 => self.kill(old.id),
            1 => {
                self.voters.remove(&old.id);
                self.hang_up();
            }
            _ => (self.silent_since, limit) = (Some(self.now), TIMING.election + TIMING.heartbeat),
        }
        self.pass(limit);
        let is_replaced = self.leader != old && self.is_fit(self.leader.id);
        assert!(is_replaced, "{old:?} has no fit successor after {limit:?}");
    }
}

/// A calm cluster of each size, and streams of arbitrary faults.
pub fn seeds() -> Vec<Vec<u8>> {
    let stream = |seed: u8| (0..=63).flat_map(move |at| crc32c::crc32c(&[seed, at]).to_le_bytes()).collect();
    (0..3).map(|size| vec![size]).chain((0..8).map(stream)).collect()
}
