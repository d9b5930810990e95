//! Replaces a failed leader.
//!
//! A follower suspects its leader if it is silent for an election timeout, or gone ([`Evidence`]). The followers then ask
//! for pre-votes in turn. Each answers by what it sees itself, so a leader that reaches a majority stays. openraft's
//! timers remain for the case that nobody wins.
//!
//! A member that has just started has no connection whose end it could notice. It asks the leader that it followed last,
//! so a cluster whose members all start again waits for no timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Action, Attempt, Call, CallId, Event, Evidence, Leader, Step};
use crate::runtime::Instant;

/// How often a port is dialled, and a voter asked. A process that ends may close its port last, and another follower may
/// notice the failure a moment later.
const ATTEMPTS: u32 = 3;

pub(super) struct Following {
    pub leader: Leader,
    /// Whether the leader has ended before this member's start, and until when that is asked.
    inquiry: Option<(Attempt, Instant)>,
    /// Whether the leader's port refuses connections, and how often that has been tried.
    dial: Option<(Attempt, u32)>,
    gone: Option<Evidence>,
    /// When a refusal no longer counts. The other followers need this member's answers until then, even if its own
    /// campaign has ended.
    refusal_ends: Option<Instant>,
    /// When the leader has been silent for too long, unless it is heard meanwhile.
    silence_due: Instant,
    /// The last silence that has caused a campaign.
    opposed: Option<Cause>,
    campaign: Option<Campaign>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Gone(Evidence),
    /// The leader has been silent since it was heard at this time.
    Silence(Option<Instant>),
}

/// A round of pre-votes.
struct Campaign {
    cause: Cause,
    began: Instant,
    /// This member's turn, until it has come.
    turn: Option<Instant>,
    /// The time in which all followers have had their turn.
    round: Duration,
    /// The voters that may still grant a pre-vote, and how often each has been asked.
    asking: BTreeMap<u64, (Attempt, u32)>,
    granted: BTreeSet<u64>,
}

impl Following {
    pub fn new(leader: Leader, step: &Step<'_>) -> Self {
        let silence_due = step.now + step.timing.election;
        let inquiry = Some((Attempt::Due(step.now), silence_due));
        Following {
            leader,
            inquiry,
            dial: None,
            gone: None,
            refusal_ends: None,
            silence_due,
            opposed: None,
            campaign: None,
        }
    }

    pub fn end(mut self, step: &mut Step<'_>) {
        self.suspect(step, None);
    }

    pub fn next_timer(&self) -> Instant {
        let attempts = self.inquiry.map(|it| it.0).into_iter().chain(self.dial.map(|it| it.0));
        let timers = attempts.filter_map(Attempt::timer).chain(self.refusal_ends);
        timers.chain(self.campaign.iter().flat_map(Campaign::timers)).fold(self.silence_due, Instant::min)
    }

    pub fn step(&mut self, step: &mut Step<'_>, event: Event) {
        let contact = step.facts.contact;
        self.inquiry.take_if(|(_, deadline)| contact.heard.is_some() || step.now >= *deadline);
        match event {
            Event::HungUp => self.dial = Some((Attempt::Due(step.now), 0)),
            Event::Answered(call, answer) => self.learn(step, call, answer),
            _ => {}
        }
        if contact.is_removed && self.gone != Some(Evidence::Removal) {
            sometimes!("a follower finds its leader removed");
            self.find_gone(step, Evidence::Removal);
        }
        if self.refusal_ends.take_if(|end| *end <= step.now).is_some() {
            self.suspect(step, None);
        }
        if let Some((attempt, _)) = self.inquiry.as_mut().filter(|(attempt, _)| step.is_due(*attempt)) {
            *attempt = step.call(Call::Inquire(self.leader));
        }
        self.dial.take_if(|(attempt, _)| contact.is_removed || contact.is_called && step.is_due(*attempt));
        if let Some((attempt, count)) = self.dial.as_mut().filter(|(attempt, _)| step.is_due(*attempt)) {
            (*attempt, *count) = (step.call(Call::Dial(self.leader.id)), *count + 1);
        }
        self.notice_silence(step);
        self.campaign.take_if(|campaign| campaign.is_over(step, self.leader));
    }

    fn learn(&mut self, step: &mut Step<'_>, call: CallId, answer: Option<bool>) {
        let (waiting, retry) = (Attempt::Waiting(call), step.retry_after(step.timing.turn()));
        if let Some((_, deadline)) = self.inquiry.take_if(|(attempt, _)| *attempt == waiting) {
            self.inquiry = answer.is_none().then_some((retry, deadline));
            if answer == Some(true) {
                sometimes!("a member finds its last leader gone when it starts");
                self.find_gone(step, Evidence::Start);
            }
        } else if let Some((_, count)) = self.dial.take_if(|(attempt, _)| *attempt == waiting) {
            self.dial = (answer != Some(true) && count < ATTEMPTS).then_some((retry, count));
            if answer == Some(true) {
                sometimes!("a follower finds its leader gone");
                self.find_gone(step, Evidence::Refusal);
            }
        } else if let Some(campaign) = &mut self.campaign {
            campaign.learn(step, waiting, answer == Some(true));
        }
    }

