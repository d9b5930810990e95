//! Compares the voters as leaders. The *cost* of one is the time that a write would take under it, in microseconds.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::store::codec::vitals::Vitals;

/// The cost of a leader that cannot commit.
pub const UNABLE: u64 = 1 << 40;
/// A leader is clearly worse if its cost exceeds twice another's by this much.
const MARGIN_US: u64 = 5000;
/// The distance that is not held against a member that the operator prefers. Its clients are probably near it.
const PREFERRED_DISTANCE_US: u64 = 100_000;
/// After a transfer that has not helped, the next one needs this multiple of that leader's cost.
const FUTILE_FACTOR: u64 = 4;

/// Why a leader hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Slow,
    Reach,
    Priority,
}

/// The cluster as one member sees it.
#[derive(Clone, Default)]
pub struct Survey {
    pub own: u64,
    pub voters: BTreeSet<u64>,
    /// This member and those that it reaches.
    pub vitals: BTreeMap<u64, Vitals>,
    /// Members that are no successors while the leader can commit: those in a crash loop, and those that cannot
    /// continue the backup.
    pub doubtful: BTreeSet<u64>,
    /// Whether an operator has chosen this member as the leader.
    pub is_chosen: bool,
}

fn is_clearly_worse(cost: u64, other: u64) -> bool {
    cost > 2 * other + MARGIN_US
}

impl Survey {
    /// The least and the usual round trip. A starved member measures only while it runs, so both ends count.
    fn round_trip(&self, from: u64, to: u64) -> Option<(u64, u64)> {
        if from == to {
            return Some((0, 0));
        }
        let measured = |from, to| self.vitals.get(&from)?.round_trips.get(&to);
        let there = measured(from, to)?;
        let back = measured(to, from).unwrap_or(there);
        Some((there.least_us.min(back.least_us).into(), there.usual_us.max(back.usual_us).into()))
    }

    fn distance(&self, from: u64, to: u64) -> Option<u64> {
        self.round_trip(from, to).map(|(least, _)| least)
    }

    /// The time after which a majority of the voters has taken `time`.
    fn quorum_time(&self, time: impl Fn(u64) -> Option<u64>) -> Option<u64> {
        let mut times: Vec<u64> = self.voters.iter().filter_map(|voter| time(*voter)).collect();
        times.sort_unstable();
        times.get(self.voters.len() / 2).copied()
    }

    /// `None` for a member that accepts no entries. One that is out of reach is taken to have a good disk.
    fn sync_time(&self, member: u64) -> Option<u64> {
        self.vitals.get(&member).map_or(Some(0), |it| (!it.is_blocked).then_some(it.sync_us.into()))
    }

    /// What a single bad link of `leader` costs the clients at its other end, compared with the way around it.
    fn detour(&self, leader: u64) -> u64 {
        let saved = |to, via| {
            let (direct, around) =
                (self.distance(leader, to)?, self.distance(leader, via)? + self.distance(via, to)?);
            // Two routes to a distant member differ by their jitter, which can exceed the whole cost of a commit.
            is_clearly_worse(direct, around).then(|| direct - around)
        };
        let pairs = self.voters.iter().flat_map(|to| self.voters.iter().map(move |via| (*to, *via)));
        pairs.filter_map(|(to, via)| saved(to, via)).max().unwrap_or(0)
    }

    pub fn cost(&self, leader: u64) -> u64 {
        self.cost_beyond(leader, 0)
    }

    fn cost_beyond(&self, leader: u64, free_distance: u64) -> u64 {
        let commit = self.quorum_time(|voter| {
            let (least, usual) = self.round_trip(leader, voter)?;
            Some(usual.saturating_sub(least.min(free_distance)) + self.sync_time(voter)?)
        });
        let detour = self.detour(leader).saturating_sub(free_distance);
        commit.zip(self.sync_time(leader)).map_or(UNABLE, |(commit, own)| commit.max(own) + detour)
    }

    /// The part of a write's latency on this member that does not depend on its size. A round trip counts up to
    /// `max_distance_us`, because a full queue on the way looks like distance.
    pub fn fixed_delay_us(&self, leader: u64, max_distance_us: u64) -> u64 {
        let fixed = |member| self.vitals.get(&member).map_or(0, |it| u64::from(it.fixed_us));
        let distance = |from, to| Some(self.distance(from, to)?.min(max_distance_us));
        let commit = self.quorum_time(|voter| Some(distance(leader, voter)? + fixed(voter)));
        distance(self.own, leader).unwrap_or(0) + commit.unwrap_or(0).max(fixed(leader)).max(fixed(self.own))
    }

    pub fn priority(&self, member: u64) -> u32 {
        self.vitals.get(&member).map_or(0, |vitals| vitals.priority)
    }

    pub fn reach(&self, member: u64) -> usize {
        self.vitals.get(&member).map_or(0, |vitals| vitals.round_trips.len())
    }

    pub fn is_slower(&self, member: u64, other: u64) -> bool {
        let is_preferred =
            self.priority(member) > self.priority(other) || member == self.own && self.is_chosen;
        let free_distance = if is_preferred { PREFERRED_DISTANCE_US } else { 0 };
        is_clearly_worse(self.cost_beyond(member, free_distance), self.cost(other))
    }

