//! Replays `transcripts/` on one member, with a heartbeat of 100 ms and an election timeout of one second.
//!
//! | command | meaning |
//! |---|---|
//! | `member ID of N` | starts this member among N healthy voters |
//! | `leader ID TERM`, `no-leader` | what openraft reports |
//! | `wait MS` | lets the time pass; `wait MS hearing` with heartbeats from the leader |
//! | `hang-up`, `remove-leader` | the leader's connection ends; in the second case because its removal is applied |
//! | `answer CALL yes`, `no` or `none` | answers a call |
//! | `defer` | this member grants a pre-vote to one with a lower ID |
//! | `health WORD` | `good`, `full`, `stalled` or `lacks-value` |
//! | `blocked ID`, `fsync ID MS`, `priority ID N` | changes a member's vitals |
//! | `log LAST COMMITTED`, `matched ID INDEX` | the leader's replication |
//! | `yield`, `choose ID`, `withdraw` | requests of callers |

use std::fmt::Write;
use std::time::Duration;

use super::*;
use crate::runtime::memory::transcript;
use crate::store::codec::vitals::{RoundTrip, Vitals};

const TIMING: Timing = Timing { heartbeat: Duration::from_millis(100), election: Duration::from_secs(1) };

#[test]
fn failover() {
    transcript::check("src/raft/leadership/transcripts/failover.transcript", replay);
}

#[test]
fn handover() {
    transcript::check("src/raft/leadership/transcripts/handover.transcript", replay);
}

fn replay(text: &str) -> String {
    let mut member = Member::new(1, 1, String::new());
    for line in transcript::inputs(text) {
        writeln!(member.output, "{line}").expect("writing to a string succeeds");
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            [] | ["#", ..] => {}
            ["member", own, "of", size] => member = Member::new(number(own), number(size), member.output),
            ["wait", ms] => member.wait(number(ms), false),
            ["wait", ms, "hearing"] => member.wait(number(ms), true),
            _ => {
                let event = change(&mut member.facts, member.now, &words);
                member.step(event);
            }
        }
    }
    member.output
}

fn number(word: &str) -> u64 {
    word.parse().expect("a number")
}

fn change(facts: &mut Facts, now: Instant, words: &[&str]) -> Event {
    let good = Health::default();
    let mut vitals = |id, change: &dyn Fn(&mut Vitals)| {
        change(facts.survey.vitals.get_mut(&number(id)).expect("a member"))
    };
    match *words {
        ["leader", id, term] => facts.leader = Some(Leader { id: number(id), term: number(term) }),
        ["no-leader"] => facts.leader = None,
        ["hang-up" | "remove-leader"] => {
            (facts.contact.is_called, facts.contact.is_removed) = (false, words[0] == "remove-leader");
            return Event::HungUp;
        }
        ["answer", call, word] => {
            return Event::Answered(CallId(number(call)), (word != "none").then_some(word == "yes"));
        }
        ["defer"] => facts.contact.deferred = Some(now),
        ["health", "good"] => facts.health = good,
        ["health", "full"] => facts.health = Health { is_log_full: true, ..good },
        ["health", "stalled"] => facts.health = Health { is_log_stalled: true, ..good },
        ["health", "lacks-value"] => facts.health = Health { lacks_value: true, ..good },
        ["blocked", id] => vitals(id, &|it| it.is_blocked = true),
        ["fsync", id, ms] => vitals(id, &|it| it.sync_us = 1000 * number(ms) as u32),
        ["priority", id, priority] => vitals(id, &|it| it.priority = number(priority) as u32),
        ["log", last, committed] => {
            (facts.replication.last, facts.replication.committed) = (number(last), number(committed))
        }
        ["matched", id, index] => drop(facts.replication.matched.insert(number(id), number(index))),
        ["yield"] => return Event::Yield,
        ["choose", id] => facts.chosen = [number(id)].into(),
        ["withdraw"] => facts.chosen.clear(),
        _ => panic!("unknown command {words:?}"),
    }
    Event::Tick
}

struct Member {
    leadership: Leadership,
    facts: Facts,
    now: Instant,
    output: String,
}

impl Member {
    fn new(own: u64, size: u64, output: String) -> Self {
        let vitals = |id| {
            let others = (1..=size).filter(|other| *other != id);
            let round_trips =
                others.map(|other| (other, RoundTrip { least_us: 1000, usual_us: 1000 })).collect();
            (id, Vitals { sync_us: 1000, round_trips, ..Vitals::default() })
        };
        let (voters, vitals) = ((1..=size).collect(), (1..=size).map(vitals).collect());
        let survey = Survey { own, voters, vitals, ..Survey::default() };
        let matched = (1..=size).map(|id| (id, 0)).collect();
        let replication = Replication { matched, reaches_quorum: true, ..Replication::default() };
        let (voters, connected) = (vec![survey.voters.clone()], survey.voters.clone());
        let facts = Facts { voters, connected, survey, replication, ..Facts::default() };
        Member { leadership: Leadership::new(own, TIMING, Instant(0)), facts, now: Instant(0), output }
    }

    fn wait(&mut self, ms: u64, is_hearing: bool) {
        for _ in 0..ms {
            self.now += Duration::from_millis(1);
            if is_hearing {
                (self.facts.contact.heard, self.facts.contact.is_called) = (Some(self.now), true);
            }
            if self.leadership.next_timer().is_some_and(|at| at <= self.now) {
                self.step(Event::Tick);
            }
        }
    }

    fn step(&mut self, event: Event) {
        let (mut actions, ms) = (Vec::new(), |at: Instant| at.0 / 1_000_000);
        self.leadership.step(self.now, &self.facts, event, &mut actions);
        for action in actions {
            let text = match action {
                Action::Call(id, call) => format!("call {}: {call:?}", id.0),
                Action::Advertise(Reputation { rests_until, futile }) => {
                    let futile = futile.map_or(String::new(), |(cost, until)| {
                        format!("; a cost of {} ms may be load until {} ms", cost / 1000, ms(until))
                    });
                    format!("Advertise: resting until {} ms{futile}", rests_until.map_or(0, ms))
                }
                other => format!("{other:?}"),
            };
            writeln!(self.output, "= {} ms: {text}", ms(self.now)).expect("writing to a string succeeds");
        }
    }
}