    fn find_gone(&mut self, step: &mut Step<'_>, evidence: Evidence) {
        self.suspect(step, Some(evidence));
        self.refusal_ends = (evidence == Evidence::Refusal).then(|| step.now + step.timing.campaign());
        self.campaign = Campaign::new(Cause::Gone(evidence), self.leader, step);
    }

    fn suspect(&mut self, step: &mut Step<'_>, gone: Option<Evidence>) {
        if std::mem::replace(&mut self.gone, gone) != gone {
            step.out.push(Action::Suspect(gone.map(|evidence| (self.leader, evidence))));
        }
    }

    fn notice_silence(&mut self, step: &Step<'_>) {
        if step.now < self.silence_due {
            return;
        }
        let (heard, limit) = (step.facts.contact.heard, step.timing.election);
        if let Some(due) = heard.map(|at| at + limit).filter(|due| *due > step.now) {
            self.silence_due = due;
            return;
        }
        self.silence_due = step.now + limit;
        let cause = Cause::Silence(heard);
        if self.opposed.replace(cause) != Some(cause) {
            self.campaign = Campaign::new(cause, self.leader, step);
        }
    }
}

impl Campaign {
    /// `None` unless this member is a voter.
    fn new(cause: Cause, leader: Leader, step: &Step<'_>) -> Option<Campaign> {
        let voters: BTreeSet<u64> = step.facts.voters.iter().flatten().copied().collect();
        let turns =
            |last: u64| voters.range(..=last).filter(|id| **id != leader.id).map(|_| step.timing.turn());
        let turn = step.now + turns(step.own).sum();
        let others = voters.iter().filter(|id| **id != step.own);
        voters.contains(&step.own).then(|| Campaign {
            cause,
            began: step.now,
            turn: Some(turn),
            round: turns(u64::MAX).sum(),
            asking: others.map(|id| (*id, (Attempt::Due(turn), 0))).collect(),
            granted: BTreeSet::from([step.own]),
        })
    }

    fn timers(&self) -> impl Iterator<Item = Instant> {
        self.asking.values().filter_map(|(attempt, _)| attempt.timer()).chain(self.turn)
    }

    fn learn(&mut self, step: &Step<'_>, waiting: Attempt, is_granted: bool) {
        for (voter, (attempt, _)) in self.asking.iter_mut().filter(|(_, (attempt, _))| *attempt == waiting) {
            *attempt = step.retry_after(self.round);
            self.granted.extend(is_granted.then_some(*voter));
        }
    }

    /// Whether the leader is still suspect, and this member the one to replace it.
    fn is_justified(&self, step: &Step<'_>) -> bool {
        let (facts, contact) = (step.facts, step.facts.contact);
        let is_suspect = match self.cause {
            Cause::Gone(evidence) => contact.bears_out(evidence),
            Cause::Silence(heard) => contact.heard == heard,
        };
        // If two have granted each other's pre-votes, only one campaigns.
        let is_first = contact.deferred < Some(self.began);
        is_suspect && is_first && facts.is_voter(step.own) && facts.health.obstacle_to_leading().is_none()
    }

    /// Asks the voters that are due, and begins an election once a quorum would vote for this member.
    fn is_over(&mut self, step: &mut Step<'_>, leader: Leader) -> bool {
        if step.now >= self.began + step.timing.campaign() {
            return true;
        }
        self.turn.take_if(|turn| *turn <= step.now);
        let is_justified = self.is_justified(step);
        let is_majority = |set: &BTreeSet<u64>| 2 * (set & &self.granted).len() > set.len();
        if self.turn.is_none() && step.facts.voters.iter().all(is_majority) {
            sometimes!("a follower campaigns before the timers of openraft", is_justified);
            step.out.extend(is_justified.then_some(Action::Campaign(leader)));
            return true;
        }
        self.asking.retain(|voter, (attempt, count)| {
            !self.granted.contains(voter) && (*count < ATTEMPTS || attempt.timer().is_none())
        });
        for (voter, (attempt, count)) in &mut self.asking {
            if step.is_due(*attempt) {
                let ask = Call::PreVote { voter: *voter, term: leader.term + 1 };
                *attempt = if is_justified { step.call(ask) } else { step.retry_after(self.round) };
                *count += 1;
            }
        }
        self.turn.is_none() && self.asking.is_empty()
    }
}
