//! A model of Raft and of the keepers' drivers. Everything that they start ends after a delay that the input chooses.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use etched::node::keeper::{Action, Confirmed, Event, Job, KeepAlive, Keeper, Surroundings};
use etched::runtime::Instant;
use etched::state::State;
use etched::store::codec::peer::Refusal;
use etched::types::{Command, Envelope, LeaseId, LeaseTick, RequestId as ProposalId, Response};

use super::promises::{Promises, RequestId, Tick};
use super::{Input, ms};

pub const MEMBERS: usize = 3;

#[derive(Default)]
struct Member {
    keeper: Keeper<RequestId>,
    /// The term that it believes to lead, and since when.
    leads: Option<(u64, Instant)>,
    applied: usize,
    /// The number of the keeper's job, and its start.
    job: Option<(u64, Instant)>,
    longest_job: Duration,
    /// Whether it has finished a round since its last tick.
    has_had_round: bool,
    paused_until: Instant,
    applies_from: Instant,
}

struct Entry {
    command: Command,
    appended: Instant,
    /// For a tick: its member, its job, and the start of that member's term.
    tick: Option<(usize, u64, Instant, Tick)>,
}

/// What waits for a quorum round.
enum Asker {
    KeepAlives(Vec<KeepAlive<RequestId>>),
    Job { number: u64, waits_for_apply: bool },
}

/// Something that happens on one member.
enum Due {
    /// It commits its next entry, if it still leads this term.
    Commit(u64),
    Apply(usize),
    LearnRole,
    /// The voters get its question.
    Ask {
        term: u64,
        index: usize,
        asker: Asker,
    },
    Confirmed {
        term: u64,
        index: usize,
        keep_alives: Vec<KeepAlive<RequestId>>,
    },
    /// Its job ends, once it has applied `index`.
    Done {
        number: u64,
        index: usize,
        outcome: Result<Vec<i64>, Refusal>,
        is_round: bool,
    },
    /// An outage ends that began at this reading of its clock, when it had applied `index`.
    Audit {
        term: u64,
        index: usize,
        clock_ms: u64,
    },
}

pub struct Cluster<'a> {
    pub input: Input<'a>,
    pub promises: Promises,
    /// The usual delay.
    pub latency_ms: u64,
    now: Instant,
    agenda: BTreeMap<(Instant, u64), (usize, Due)>,
    /// Numbers the agenda and the jobs.
    count: u64,
    members: [Member; MEMBERS],
    term: u64,
    leader: usize,
    /// The index of the leader's first entry.
    term_index: usize,
    /// The state after each committed entry, and the lease that the entry revokes.
    committed: Vec<(State, Option<LeaseId>)>,
    uncommitted: VecDeque<Entry>,
    last_tick: Option<Tick>,
    quorum_from: Instant,
    calm_from: Option<Instant>,
}

/// What the input can do.
impl<'a> Cluster<'a> {
    pub fn new(input: Input<'a>) -> Self {
        let mut cluster = Cluster {
            input,
            promises: Promises::default(),
            latency_ms: 1,
            now: Instant(0),
            agenda: BTreeMap::new(),
            count: 0,
            members: Default::default(),
            term: 0,
            leader: 0,
            term_index: 0,
            committed: vec![(State::new(), None)],
            uncommitted: VecDeque::new(),
            last_tick: None,
            quorum_from: Instant(0),
            calm_from: None,
        };
        cluster.elect(0);
        cluster
    }

    pub fn leader(&self) -> usize {
        self.leader
    }

    pub fn state(&self) -> &State {
        &self.committed[self.commit_index()].0
    }

    pub fn append(&mut self, command: Command) {
        self.uncommitted.push_back(Entry { command, appended: self.now, tick: None });
        self.soon(self.leader, Due::Commit(self.term));
    }

    pub fn keep_alive(&mut self, member: usize, leases: &[LeaseId]) {
        let (now, index) = (self.now, self.commit_index());
        let send =
            |lease: &LeaseId| KeepAlive { lease: *lease, waiter: self.promises.sent(*lease, now, index) };
        let keep_alives = leases.iter().map(send).collect();
        self.begin_round(member, Asker::KeepAlives(keep_alives));
    }

