//! Draws and mutates plans. They keep to the kinds of faults that their scenario has, because its clients and checks
//! expect no others.

use std::path::Path;

use sim_drills::drill::exercise_names;
use sim_workloads::faults::{Ambush, Draw, Event, Fault, FaultKind, Reseed, Strike, TimedFault};
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::environment::draw_plan;
use sim_workloads::scenario::mistake::Mistake;
use sim_workloads::scenario::plan::{self, Plan};
use sim_workloads::scenario::variation::Variation;
use sim_world::rng::RandomStream;

use crate::build_info;

/// A cluster has no leader before this time.
const FIRST_FAULT_MS: u64 = 500;
const SHORTEST_RUN_MS: u64 = 4000;
const MAX_FAULTS: usize = 200;
const MAX_MISTAKES: usize = 8;

/// The events at which any fault may strike. Those of elections are rare and come twice as often here.
const PROTOCOL_EVENTS: [Event; 14] = [
    Event::Elected,
    Event::Elected,
    Event::Voted,
    Event::Voted,
    Event::Campaigned,
    Event::Campaigned,
    Event::Reconfigured,
    Event::SentAppend,
    Event::SentSnapshot,
    Event::Appended,
    Event::Acknowledged,
    Event::Committed,
    Event::BeganRead,
    Event::ExpiredLease,
];
/// Those at which only a crash changes much.
const STORAGE_EVENTS: [Event; 10] = [
    Event::CreatedFile,
    Event::CreatedFile,
    Event::SentPart,
    Event::Compacted,
    Event::Checkpointed,
    Event::InstalledSnapshot,
    Event::TruncatedLog,
    Event::PurgedLog,
    Event::RenamedFile,
    Event::RenamedFile,
];

/// These have no effect unless the run goes on for several seconds.
const SLOW_FAULTS: [FaultKind; 3] = [FaultKind::Diverge, FaultKind::SplitData, FaultKind::OldCopy];
/// Each of these can double the cost of a run. Aimed runs bring them back for the code that needs them.
const COSTLY: [Variation; 7] = [
    Variation::LongValues,
    Variation::LongTxns,
    Variation::BulkWriter,
    Variation::Gateway,
    Variation::Monitor,
    Variation::FrozenWatcher,
    Variation::GreedyClient,
];

/// Whether a search may change the faults of a scenario. The steps of a script, the exercises of a drill and the
/// mishaps in a runbook depend on each other, so only their seed changes.
pub fn is_steerable(scenario: &Scenario) -> bool {
    let is_scripted = scenario.drill.is_some() || !scenario.steps.is_empty() || !scenario.runbooks.is_empty();
    !is_scripted && scenario.faults.values().any(|mean_ms| *mean_ms > 0)
}

pub struct Mutator<'a> {
    pub scenario: &'a Scenario,
    pub random: &'a mut RandomStream,
}

