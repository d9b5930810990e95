//! The time that has passed for leases, by the clocks of their leaders.
//!
//! Time counts while a leader ticks the lease clock. Between two ticks of one leader, exactly the time on
//! its own clock has passed. Between the last tick of a leader and the first tick of its successor, no time
//! has passed at least, and at most the time on the successor's clock since it became leader.
//!
//! A leader that was held up cannot know whether renewals were possible. For that interval and a second after it, as
//! little may have passed as its ticks say.

use std::collections::BTreeMap;

use etched::types::RequestId;

use super::Tick;

/// A leader is held up by a tick that takes longer than this to apply.
const PROMPT_NS: u64 = 240_000_000;
/// Time after that in which the lease clock may still stand.
const GRACE_NS: u64 = 1_000_000_000;

/// Time since the start of the cluster, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Elapsed {
    pub at_least: u64,
    pub at_most: u64,
}

/// An applied tick, with the clocks at its proposal.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedTick {
    pub term: u64,
    /// The replicated lease clock after the tick.
    pub clock_ms: u64,
    pub node: u32,
    incarnation: u64,
    /// The leader's own clock at the proposal.
    pub local_ns: u64,
    /// True time at the proposal.
    pub proposed_ns: u64,
}

/// Two consecutive ticks, and the longest time that may have passed between them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub last: TimedTick,
    pub tick: TimedTick,
    pub at_most_ns: u64,
    /// The longest that one of the few ticks before `last` took to apply.
    pub commit_ns: u64,
}

#[derive(Debug, Default)]
pub(super) struct Clock {
    elapsed: Elapsed,
    last: Option<TimedTick>,
    /// The leader of each term, and its own clock when it became leader.
    leaders: BTreeMap<u64, (u32, u64)>,
    /// By node: the newest term in its log, and its own clock when it appended the first entry of that term.
    first_appended: BTreeMap<u32, (u64, u64)>,
    /// Proposals of members' own requests: node, its own clock, and true time.
    proposed: BTreeMap<RequestId, (u32, u64, u64)>,
    /// Each node's own clock when it last applied a tick to a lease clock, by node and lease clock.
    applied: BTreeMap<(u32, u64), u64>,
    /// The times that the last ticks took to apply on their leader.
    commits_ns: [u64; 3],
    /// True time at which a fault of each node last began or ended, or a slow round ended.
    disturbed_ns: BTreeMap<u32, u64>,
    /// The term of the last leader that was held up, and its own clock at the end of [`GRACE_NS`].
    held_up_until: (u64, u64),
}

impl Clock {
    /// The clock of a cluster whose replicated lease clock begins at `clock_ms`.
    pub fn continuing(clock_ms: u64, elapsed_ns: u64) -> Clock {
        let last = TimedTick { term: 0, clock_ms, node: 0, incarnation: 0, local_ns: 0, proposed_ns: 0 };
        let elapsed = Elapsed { at_least: elapsed_ns, at_most: elapsed_ns };
        Clock { elapsed, last: Some(last), ..Clock::default() }
    }

    pub fn last(&self) -> Option<TimedTick> {
        self.last
    }

    pub fn elapsed(&self) -> Elapsed {
        self.elapsed
    }

    /// The time that has passed at most by now, if the leader of the last tick still leads. `local_ns`
    /// returns a node's own clock.
    pub fn at_most_now(&self, local_ns: impl Fn(u32) -> u64) -> Option<u64> {
        let (last, (newest, _)) = (self.last?, self.leaders.last_key_value()?);
        let since = local_ns(last.node).saturating_sub(last.local_ns);
        (*newest == last.term).then_some(self.elapsed.at_most + since)
    }

    pub fn proposed(&mut self, request_id: RequestId, node: u32, local_ns: u64, time_ns: u64) {
        self.proposed.insert(request_id, (node, local_ns, time_ns));
    }

    pub fn applied_by(&mut self, node: u32, clock_ms: u64, local_ns: u64) {
        self.applied.insert((node, clock_ms), local_ns);
    }

    pub fn disturbed(&mut self, time_ns: u64, node: u32) {
        self.disturbed_ns.insert(node, time_ns);
    }