    /// The new leader has some of the uncommitted entries. The old one learns of it later.
    pub fn elect(&mut self, member: usize) {
        self.uncommitted.truncate(self.input.below(self.uncommitted.len() + 1));
        (self.term, self.leader) = (self.term + 1, member);
        (0..self.uncommitted.len()).for_each(|_| self.soon(member, Due::Commit(self.term)));
        self.append(Command::RaiseLevel(1));
        self.term_index = self.commit_index() + self.uncommitted.len();
        (0..MEMBERS).for_each(|member| self.soon(member, Due::LearnRole));
    }

    pub fn pause(&mut self, member: usize, time: Duration) {
        self.audit_after(member, time);
        self.members[member].paused_until = self.members[member].paused_until.max(self.now + time);
    }

    pub fn lose_quorum(&mut self, member: usize, time: Duration) {
        self.audit_after(member, time);
        self.quorum_from = self.quorum_from.max(self.now + time);
    }

    /// As during a large delete, in which a preview may answer ticks.
    pub fn hold_up_apply(&mut self, member: usize, time: Duration) {
        self.members[member].applies_from = self.members[member].applies_from.max(self.now + time);
    }

    /// Waits until the faults are over, and nothing that they have delayed is left.
    pub fn calm_down(&mut self) {
        (self.input, self.latency_ms) = (Input::new(&[]), 1);
        let ends = self.members.iter().flat_map(|it| [it.paused_until, it.applies_from]);
        let end = ends.chain(self.agenda.keys().map(|(at, _)| *at)).fold(self.quorum_from, Instant::max);
        self.run_for(end - self.now + ms(100));
        self.calm_from = Some(self.now);
    }

    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let timer = |(at, it): (usize, &Member)| Some((it.keeper.next_timer()?.max(it.paused_until), at));
            let timer = self.members.iter().enumerate().filter_map(timer).min().filter(|(at, _)| *at <= end);
            let limit = timer.map_or(end, |(at, _)| at);
            if let Some(first) = self.agenda.first_entry().filter(|first| first.key().0 <= limit) {
                let ((at, _), (member, due)) = first.remove_entry();
                self.now = self.now.max(at);
                self.happen(member, due);
            } else if let Some((at, member)) = timer {
                self.now = self.now.max(at);
                self.step(member, Event::Timer);
                assert!(self.members[member].keeper.next_timer().is_none_or(|at| at > self.now), "it spins");
            } else {
                self.now = end;
                return;
            }
        }
    }

    pub fn assert_idle(&self) {
        let left: Vec<_> = self.state().leases().records().collect();
        assert!(left.is_empty(), "abandoned leases do not expire: {left:?}");
        for Member { keeper, job, .. } in &self.members {
            assert_eq!((keeper.sizes(), keeper.next_timer(), *job), ((0, 0), None, None), "a keeper is busy");
        }
    }
}