impl Mutator<'_> {
    fn kinds(&self) -> Vec<FaultKind> {
        self.scenario.faults.iter().filter(|(_, mean_ms)| **mean_ms > 0).map(|(kind, _)| *kind).collect()
    }

    /// A scenario that copes with a crash copes with a stall and with an errand, which are much milder.
    fn strikes(&self) -> Vec<Strike> {
        let mut strikes: Vec<Strike> = self.kinds().into_iter().filter_map(Strike::like).collect();
        if strikes.iter().any(|strike| strike.is_crash()) {
            let mild = 1 + strikes.len() / 2;
            strikes.extend([Strike::Stall, Strike::Errand].repeat(mild));
            strikes.push(Strike::PowerCut);
        }
        strikes
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *self.random.pick(choices).expect("a choice")
    }

    /// The seed and plan of the scenario's run number `run`. Most are shorter than its seeds, and have denser faults.
    pub fn draw(&mut self, run: u64) -> (u64, Plan) {
        let (seed, mut dense) = (self.random.word() >> 32, self.scenario.clone());
        if self.scenario.drill.is_some() || !self.scenario.steps.is_empty() {
            // One exercise at a time, so that the search learns what each of them executes.
            let names = self.scenario.drill.map(exercise_names).unwrap_or_default();
            let exercises =
                names.iter().cycle().nth(run as usize).map(|name| name.to_string()).into_iter().collect();
            return (seed, Plan { exercises, ..draw_plan(self.scenario, seed) });
        }
        // Only full seeds have lasting conditions, which need their time.
        if run.is_multiple_of(16) || !self.scenario.mistakes.is_empty() {
            return (seed, draw_plan(self.scenario, seed));
        }
        // The first runs are the shortest, so that a short search sees many scenarios.
        let is_slow = self.kinds().iter().any(|kind| SLOW_FAULTS.contains(kind))
            || dense.downgrades
            || dense.replaces_members;
        let shortest_ms = dense.duration_ms.min(if is_slow { 3 * SHORTEST_RUN_MS } else { SHORTEST_RUN_MS });
        let longest_ms = dense.duration_ms.min(shortest_ms.max(dense.duration_ms / 4) * run);
        dense.duration_ms = self.random.log_uniform(shortest_ms, longest_ms).min(longest_ms);
        let (density, haste) = (self.pick(&[1, 2, 3, 5]), self.pick(&[1, 2, 4]));
        dense.faults.values_mut().for_each(|mean_ms| *mean_ms = mean_ms.div_ceil(density));
        let mut plan = Plan { end_ms: Some(dense.duration_ms), ..plan::draw(&dense, seed) };
        plan.variations
            .retain(|it| !COSTLY.contains(it) || dense.variations.contains(it) || self.random.below(3) == 0);
        let ambushes_in_4 = self.pick(&[0, 1, 2]);
        for mut timed in std::mem::take(&mut plan.faults) {
            timed.for_ms = timed.for_ms.div_ceil(haste);
            let as_ambush = self.random.below(4) < ambushes_in_4;
            self.add(&mut plan, timed, as_ambush);
        }
        self.add_last_crash(&mut plan);
        (seed, plan)
    }

    /// What is wrong on a disk shows only at the next start.
    fn add_last_crash(&mut self, plan: &mut Plan) {
        if is_steerable(self.scenario)
            && self.strikes().contains(&Strike::PowerCut)
            && self.random.below(3) == 0
        {
            let at_ms =
                plan.end_ms.unwrap_or(self.scenario.duration_ms).saturating_sub(self.random.between(1, 300));
            let crash = TimedFault { for_ms: 1, ..self.draw_fault(plan, FaultKind::PowerCutAll, at_ms) };
            plan.faults.insert(plan.faults.partition_point(|timed| timed.at_ms <= crash.at_ms), crash);
        }
    }

    /// Adds a fault. As an ambush it waits for an event, if one of its kind can.
    fn add(&mut self, plan: &mut Plan, timed: TimedFault, as_ambush: bool) {
        let Some(strike) = Strike::like(timed.fault.kind()).filter(|_| as_ambush) else {
            return plan.faults.push(timed);
        };
        let is_of_storage = strike.is_crash() && self.random.coin();
        let events: &[Event] = if is_of_storage { &STORAGE_EVENTS } else { &PROTOCOL_EVENTS };
        let event = (self.random.below(4) > 0).then(|| self.pick(events));
        let fault = Fault::Ambush(Ambush { event, ..self.draw_ambush(strike, is_of_storage) });
        plan.faults.push(TimedFault { fault, ..timed });
    }

    fn draw_ambush(&mut self, strike: Strike, counts_operations: bool) -> Ambush {
        let after_operations =
            (counts_operations && self.random.coin()).then(|| self.random.log_uniform(1, 16) as u32 - 1);
        // A recovery that trusts what the crash left shows only after a second crash.
        let again_after_operations =
            (strike.is_crash() && self.random.below(3) == 0).then(|| self.random.below(30) as u32);
        Ambush { after_operations, again_after_operations, ..Ambush::new(strike) }
    }

    /// The plan of another build, fitted to what the scenario is now.
    pub fn adopt(&self, seed: u64, mut plan: Plan) -> Plan {
        let drawn = draw_plan(self.scenario, seed);
        if self.scenario.drill.is_some() || !self.scenario.steps.is_empty() {
            return Plan { exercises: plan.exercises, ..drawn };
        }
        plan.faults.retain(|timed| self.expects(&timed.fault));
        plan.mistakes.retain(|mistake| self.scenario.mistakes.contains_key(&mistake.kind));
        plan.variations.retain(|variation| variation.suits(self.scenario));
        plan.variations.extend(&self.scenario.variations);
        plan.cluster.flags.extend(self.scenario.flags.clone());
        plan
    }

    fn expects(&self, fault: &Fault) -> bool {
        match fault {
            Fault::Ambush(Ambush { strike, .. }) if !strike.is_crash() => self.strikes().contains(strike),
            Fault::Ambush(_) | Fault::PowerCutAll(_) => self.strikes().contains(&Strike::PowerCut),
            _ => self.kinds().contains(&fault.kind()),
        }
    }

    /// The same plan with other luck. A seed that stays keeps its buggify sites and its clients' requests.
    pub fn shake(&mut self, seed: u64, mut plan: Plan) -> (u64, Plan) {
        if self.random.coin() && is_steerable(self.scenario) {
            self.reseed(&mut plan, 0);
            return (seed, plan);
        }
        let seed = self.random.word() >> 32;
        (seed, self.adopt(seed, plan))
    }

    /// A relative of a run that has executed the block `code` about `count` times. Most have an ambush there.
    pub fn aim(&mut self, mut seed: u64, mut plan: Plan, code: &str, count: u64) -> (u64, Plan) {
        if !is_steerable(self.scenario) {
            return self.shake(seed, plan);
        }
        let has_ambush = !self.strikes().is_empty() && self.random.below(3) > 0;
        // Only the parent's own run is sure to reach a rare block, and an ambush changes nothing until it strikes.
        let repeats_parent = has_ambush && self.random.below(count + 2) < 2;
        if !repeats_parent && self.random.below(3) == 0 {
            let drawn;
            (seed, drawn) = self.draw(2);
            plan = Plan { variations: plan.variations, ..drawn };
        } else if !repeats_parent {
            plan.faults.retain(|timed| timed.at_ms > 0 || self.random.coin());
            (seed, plan) = self.shake(seed, plan);
        }
        if !repeats_parent && self.scenario.buggify {
            plan.buggify_sites = self.sites_near(code);
        }
        plan.faults.splice(..0, self.ambush_at(code, count.div_ceil(2), 2500).filter(|_| has_ambush));
        (seed, plan)
    }

    /// An ambush that waits for the block `code` from the start of the run, and lets it pass fewer than `skips` times.
    /// Its faults last at most `longest_ms`, or as long as an election takes. `None` if the scenario allows none.
    pub(super) fn ambush_at(&mut self, code: &str, skips: u64, longest_ms: u64) -> Option<TimedFault> {
        let strike = *self.random.pick(&self.strikes())?;
        let ambush = Ambush {
            code: Some(code.to_owned()),
            skip: Some(self.random.below(skips.min(u32::MAX.into())) as u32),
            times: Some(self.random.log_uniform(1, if strike == Strike::Stall { 60 } else { 10 }) as u32),
            ..self.draw_ambush(strike, strike.is_crash() || strike == Strike::DiskError)
        };
        let least_ms = if matches!(strike, Strike::Isolate | Strike::Pause) { 800 } else { 20 };
        let for_ms = self.random.log_uniform(least_ms, longest_ms.max(least_ms));
        Some(TimedFault { at_ms: 0, for_ms, fault: Fault::Ambush(ambush) })
    }

    /// Half of the buggify sites in the directory of `code`. Few seeds activate several of them together.
    fn sites_near(&mut self, code: &str) -> Vec<String> {
        let sites = build_info::get().buggify_sites.iter();
        let near = sites.filter(|(file, _)| Path::new(file).parent() == Path::new(code).parent());
        near.filter(|_| self.random.coin()).map(|(_, site)| site.to_string()).collect()
    }

    /// A relative of a run that reached a rare feature at `rare_ms`, or at an unknown time if that is 0. `other` is
    /// another plan of the scenario.
    pub fn mutate(&mut self, mut seed: u64, mut plan: Plan, rare_ms: u64, other: &Plan) -> (u64, Plan) {
        if !self.scenario.mistakes.is_empty() {
            self.change_mistakes(&mut plan.mistakes, &other.mistakes);
            return (seed, plan);
        }
        let end_ms = plan.end_ms.unwrap_or(self.scenario.duration_ms);
        let at_ms = if (1..end_ms).contains(&rare_ms) { rare_ms } else { self.random.below(end_ms) };
        // Lasting conditions need the full length of their seed.
        plan.environment = Default::default();
        // What follows the rare moment is the new ground.
        let end_ms = (at_ms + self.random.log_uniform(2000, 8000)).min(self.scenario.duration_ms);
        plan.end_ms = Some(end_ms);
        for _ in 0..self.random.between(1, 3) {
            match self.random.below(16) {
                0..=5 => self.add_faults(&mut plan, at_ms),
                6..=10 => self.change_fault(&mut plan, at_ms),
                11 | 12 => self.reseed(&mut plan, at_ms),
                13 => self.splice(&mut plan, at_ms, other),
                14 => self.change_setting(&mut plan),
                _ => seed = self.random.word() >> 32,
            }
        }
        // The parent may have ended before.
        let last_ms = plan.faults.iter().map(|timed| timed.at_ms).max().unwrap_or(0).max(at_ms);
        if last_ms + 1500 < end_ms {
            let next_ms = self.random.between(last_ms, end_ms - 1000);
            self.add_faults(&mut plan, next_ms);
        }
        plan.faults.retain(|timed| timed.at_ms < end_ms);
        plan.faults.sort_by_key(|timed| timed.at_ms);
        plan.faults.truncate(MAX_FAULTS);
        self.add_last_crash(&mut plan);
        (seed, plan)
    }

    /// Inserts a mistake, gives one other details, or continues with those of another plan.
    fn change_mistakes(&mut self, mistakes: &mut Vec<Mistake>, other: &[Mistake]) {
        let at = self.random.below(mistakes.len().min(MAX_MISTAKES - 1) as u64 + 1) as usize;
        match (self.random.below(3), mistakes.get_mut(at)) {
            (0, Some(mistake)) => mistake.salt = self.random.word() as u32,
            (1, _) => drop(mistakes.splice(at.., other.iter().copied())),
            _ => drop(mistakes.splice(at..at, Mistake::draw(&self.scenario.mistakes, self.random))),
        }
        mistakes.truncate(MAX_MISTAKES);
    }

    fn draw_fault(&mut self, plan: &Plan, kind: FaultKind, at_ms: u64) -> TimedFault {
        let fault = kind.draw(&mut Draw { members: plan.cluster.members, random: self.random });
        TimedFault { at_ms: at_ms.max(FIRST_FAULT_MS), for_ms: plan::draw_duration_ms(self.random), fault }
    }

    /// Adds a burst of faults from `at_ms` on.
    pub(super) fn add_faults(&mut self, plan: &mut Plan, mut at_ms: u64) {
        for _ in 0..self.random.between(1, 3) {
            at_ms += self.random.log_uniform(1, 500) - 1;
            let kind = self.pick(&self.kinds());
            let (timed, as_ambush) = (self.draw_fault(plan, kind, at_ms), self.random.coin());
            self.add(plan, timed, as_ambush);
        }
    }

    /// Moves, shortens, retargets or drops one of the faults near `at_ms`.
    fn change_fault(&mut self, plan: &mut Plan, at_ms: u64) {
        let mut nearest: Vec<usize> = (0..plan.faults.len()).collect();
        nearest.sort_by_key(|position| plan.faults[*position].at_ms.abs_diff(at_ms));
        nearest.truncate(4);
        let Some(position) = self.random.pick(&nearest).copied() else { return self.add_faults(plan, at_ms) };
        let (timed, by_ms) = (plan.faults[position].clone(), self.random.log_uniform(1, 1000));
        plan.faults[position] = match self.random.below(6) {
            0 => TimedFault { at_ms: timed.at_ms + by_ms, ..timed },
            1 => TimedFault { at_ms: timed.at_ms.saturating_sub(by_ms).max(FIRST_FAULT_MS), ..timed },
            // It ends just after the rare moment.
            2 if timed.at_ms < at_ms => TimedFault { for_ms: at_ms - timed.at_ms + by_ms, ..timed },
            2 | 3 => TimedFault { for_ms: plan::draw_duration_ms(self.random), ..timed },
            4 if self.scenario.faults.contains_key(&timed.fault.kind()) => {
                TimedFault { fault: self.draw_fault(plan, timed.fault.kind(), 0).fault, ..timed }
            }
            _ => return drop(plan.faults.remove(position)),
        };
    }

    /// Keeps the run until shortly before `at_ms`.
    fn reseed(&mut self, plan: &mut Plan, at_ms: u64) {
        let at_ms = at_ms.saturating_sub(self.random.log_uniform(1, 1000));
        plan.reseeds.retain(|reseed| reseed.at_ms < at_ms);
        plan.reseeds.push(Reseed { at_ms, salt: self.random.word() >> 32 });
    }

    /// Continues at `at_ms` with the faults of `other`, from one of them on.
    fn splice(&mut self, plan: &mut Plan, at_ms: u64, other: &Plan) {
        let from = self.random.below(other.faults.len() as u64) as usize;
        // The faults of a larger cluster name members that this one lacks.
        let Some(first) = other.faults.get(from).filter(|_| other.cluster.members <= plan.cluster.members)
        else {
            return self.add_faults(plan, at_ms);
        };
        plan.faults.retain(|timed| timed.at_ms < at_ms);
        let moved =
            |timed: &TimedFault| TimedFault { at_ms: timed.at_ms - first.at_ms + at_ms, ..timed.clone() };
        plan.faults.extend(other.faults[from..].iter().map(moved));
    }

    /// Takes the flags, the network, the workload or the variations of another seed.
    fn change_setting(&mut self, plan: &mut Plan) {
        let same_size = Scenario { members: Some(plan.cluster.members), ..self.scenario.clone() };
        let other = plan::draw(&same_size, self.random.word());
        match self.random.below(4) {
            0 => plan.cluster = other.cluster,
            1 => (plan.network, plan.short_reads_ppm) = (other.network, other.short_reads_ppm),
            2 => (plan.workload, plan.leases) = (other.workload, other.leases),
            _ => plan.variations = other.variations,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario_files;

    #[test]
    fn descendants_keep_to_their_scenario() {
        for file in scenario_files::all().expect("readable") {
            let (scenario, mut random) = (file.read().expect("valid"), RandomStream::new(1, "test", 0, 0, 0));
            let mut mutator = Mutator { scenario: &scenario, random: &mut random };
            let ((mut seed, mut plan), (_, other)) = (mutator.draw(1), mutator.draw(9));
            for generation in 0..if is_steerable(&scenario) { 100 } else { 0 } {
                (seed, plan) = mutator.mutate(seed, plan, generation * 97, &other);
                let end_ms = plan.end_ms.expect("an end");
                assert!(end_ms <= scenario.duration_ms && plan.faults.is_sorted_by_key(|timed| timed.at_ms));
                for TimedFault { at_ms, fault, .. } in &plan.faults {
                    assert!(
                        mutator.expects(fault) && *at_ms < end_ms,
                        "{}: {fault} at {at_ms} ms",
                        file.name
                    );
                }
            }
        }
    }
}