    /// A quorum round before a tick holds the leader up like a tick.
    pub fn round_ended(&mut self, time_ns: u64, node: u32, took_ms: u64) {
        if took_ms * 1_000_000 > PROMPT_NS {
            self.disturbed(time_ns, node);
        }
    }

    /// The request was applied and needs no record any more.
    pub fn forget(&mut self, request_id: Option<RequestId>) {
        if let Some(request_id) = request_id {
            self.proposed.remove(&request_id);
        }
    }

    pub fn appended(&mut self, term: u64, node: u32, local_ns: u64) {
        let first = self.first_appended.entry(node).or_default();
        if first.0 < term {
            *first = (term, local_ns);
        }
    }

    /// A member became leader. A leader may restart within its term; the first time counts. The task that reports roles may
    /// be stalled, so the leader may have appended its first entry long before.
    pub fn leads(&mut self, term: u64, node: u32, local_ns: u64) {
        let first = self.first_appended.get(&node).filter(|(newest, _)| *newest == term);
        self.leaders.entry(term).or_insert((node, first.map_or(local_ns, |(_, appended_ns)| *appended_ns)));
    }

    /// A tick, logged as `request_id`, was applied. Unless a lease `had_deadline`, quorum rounds have kept the clock
    /// running since the last one, and nothing shows whether they were held up.
    pub fn tick(
        &mut self,
        tick: &Tick,
        request_id: Option<RequestId>,
        had_deadline: bool,
    ) -> Option<Interval> {
        let request_id = request_id?;
        let (node, local_ns, proposed_ns) = self.proposed.get(&request_id).copied()?;
        let Tick { term, clock_ms, .. } = *tick;
        let incarnation = request_id.incarnation;
        let tick = TimedTick { term, clock_ms, node, incarnation, local_ns, proposed_ns };
        let last = self.last.replace(tick)?;
        let (mut at_least_ns, at_most_ns) = self.between(&last, &tick);
        let applied_ns = self.applied.get(&(last.node, last.clock_ms)).unwrap_or(&tick.local_ns);
        let took_ns = applied_ns.saturating_sub(last.local_ns);
        let has_stood =
            !had_deadline && (clock_ms.saturating_sub(last.clock_ms) + 2) * 1_000_000 < at_least_ns;
        if took_ns > PROMPT_NS || has_stood || self.was_held_up(&last, &tick) {
            self.held_up_until = (term, local_ns + GRACE_NS);
        }
        if (last.term, last.local_ns) < self.held_up_until {
            // Both readings are rounded down.
            at_least_ns = at_least_ns.min(clock_ms.saturating_sub(last.clock_ms + 1) * 1_000_000);
        }
        let [oldest, older, old] = self.commits_ns;
        self.commits_ns = [older, old, took_ns];
        self.elapsed.at_least += at_least_ns;
        self.elapsed.at_most += at_most_ns;
        Some(Interval { last, tick, at_most_ns, commit_ns: oldest.max(older).max(old) })
    }

    /// Whether a fault has hit the leader between two ticks, or a proposal of its own has failed then or just before.
    fn was_held_up(&self, last: &TimedTick, tick: &TimedTick) -> bool {
        let around = last.local_ns.saturating_sub(PROMPT_NS)..tick.local_ns;
        self.disturbed_ns.get(&tick.node).is_some_and(|at_ns| *at_ns >= last.proposed_ns)
            || self
                .proposed
                .values()
                .any(|(node, local_ns, _)| *node == tick.node && around.contains(local_ns))
    }

    /// The time between two consecutive ticks, at least and at most.
    fn between(&self, last: &TimedTick, tick: &TimedTick) -> (u64, u64) {
        match self.leaders.get(&tick.term) {
            _ if last.term == tick.term && last.node == tick.node => {
                let between = tick.local_ns.saturating_sub(last.local_ns);
                // After a restart the leader does not know the time since its last tick.
                (if last.incarnation == tick.incarnation { between } else { 0 }, between)
            }
            Some((leader, began)) if *leader == tick.node => (0, tick.local_ns.saturating_sub(*began)),
            // The start of this leader was not observed: any time may have passed.
            _ => (0, u64::from(u32::MAX) * 1_000_000),
        }
    }
}
