//! When a member campaigns, and when it gives leadership away. openraft still decides who wins, so none of this matters
//! for safety.
//!
//! [`Leadership::step`] is pure. It gets the time, the member's [`Facts`] and one [`Event`], and returns [`Action`]s,
//! which `driver` carries out.
//!
//! - `following` replaces a failed leader sooner than openraft's timers would, and without split votes.
//! - `leading` hands over when this member is unfit or slow, or is asked to.
//! - `survey` estimates how fast each voter would lead.
//!
//! A member with an [obstacle](super::health) is not chosen as a successor, and leaves the first election after its
//! leader's end to the others. Then it campaigns after all, because the cluster may have nobody better.
//!
//! `transcripts/` shows the behaviour step by step.

pub(super) mod driver;
mod following;
mod leading;
mod protocol;
mod survey;
#[cfg(test)]
mod tests;

pub use protocol::*;
pub use survey::{Reason, Survey};

use std::time::Duration;

use following::Following;
use leading::{Leading, Trial};

use crate::runtime::Instant;

/// Election timeouts without a leader after which an unfit member takes part in elections.
const LAST_RESORT_AFTER: u32 = 2;

/// One member's decisions about leadership.
pub struct Leadership {
    own: u64,
    timing: Timing,
    role: Role,
    last_call: CallId,
    reputation: Reputation,
    /// Set while this member finds out whether its last handover has helped.
    trial: Option<Trial>,
    /// The last time at which this member has led, or heard a leader.
    last_led: Instant,
    is_holding_back: bool,
}

enum Role {
    Leaderless,
    Following(Following),
    Leading(Leading),
}

/// What the roles share during one step.
struct Step<'a> {
    now: Instant,
    own: u64,
    timing: Timing,
    facts: &'a Facts,
    last_call: &'a mut CallId,
    reputation: &'a mut Reputation,
    out: &'a mut Vec<Action>,
}

/// A call that is repeated after a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    Due(Instant),
    Waiting(CallId),
}

impl Attempt {
    fn timer(self) -> Option<Instant> {
        match self {
            Attempt::Due(at) => Some(at),
            Attempt::Waiting(_) => None,
        }
    }
}

impl Step<'_> {
    fn is_due(&self, attempt: Attempt) -> bool {
        attempt.timer().is_some_and(|at| at <= self.now)
    }

    fn call(&mut self, call: Call) -> Attempt {
        self.last_call.0 += 1;
        self.out.push(Action::Call(*self.last_call, call));
        Attempt::Waiting(*self.last_call)
    }

    fn retry_after(&self, pause: Duration) -> Attempt {
        Attempt::Due(self.now + pause)
    }
}

impl Leadership {
    pub fn new(own: u64, timing: Timing, now: Instant) -> Self {
        Leadership {
            own,
            timing,
            role: Role::Leaderless,
            last_call: CallId(0),
            reputation: Reputation::default(),
            trial: None,
            last_led: now,
            is_holding_back: false,
        }
    }

    /// Must be called when the leader or the chosen successors change, and at [`Leadership::next_timer`]. Other
    /// facts may change unannounced.
    pub fn step(&mut self, now: Instant, facts: &Facts, event: Event, out: &mut Vec<Action>) {
        let (reputation, first_action) = (self.reputation, out.len());
        let Leadership { own, timing, last_call, role, trial, .. } = self;
        let step = &mut Step {
            now,
            own: *own,
            timing: *timing,
            facts,
            last_call,
            reputation: &mut self.reputation,
            out,
        };
        if role.leader(step.own) != facts.leader {
            match std::mem::replace(role, Role::of(facts.leader, step)) {
                Role::Leaderless => {}
                Role::Following(following) => following.end(step),
                Role::Leading(leading) => *trial = leading.end(step),
            }
        }
        trial.take_if(|trial| trial.is_over(step));
        match role {
            Role::Leaderless => {}
            Role::Following(following) => following.step(step, event),
            Role::Leading(leading) => leading.step(step, event),
        }
        if self.reputation != reputation {
            out.push(Action::Advertise(self.reputation));
        }
        self.hold_back(now, facts, out);
        out[first_action..].iter().for_each(|action| self.check(action, facts));
        assert!(self.next_timer().is_none_or(|at| at > now), "a step does all that is due");
    }

    pub fn next_timer(&self) -> Option<Instant> {
        let role = match &self.role {
            Role::Leaderless => None,
            Role::Following(following) => Some(following.next_timer()),
            Role::Leading(leading) => Some(leading.next_timer()),
        };
        let last_resort = self.is_holding_back.then(|| self.last_resort());
        role.into_iter().chain(self.trial.as_ref().map(Trial::next_timer)).chain(last_resort).min()
    }

    fn last_resort(&self) -> Instant {
        self.last_led + self.timing.election * LAST_RESORT_AFTER
    }

    /// Keeps openraft's timers from starting an election while this member is unfit, and others may still win.
    fn hold_back(&mut self, now: Instant, facts: &Facts, out: &mut Vec<Action>) {
        let led = if matches!(self.role, Role::Leading(_)) { Some(now) } else { facts.contact.heard };
        self.last_led = self.last_led.max(led.unwrap_or_default());
        let must_hold_back = facts.health.obstacle_to_leading().is_some() && now < self.last_resort();
        if std::mem::replace(&mut self.is_holding_back, must_hold_back) != must_hold_back {
            out.push(Action::HoldBack(must_hold_back));
        }
    }

    fn check(&self, action: &Action, facts: &Facts) {
        match *action {
            Action::Campaign(leader) => {
                assert_eq!(facts.leader, Some(leader), "a campaign is against the current leader");
                assert!(facts.is_voter(self.own), "only a voter campaigns");
                assert_eq!(facts.health.obstacle_to_leading(), None, "only a fit member campaigns");
            }
            Action::Transfer { to, .. } => {
                assert!(matches!(self.role, Role::Leading(_)), "only the leader hands over");
                assert!(to != self.own && facts.is_voter(to), "a successor is another voter");
            }
            _ => {}
        }
    }
}

impl Role {
    fn of(leader: Option<Leader>, step: &Step<'_>) -> Role {
        match leader {
            None => Role::Leaderless,
            Some(leader) if leader.id == step.own => Role::Leading(Leading::new(leader.term, step.now)),
            Some(leader) => Role::Following(Following::new(leader, step)),
        }
    }

    fn leader(&self, own: u64) -> Option<Leader> {
        match self {
            Role::Leaderless => None,
            Role::Following(following) => Some(following.leader),
            Role::Leading(leading) => Some(Leader { id: own, term: leading.term }),
        }
    }
}