/// Raft.
impl Cluster<'_> {
    fn commit_index(&self) -> usize {
        self.committed.len() - 1
    }

    fn at(&mut self, time: Instant, member: usize, due: Due) {
        self.count += 1;
        self.agenda.insert((time, self.count), (member, due));
    }

    fn soon(&mut self, member: usize, due: Due) {
        let delay_us = match self.input.byte() {
            255 => 1_500_000,
            252.. => 300_000,
            share => 50 + self.latency_ms * 8 * u64::from(share),
        };
        self.at(self.now + Duration::from_micros(delay_us), member, due);
    }

    /// The time before which `due` cannot happen.
    fn earliest(&self, member: &Member, due: &Due) -> Instant {
        member.paused_until.max(match due {
            Due::Audit { .. } => return self.now,
            Due::Commit(_) | Due::Ask { .. } => self.quorum_from,
            Due::Apply(_) => member.applies_from,
            Due::Done { number, index, .. } if member.applied < *index && member.has_job(*number) => {
                self.now + ms(20)
            }
            Due::LearnRole | Due::Confirmed { .. } | Due::Done { .. } => self.now,
        })
    }

    fn happen(&mut self, member: usize, due: Due) {
        let earliest = self.earliest(&self.members[member], &due);
        match due {
            due if earliest > self.now => self.at(earliest, member, due),
            Due::Commit(term) if term == self.term => self.commit(),
            Due::Commit(_) => {}
            Due::Apply(index) => {
                let it = &mut self.members[member];
                it.applied = it.applied.max(index);
                if it.keeper.awaits_grant() && self.committed[it.applied].0.leases().has_pending() {
                    self.step(member, Event::Granted);
                }
            }
            Due::LearnRole => self.learn_role(member),
            Due::Ask { term, index, asker } => {
                self.end_round(member, (term == self.term).then_some((term, index)), asker)
            }
            Due::Confirmed { index, keep_alives, .. } if index > self.commit_index() => {
                self.end_round(member, None, Asker::KeepAlives(keep_alives));
            }
            Due::Confirmed { term, index, keep_alives } => {
                let it = &mut self.members[member];
                let unapplied = (it.applied < index).then(|| &self.committed[it.applied + 1..=index]);
                let unapplied_revokes = unapplied.map(|all| all.iter().filter_map(|(_, id)| *id).collect());
                it.keeper.forget_abandoned(|request| self.promises.is_abandoned(*request));
                self.step(member, Event::KeepAlives(Confirmed { term, keep_alives, unapplied_revokes }));
            }
            Due::Done { number, outcome, is_round, .. } => {
                let it = &mut self.members[member];
                if let Some((_, began)) = it.job.take_if(|(current, _)| *current == number) {
                    it.longest_job = it.longest_job.max(self.now - began);
                    it.has_had_round = is_round && outcome.is_ok();
                    self.step(member, Event::Done(outcome));
                }
            }
            Due::Audit { term, index, clock_ms } => self.audit(member, term, index, clock_ms),
        }
    }

    fn learn_role(&mut self, member: usize) {
        if self.members[member].leads.take_if(|(term, _)| *term != self.term).is_some() {
            self.step(member, Event::Deposed);
        }
        if member == self.leader && self.members[member].leads.is_none() {
            self.members[member].leads = Some((self.term, self.now));
            self.members[member].longest_job = Duration::ZERO;
            self.step(member, Event::Elected(self.term));
        }
    }

    fn begin_round(&mut self, member: usize, asker: Asker) {
        // Until it has committed an entry of its own, a leader does not know which earlier ones are committed.
        let unknown = if self.commit_index() < self.term_index { self.uncommitted.len() } else { 0 };
        let index = self.commit_index() + unknown;
        match self.members[member].leads.filter(|_| self.input.byte() < 250) {
            Some((term, _)) => self.soon(member, Due::Ask { term, index, asker }),
            None => self.end_round(member, None, asker),
        }
    }

    /// With a quorum, the term and the read index.
    fn end_round(&mut self, member: usize, confirmed: Option<(u64, usize)>, asker: Asker) {
        match (asker, confirmed) {
            (Asker::KeepAlives(keep_alives), Some((term, index))) => {
                self.soon(member, Due::Confirmed { term, index, keep_alives });
            }
            (Asker::KeepAlives(keep_alives), None) => {
                keep_alives.iter().for_each(|it| self.promises.answered(it.waiter, None, None, self.now));
            }
            (Asker::Job { number, waits_for_apply }, _) => {
                let index = confirmed.filter(|_| waits_for_apply).map_or(0, |(_, index)| index);
                let outcome = confirmed.map(|_| Vec::new()).ok_or(Refusal::NotLeader);
                self.soon(member, Due::Done { number, index, outcome, is_round: !waits_for_apply });
            }
        }
    }

    fn commit(&mut self) {
        let Entry { command, appended, tick } =
            self.uncommitted.pop_front().expect("an entry for each commit");
        let (mut state, index) = (self.state().clone(), self.committed.len());
        let envelope = Envelope { request_id: ProposalId::default(), caller: None, client: None, command };
        let (response, mut revoked) = (state.apply(&envelope).response, None);
        match (envelope.command, response, tick) {
            (Command::LeaseGrant { id, ttl }, Ok(_), _) => self.promises.granted(id, ttl, appended, index),
            (Command::LeaseRevoke { id }, response, _) => {
                revoked = Some(id);
                response.iter().for_each(|_| self.promises.ended(id, index, None));
            }
            (_, Ok(Response::LeaseTick(response)), Some((member, number, elected, tick))) => {
                self.check_clock(tick, elected, state.leases().clock());
                response.expired.iter().for_each(|id| self.promises.ended(*id, index, Some(tick)));
                let index = if self.input.coin() { 0 } else { index };
                self.soon(member, Due::Done { number, index, outcome: Ok(response.ttls), is_round: false });
            }
            (_, response, tick) => assert!(tick.is_none(), "a tick in the log has failed: {response:?}"),
        }
        self.committed.push((state, revoked));
        (0..MEMBERS).for_each(|member| self.soon(member, Due::Apply(index)));
    }
}