    fn futile_cost(&self) -> Option<u64> {
        self.vitals.values().filter_map(|vitals| vitals.futile_us).max()
    }

    /// Whether this leader's slowness may be load, which would follow the leadership as it has before.
    fn may_be_overloaded(&self) -> bool {
        self.futile_cost().is_some_and(|futile| self.cost(self.own) / FUTILE_FACTOR <= futile)
    }

    fn candidates(&self) -> impl Iterator<Item = u64> {
        self.voters.iter().copied().filter(|id| *id != self.own && self.cost(*id) < UNABLE)
    }

    /// The voters that would commit what this leader does not.
    pub fn rescuers(&self) -> impl Iterator<Item = u64> {
        self.candidates().filter(|id| self.is_slower(self.own, *id) && !self.may_be_overloaded())
    }

    fn reason_for(&self, successor: u64) -> Option<Reason> {
        let own = self.own;
        if self.reach(successor) < self.reach(own) || self.is_slower(successor, own) {
            None
        } else if self.reach(successor) > self.reach(own) {
            Some(Reason::Reach)
        } else if self.is_slower(own, successor) {
            (!self.may_be_overloaded()).then_some(Reason::Slow)
        } else {
            let is_free =
                !self.is_chosen && self.futile_cost().is_none() && !self.vitals.get(&successor)?.is_resting;
            (is_free && self.priority(successor) > self.priority(own)).then_some(Reason::Priority)
        }
    }

    /// The voter that should lead instead of this member. It would not have to hand over in its turn.
    pub fn successor(&self) -> Option<(u64, Reason)> {
        let steady = || self.candidates().filter(|id| !self.doubtful.contains(id));
        let is_beaten =
            |id| steady().any(|other| self.reach(other) >= self.reach(id) && self.is_slower(id, other));
        let better =
            steady().filter_map(|id| Some((id, self.reason_for(id)?))).filter(|(id, _)| !is_beaten(*id));
        better.max_by_key(|(id, _)| (self.reach(*id), self.priority(*id), Reverse(self.cost(*id))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::codec::vitals::RoundTrip;

    /// Three members, led by the first, with round trips in milliseconds between 1 and 2, 1 and 3, and 2 and 3.
    fn survey(round_trips_ms: [u32; 3], change: impl FnOnce(&mut [Vitals; 3])) -> Survey {
        let mut vitals = [(); 3].map(|()| Vitals { sync_us: 1000, ..Vitals::default() });
        for ((a, b), ms) in [(1, 2), (1, 3), (2, 3)].into_iter().zip(round_trips_ms) {
            let trip = RoundTrip { least_us: 1000 * ms, usual_us: 1000 * ms };
            vitals[a - 1].round_trips.insert(b as u64, trip);
            vitals[b - 1].round_trips.insert(a as u64, trip);
        }
        change(&mut vitals);
        Survey {
            own: 1,
            voters: (1..=3).collect(),
            vitals: (1..).zip(vitals).collect(),
            doubtful: BTreeSet::new(),
            is_chosen: false,
        }
    }

    #[test]
    fn only_a_clearly_worse_leader_hands_over() {
        let slow = Some((3, Reason::Slow));
        for (links, expected) in [
            ([1, 1, 1], None),
            ([400, 300, 200], None),
            ([1, 300, 300], None),
            ([1, 300, 270], None),
            ([1, 300, 100], Some((2, Reason::Slow))),
            ([300, 300, 1], slow),
            ([300, 1, 1], slow),
        ] {
            assert_eq!(survey(links, |_| ()).successor(), expected, "{links:?}");
        }
        assert_eq!(survey([1; 3], |it| it[0].sync_us = 50_000).successor(), slow);
        assert_eq!(
            survey([1; 3], |it| it.iter_mut().for_each(|it| it.sync_us = 2_000_000)).successor(),
            None
        );
        let cut = survey([1; 3], |it| it[0].round_trips.retain(|to, _| *to != 3));
        assert_eq!(Survey { doubtful: [3].into(), ..cut }.successor(), Some((2, Reason::Reach)));
    }

    #[test]
    fn a_futile_transfer_is_repeated_only_for_a_much_worse_leader() {
        let after_futile = |ms| survey([ms, ms, 1], |it| it[1].futile_us = Some(50_000)).successor();
        assert_eq!([after_futile(100), after_futile(400)], [None, Some((3, Reason::Slow))]);
    }

    #[test]
    fn health_and_the_operator_outrank_priority() {
        let preferring = |links| survey(links, |it| it[1].priority = 1);
        assert_eq!(preferring([60, 1, 60]).successor(), Some((2, Reason::Priority)));
        assert_eq!(preferring([300, 1, 300]).successor(), None);
        assert_eq!(Survey { doubtful: [2].into(), ..preferring([1; 3]) }.successor(), None);
        assert_eq!(Survey { is_chosen: true, ..preferring([60, 60, 1]) }.successor(), None);
        assert_eq!(
            Survey { is_chosen: true, ..preferring([300, 300, 1]) }.successor(),
            Some((2, Reason::Slow))
        );
    }
}
