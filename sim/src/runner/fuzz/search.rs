//! Chooses the next run, and learns from its verdict.

use std::path::PathBuf;

use etched::mutants::Mutant;
use sim_workloads::scenario::Scenario;
use sim_world::rng::RandomStream;

use super::corpus::Corpus;
use super::mutate::Mutator;
use crate::runner::entry::Entry;
use crate::runner::features::{Feature, feature_id};
use crate::runner::summary::is_expected;
use crate::runner::verdict::Verdict;
use crate::scenario_files;

/// The cost of a process and its start, in events of a trace.
const START_COST: u64 = 2000;
/// What a run is assumed to cost until it has ended.
const ASSUMED_COST: u64 = 20_000;
/// A scenario's first runs are drawn, so that its corpus begins with some variety.
const FIRST_DRAWN: u64 = 3;

/// A run to try.
pub struct Candidate {
    pub entry: Entry,
    /// The position of its scenario.
    target: usize,
    /// The file in which another build has saved it.
    replaces: Option<PathBuf>,
}

struct Target {
    scenario: Scenario,
    /// A run of the scenario, whose plan and seed the others replace.
    template: Entry,
    weight: u64,
    runs: u64,
    spent: u64,
}

pub struct Search {
    pub corpus: Corpus,
    targets: Vec<Target>,
    random: RandomStream,
}

impl Search {
    /// A search in the scenarios with these names, or in all built-in ones that have a weight.
    pub fn new(
        names: &[String],
        seed: u64,
        corpus: Corpus,
        mutant: Option<Mutant>,
    ) -> Result<Search, String> {
        let all = || scenario_files::all().map(|all| all.into_iter().map(|file| file.name).collect());
        let mut targets = Vec::new();
        for name in if names.is_empty() { all()? } else { names.to_vec() } {
            let template = Entry::draw(&name, 0, mutant)?;
            let scenario = template.load_scenario()?;
            let weight = u64::from(scenario.fuzz_weight.max(u32::from(!names.is_empty())));
            targets.extend((weight > 0).then_some(Target { scenario, template, weight, runs: 0, spent: 0 }));
        }
        let mut random = RandomStream::new(seed, "fuzz", 0, 0, 0);
        // Ties go to the first, and a short search must not always leave out the same ones.
        targets.sort_by_cached_key(|_| random.word());
        assert!(!targets.is_empty(), "some built-in scenario has a weight");
        Ok(Search { corpus, targets, random })
    }

    /// The next run of the scenario that is furthest behind its share.
    pub fn next(&mut self) -> Candidate {
        // With a fixed addition, the heavy scenarios are not kept waiting until all light ones have had a run.
        let finish = |(_, target): &(usize, &mut Target)| (target.spent + 2 * START_COST) / target.weight;
        let (position, target) = self.targets.iter_mut().enumerate().min_by_key(finish).expect("not empty");
        target.spent += ASSUMED_COST;
        target.runs += 1;
        let (template, random) = (&target.template, &mut self.random);
        let is_same_scenario = |run: &Entry| run.scenario_text == template.scenario_text;
        let mut replaces = None;
        let mut mutator = Mutator { scenario: &target.scenario, random };
        let (seed, plan) = if let Some((path, run)) = self.corpus.take_outdated(&template.scenario) {
            replaces = Some(path);
            if is_same_scenario(&run) { (run.seed, run.plan) } else { mutator.draw(target.runs) }
        } else {
            let mut parent = |random: &mut RandomStream| {
                let (run, at_ms) = self.corpus.choose(&template.scenario, random)?;
                is_same_scenario(run).then(|| (run.seed, run.plan.clone(), at_ms))
            };
            let mutates = target.runs > FIRST_DRAWN && mutator.may_mutate() && mutator.random.below(3) > 0;
            match mutates.then(|| parent(mutator.random).zip(parent(mutator.random))).flatten() {
                Some(((seed, plan, at_ms), (_, other, _))) => mutator.mutate(seed, plan, at_ms, &other),
                None => mutator.draw(target.runs),
            }
        };
        Candidate { entry: Entry { seed, plan, ..template.clone() }, target: position, replaces }
    }

    /// Returns whether the run is a failure.
    pub fn learn(&mut self, candidate: &Candidate, verdict: &Verdict) -> Result<bool, String> {
        let (target, cost) = (&mut self.targets[candidate.target], START_COST + verdict.trace_events);
        let is_new = verdict.is_good() && self.corpus.add(&candidate.entry, features(verdict), cost)?;
        // A scenario that still finds something new gets up to twice its share.
        target.spent = target.spent - ASSUMED_COST + if is_new { cost / 2 } else { cost };
        if let Some(path) = &candidate.replaces {
            // Another machine may have been first.
            let _ = std::fs::remove_file(path);
        }
        Ok(!verdict.is_good() && !is_expected(&target.scenario, verdict))
    }
}

/// Adds the probes outside of members and the outcomes of requests. Their times are not known.
fn features(verdict: &Verdict) -> Vec<Feature> {
    let marks = verdict.marks.keys().map(feature_id);
    let outcomes = verdict.histogram.iter().map(|(outcome, _)| feature_id(outcome));
    verdict.features.iter().copied().chain(marks.chain(outcomes).map(|id| Feature(id, 0))).collect()
}