impl Member {
    fn has_job(&self, number: u64) -> bool {
        self.job.is_some_and(|(current, _)| current == number)
    }
}

/// The drivers.
impl Cluster<'_> {
    fn step(&mut self, member: usize, event: Event<RequestId>) {
        let (committed, it, mut actions) = (self.commit_index(), &mut self.members[member], Vec::new());
        let (view, term) = (self.committed[it.applied].0.view(), it.leads.map(|(term, _)| term));
        let (applied, committed) = (Some(it.applied as u64), Some(committed as u64));
        let at =
            Surroundings { now: self.now, view: &view, applied, committed, fixed_delay: ms(self.latency_ms) };
        it.keeper.step(at, event, &mut actions);
        for action in actions {
            match action {
                Action::Start(job) => self.start(member, job),
                Action::Cancel => self.members[member].job = None,
                Action::Answer(it, outcome) => {
                    self.promises.answered(it.waiter, outcome.ok(), term, self.now)
                }
            }
        }
    }

    fn start(&mut self, member: usize, job: Job) {
        self.count += 1;
        let (number, it) = (self.count, &mut self.members[member]);
        assert!(it.job.replace((number, self.now)).is_none(), "a keeper has one job at a time");
        assert!(it.leads.is_some(), "a deposed leader starts {job:?}");
        match job {
            Job::CatchUp => self.begin_round(member, Asker::Job { number, waits_for_apply: true }),
            Job::Round | Job::ExpiryRound => {
                self.begin_round(member, Asker::Job { number, waits_for_apply: false })
            }
            Job::Tick(tick) => self.propose(member, number, tick),
            Job::StartImported => unreachable!("there are no v2 keys"),
        }
    }

    fn propose(&mut self, member: usize, number: u64, tick: LeaseTick) {
        let it = &self.members[member];
        let (term, elected) = it.leads.expect("it leads");
        assert_eq!(tick.term, term, "a tick has its leader's term");
        let end = tick.renewed.iter().position(|id| *id == 0).expect("every tick is a delegating one");
        self.promises.delegated(&tick.renewed[..end], &self.committed[it.applied].0.view());
        // A leader also refuses proposals while it hands over.
        if term != self.term || self.input.byte() >= 250 {
            return self.soon(
                member,
                Due::Done { number, index: 0, outcome: Err(Refusal::NotLeader), is_round: false },
            );
        }
        let noted = Tick { term, proposed: self.now, follows_round: it.has_had_round };
        self.append(Command::LeaseTick(tick));
        self.uncommitted.back_mut().expect("the tick").tick = Some((member, number, elected, noted));
    }
}

/// The checks of the clock.
impl Cluster<'_> {
    /// `tick` moves the clock to `clock_ms`. Its leader has led since `elected`.
    fn check_clock(&mut self, tick: Tick, elected: Instant, clock_ms: u64) {
        let last = self.last_tick.replace(tick).filter(|last| last.term == tick.term);
        let (leases, passed) =
            (self.state().leases(), tick.proposed - last.map_or(elected, |it| it.proposed));
        let advance = ms(clock_ms - leases.clock());
        assert!(advance <= passed + ms(1), "the clock advances by {advance:?} in {passed:?}");
        let is_calm = last.zip(self.calm_from).is_some_and(|(last, calm_from)| last.proposed >= calm_from);
        assert!(!is_calm || leases.next_check().is_none() || passed < ms(1000), "no tick for {passed:?}");
    }

    fn audit_after(&mut self, member: usize, time: Duration) {
        let it = &self.members[member];
        if let Some(((term, _), reading)) = it.leads.zip(it.keeper.renewals(self.now, &[])) {
            self.at(
                self.now + time,
                member,
                Due::Audit { term, index: it.applied, clock_ms: reading.clock_ms },
            );
        }
    }

    /// While there are leases, the clock stops soon after an outage has begun.
    fn audit(&self, member: usize, term: u64, index: usize, began_ms: u64) {
        let it = &self.members[member];
        let had_leases = self.committed[index..].iter().all(|(state, _)| !state.leases().is_empty());
        let still_leads = it.leads.is_some_and(|(own, _)| own == term);
        if let Some(reading) = it.keeper.renewals(self.now, &[]).filter(|_| had_leases && still_leads) {
            let counted = ms(reading.clock_ms - began_ms);
            assert!(counted < ms(2100) + 3 * it.longest_job, "{counted:?} of an outage count");
        }
    }
}
