//! Single orders of events. The fuzz target `leases` tries many more.

use super::*;
use crate::state::State;
use crate::types::{Command, Envelope, RequestId, Response};

/// A leader whose log commits at once.
struct Leader {
    keeper: Keeper<()>,
    now: Instant,
    /// The state after each entry.
    states: Vec<State>,
    applied: usize,
}

impl Leader {
    /// It has lease 7 with a TTL of a second, and is catching up.
    fn elect(level: u32) -> Leader {
        let mut leader =
            Leader { keeper: Keeper::default(), now: Instant(0), states: vec![State::new()], applied: 0 };
        leader.commit(Command::RaiseLevel(level));
        leader.commit(Command::LeaseGrant { id: 7, ttl: 1 });
        leader.publish();
        assert!(matches!(leader.step(Event::Elected(1))[..], [Action::Start(Job::CatchUp)]));
        leader
    }

    fn commit(&mut self, command: Command) -> Response {
        let mut state = self.states.last().expect("a state").clone();
        let envelope = Envelope { request_id: RequestId::default(), caller: None, client: None, command };
        let response = state.apply(&envelope).response.expect("a valid command");
        self.states.push(state);
        response
    }

    fn publish(&mut self) {
        self.applied = self.states.len() - 1;
    }

    fn step(&mut self, event: Event<()>) -> Vec<Action<()>> {
        let (view, mut out) = (&self.states[self.applied].view(), Vec::new());
        let (applied, committed) = (Some(self.applied as u64), Some(self.states.len() as u64 - 1));
        let at = Surroundings { now: self.now, view, applied, committed, fixed_delay: Duration::ZERO };
        self.keeper.step(at, event, &mut out);
        out
    }

    fn wait(&mut self) -> Vec<Action<()>> {
        self.now = self.now.max(self.keeper.next_timer().expect("a timer"));
        self.step(Event::Timer)
    }

    /// Completes the job among `actions` without publishing anything, or else waits.
    fn go_on(&mut self, mut actions: Vec<Action<()>>) -> Vec<Action<()>> {
        match actions.pop() {
            None => self.wait(),
            Some(Action::Start(Job::Tick(tick))) => match self.commit(Command::LeaseTick(tick)) {
                Response::LeaseTick(response) => self.step(Event::Done(Ok(response.ttls))),
                _ => unreachable!(),
            },
            Some(_) => self.step(Event::Done(Ok(Vec::new()))),
        }
    }

    fn run_until(&mut self, mut actions: Vec<Action<()>>, is_reached: fn(&State) -> bool) -> Vec<Action<()>> {
        while !self.states.last().is_some_and(is_reached) {
            actions = self.go_on(actions);
        }
        actions
    }
}

#[test]
fn the_clock_and_keep_alives_wait_for_the_version_that_knows_delegation() {
    let mut leader = Leader::elect(DELEGATION_LEVEL - 1);
    assert!(leader.step(Event::Done(Ok(Vec::new()))).is_empty());
    let keep_alives = vec![KeepAlive { lease: 7, waiter: () }];
    assert!(
        leader
            .step(Event::KeepAlives(Confirmed { term: 1, keep_alives, unapplied_revokes: None }))
            .is_empty()
    );
    assert!((0..500).all(|_| leader.wait().is_empty()));
    leader.commit(Command::RaiseLevel(DELEGATION_LEVEL));
    leader.publish();
    let [Action::Start(Job::Tick(tick))] = &leader.wait()[..] else { panic!("no tick") };
    assert_eq!((tick.clock_ms, tick.renewed[0]), (0, 7));
    let Response::LeaseTick(response) = leader.commit(Command::LeaseTick(tick.clone())) else {
        unreachable!()
    };
    assert!(matches!(leader.step(Event::Done(Ok(response.ttls)))[..], [Action::Answer(_, Ok(1))]));
}

#[test]
fn a_round_precedes_the_expiry_of_a_lease_that_only_a_preview_has_returned() {
    let mut leader = Leader::elect(DELEGATION_LEVEL);
    let (mut actions, mut has_had_round) = (leader.step(Event::Done(Ok(Vec::new()))), false);
    loop {
        actions = match actions.pop() {
            None => leader.wait(),
            Some(Action::Start(Job::Tick(tick))) => {
                let is_first = tick.renewed[0] == 7;
                let Response::LeaseTick(response) = leader.commit(Command::LeaseTick(tick)) else {
                    unreachable!()
                };
                if response.expired == [7] {
                    break;
                }
                if is_first {
                    leader.publish();
                }
                has_had_round = false;
                leader.step(Event::Done(Ok(response.ttls)))
            }
            Some(_) => {
                has_had_round = true;
                leader.step(Event::Done(Ok(Vec::new())))
            }
        };
    }
    assert!(has_had_round);
}

#[test]
fn a_keep_alive_never_gets_the_ttl_of_an_earlier_lease_with_its_id() {
    let mut leader = Leader::elect(DELEGATION_LEVEL);
    let actions = leader.step(Event::Done(Ok(Vec::new())));
    let mut actions = leader.run_until(actions, |state| state.leases().term() == 1);
    leader.publish();
    actions =
        leader.run_until(actions, |state| state.leases().get(7).is_some_and(|it| it.deadline().is_some()));
    leader.publish();
    // From here on, only previews answer the ticks.
    actions = leader.run_until(actions, |state| state.leases().is_empty());
    leader.commit(Command::LeaseGrant { id: 7, ttl: 8 });

    for _ in 0..2 {
        let (keep_alives, unapplied_revokes) =
            (vec![KeepAlive { lease: 7, waiter: () }], Some(BTreeSet::new()));
        actions.extend(leader.step(Event::KeepAlives(Confirmed { term: 1, keep_alives, unapplied_revokes })));
        while !actions.iter().any(|it| matches!(it, Action::Answer(..))) {
            actions = leader.go_on(actions);
        }
        let answers: Vec<_> = actions.extract_if(.., |it| matches!(it, Action::Answer(..))).collect();
        assert!(matches!(answers[..], [Action::Answer(_, Ok(8))]));
    }
}

#[test]
fn a_late_round_holds_up_no_keep_alive_once_it_is_clear_that_nothing_expires() {
    let mut leader = Leader::elect(DELEGATION_LEVEL);
    let actions = leader.step(Event::Done(Ok(Vec::new())));
    // Only a preview has answered the first tick, so the next one needs a round.
    assert!(leader.run_until(actions, |state| state.leases().term() == 1).is_empty());
    let (keep_alives, unapplied_revokes) = (vec![KeepAlive { lease: 8, waiter: () }], Some(BTreeSet::new()));
    let actions = leader.step(Event::KeepAlives(Confirmed { term: 1, keep_alives, unapplied_revokes }));
    assert!(matches!(actions[..], [Action::Start(Job::ExpiryRound)]));
    leader.now += Duration::from_millis(400);
    assert!(leader.go_on(actions).is_empty());
    let ended = leader.now;
    leader.publish();
    assert!(matches!(leader.wait()[..], [Action::Start(Job::Tick(_))]));
    assert!(leader.now - ended < Duration::from_millis(50));
}
