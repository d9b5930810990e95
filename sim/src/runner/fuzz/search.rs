//! Chooses the next run, and learns from its verdict.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;

use etched::mutants::Mutant;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;
use sim_world::rng::RandomStream;

use super::FuzzOptions;
use super::corpus::{Corpus, Saved};
use super::mutate::{Mutator, is_steerable};
use super::starters::{Queues, Starter};
use crate::runner::entry::Entry;
use crate::runner::features::{Feature, feature_id};
use crate::runner::futures::{Forked, Future, Futures, Outcome};
use crate::runner::process::SeedProcess;
use crate::runner::summary::is_expected;
use crate::runner::verdict::Verdict;
use crate::scenario_files;

/// The futures of one run, and the cost of forking one.
const FUTURES: usize = 16;
const FORK_COST: u64 = 300;
/// The futures of a run aim at the blocks that it has executed within this time.
const BRANCH_WINDOW_MS: u64 = 300;
/// What a run is assumed to cost until it has ended.
const ASSUMED_COST: u64 = 20_000;
/// A scenario's first runs are drawn, so that its corpus begins with some variety.
const FIRST_DRAWN: u64 = 3;
/// A script varies little with its seed, so it gets this fraction of the time of another scenario.
const SCRIPT_DIVISOR: u64 = 8;

/// A way to come by a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The starters for the files in focus.
    NearStarters,
    /// The other starters, beginning with the drills that suit the focus, and then relatives of those whose probes are still missing.
    Starters,
    /// Relatives of the runs that have executed a rare block, with faults at that block.
    Aimed,
    /// All scenarios by their weights.
    Broad,
}

impl Source {
    fn share(self, has_focus: bool) -> u64 {
        match (self, has_focus) {
            (Source::NearStarters, _) => 30,
            (Source::Aimed, true) => 9,
            (Source::Broad, _) => 4,
            (Source::Starters, false) => 9,
            (Source::Starters, true) => 6,
            (Source::Aimed, false) => 1,
        }
    }
}

/// A run to try.
pub struct Candidate {
    pub entry: Entry,
    /// The position of its scenario.
    target: usize,
    source: Source,
    /// The block at which it aims.
    block: Option<usize>,
    /// The file in which another build has saved it.
    replaces: Option<PathBuf>,
    /// If it branches: its futures, each with the block at which it aims.
    futures: Vec<(Future, usize)>,
}

struct Target {
    scenario: Scenario,
    /// A run of the scenario, whose plan and seed the others replace.
    template: Entry,
    weight: u64,
    runs: u64,
    spent: u64,
}

impl Target {
    fn has(&self, run: &Entry) -> bool {
        run.scenario == self.template.scenario && run.scenario_text == self.template.scenario_text
    }
}

pub struct Search {
    pub corpus: Corpus,
    targets: Vec<Target>,
    queues: Queues,
    /// The starters that have had their run.
    started: VecDeque<Starter>,
    /// The cost of the runs of each source.
    spent: [u64; 4],
    random: RandomStream,
}

impl Search {
    /// A search in the scenarios that `options` name, or in all built-in ones that have a weight.
    pub fn new(options: &FuzzOptions, corpus: Corpus, mutant: Option<Mutant>) -> Result<Search, String> {
        let mut names = options.scenarios.clone();
        if names.is_empty() {
            let files = scenario_files::all()?.into_iter().chain(scenario_files::corpus()?);
            names.extend(files.filter(|file| !file.is_plan()).map(|file| file.name));
        }
        let mut targets = Vec::new();
        for name in names {
            let template = Entry::draw(&name, 0, mutant)?;
            let scenario = template.load_scenario()?;
            let weight = u64::from(scenario.fuzz_weight.max(u32::from(!options.scenarios.is_empty())));
            let weight = if scenario.steps.is_empty() { weight * SCRIPT_DIVISOR } else { weight };
            targets.extend((weight > 0).then_some(Target { scenario, template, weight, runs: 0, spent: 0 }));
        }
        let mut random = RandomStream::new(options.seed, "fuzz", 0, 0, 0);
        // Ties go to the first, and a short search must not always leave out the same ones.
        targets.sort_by_cached_key(|_| random.word());
        assert!(!targets.is_empty(), "some built-in scenario has a weight");
        let mut queues =
            if options.is_cold { Queues::default() } else { Queues::new(&corpus.reach.focused_files()) };
        for queue in [&mut queues.near, &mut queues.others] {
            queue.retain(|starter| targets.iter().any(|target| target.template.scenario == starter.scenario));
        }
        targets.iter().for_each(|target| queues.add_missing(&target.template.scenario, &target.scenario));
        Ok(Search { corpus, targets, queues, started: VecDeque::new(), spent: [0; 4], random })
    }

    /// The next run of the source that is furthest behind its share.
    pub fn next(&mut self) -> Candidate {
        let mut sources = [Source::NearStarters, Source::Starters, Source::Aimed, Source::Broad];
        let has_focus = !self.corpus.reach.focus.is_empty();
        sources.sort_by_key(|source| (self.spent[*source as usize] + ASSUMED_COST) / source.share(has_focus));
        let candidate = sources.into_iter().find_map(|source| match source {
            Source::NearStarters => self.queues.near.pop_front().map(|starter| self.start(starter, source)),
            Source::Starters => self
                .queues
                .others
                .pop_front()
                .map(|starter| self.start(starter, source))
                .or_else(|| self.retry()),
            Source::Aimed => self.aim(),
            Source::Broad => Some(self.explore()),
        });
        let candidate = candidate.expect("scenarios never run out");
        self.spent[candidate.source as usize] += ASSUMED_COST;
        candidate
    }

    fn candidate(&self, target: usize, source: Source, (seed, plan): (u64, Plan)) -> Candidate {
        let entry = Entry { seed, plan, ..self.targets[target].template.clone() };
        Candidate { entry, target, source, block: None, replaces: None, futures: Vec::new() }
    }

    fn mutator(&mut self, scenario: &str) -> (usize, Mutator<'_>) {
        let target =
            self.targets.iter().position(|target| target.template.scenario == scenario).expect("a target");
        (target, Mutator { scenario: &self.targets[target].scenario, random: &mut self.random })
    }

    fn start(&mut self, starter: Starter, source: Source) -> Candidate {
        let (target, mutator) = self.mutator(&starter.scenario);
        let run = (starter.seed, mutator.adopt(starter.seed, starter.plan.clone()));
        self.started.push_back(starter);
        self.candidate(target, source, run)
    }

    fn retry(&mut self) -> Option<Candidate> {
        let missed = self.corpus.reach.missed_probes();
        self.started.retain(|starter| missed.iter().any(|(_, probe)| starter.probes.contains(*probe)));
        let starter = self.started.pop_front()?;
        let (target, mut mutator) = self.mutator(&starter.scenario);
        let run = mutator.shake(starter.seed, mutator.adopt(starter.seed, starter.plan.clone()));
        self.started.push_back(starter);
        Some(self.candidate(target, Source::Starters, run))
    }

    fn aim(&mut self) -> Option<Candidate> {
        let block = self.corpus.reach.choose(&mut self.random)?;
        let name = self.corpus.reach.blocks[block].name();
        let is_allowed = |run: &Entry| self.targets.iter().any(|target| target.has(run));
        let parent = self.corpus.choose_for(block, is_allowed, &mut self.random)?;
        let (run, count) = (parent.run.clone(), parent.executed.count(block));
        // Lasting conditions need the full length of their seed.
        let may_branch = parent.is_steerable && run.plan.environment == Default::default();
        if let Some(&at_ms) = parent.moments.get(&block).filter(|_| may_branch && self.random.below(3) > 0) {
            let is_near =
                |(_, other_ms): &(&usize, &u64)| (at_ms..=at_ms + BRANCH_WINDOW_MS).contains(other_ms);
            let near = parent.moments.iter().filter(is_near).map(|(block, _)| *block).collect();
            return Some(self.branch(run, at_ms, block, near));
        }
        let (target, mut mutator) = self.mutator(&run.scenario);
        let run = mutator.aim(run.seed, run.plan, &name, count);
        Some(Candidate { block: Some(block), ..self.candidate(target, Source::Aimed, run) })
    }

    /// Futures of a run that has executed the block `first` at `at_ms`, and the `near` ones soon after.
    fn branch(&mut self, run: Entry, at_ms: u64, first: usize, mut near: Vec<usize>) -> Candidate {
        let reach = &self.corpus.reach;
        near.retain(|block| reach.focus.is_empty() || reach.focus.contains(block));
        let mut choose =
            |number: usize| reach.choose_among(&near, &mut self.random).filter(|_| !number.is_multiple_of(4));
        let blocks: Vec<usize> = (0..FUTURES).map(|number| choose(number).unwrap_or(first)).collect();
        let names: Vec<String> = blocks.iter().map(|block| reach.blocks[*block].name()).collect();
        let (target, mut mutator) = self.mutator(&run.scenario);
        let trunk = mutator.trunk(run.plan, at_ms);
        let futures = names.iter().map(|name| mutator.future(&trunk, name)).zip(blocks).collect();
        Candidate { block: Some(first), futures, ..self.candidate(target, Source::Aimed, (run.seed, trunk)) }
    }

    /// The next run of the scenario that is furthest behind its share.
    fn explore(&mut self) -> Candidate {
        // With a fixed addition, the heavy scenarios are not kept waiting until all light ones have had a run.
        let finish = |(_, target): &(usize, &mut Target)| (target.spent + ASSUMED_COST) / target.weight;
        let (position, target) = self.targets.iter_mut().enumerate().min_by_key(finish).expect("not empty");
        target.spent += ASSUMED_COST;
        target.runs += 1;
        let (name, mut replaces) = (&target.template.scenario, None);
        let mut mutator = Mutator { scenario: &target.scenario, random: &mut self.random };
        let run = if let Some((path, run)) = self.corpus.take_outdated(name) {
            replaces = Some(path);
            (run.seed, mutator.adopt(run.seed, run.plan))
        } else {
            let mut parent = |random: &mut RandomStream| {
                let (run, at_ms) = self.corpus.choose(name, random)?;
                target.has(run).then(|| (run.seed, run.plan.clone(), at_ms))
            };
            let is_mutable = is_steerable(&target.scenario) || !target.scenario.mistakes.is_empty();
            let mutates = target.runs > FIRST_DRAWN && is_mutable && mutator.random.coin();
            match mutates.then(|| parent(mutator.random).zip(parent(mutator.random))).flatten() {
                Some(((seed, plan, at_ms), (_, other, _))) => mutator.mutate(seed, plan, at_ms, &other),
                None => mutator.draw(target.runs),
            }
        };
        Candidate { replaces, ..self.candidate(position, Source::Broad, run) }
    }

    pub fn launch(&self, candidate: &Candidate, mutant: Option<Mutant>) -> Result<SeedProcess, String> {
        if candidate.futures.is_empty() {
            return candidate.entry.start(mutant, &["--features"]);
        }
        let list = candidate.futures.iter().map(|(future, _)| future.clone()).collect();
        candidate.entry.start_futures(mutant, &Futures::new(list, self.corpus.reach.known()))
    }

    /// Learns from a run that has not forked. Returns whether it is a failure.
    pub fn learn(&mut self, candidate: &Candidate, verdict: &Verdict) -> Result<bool, String> {
        let is_new = self.keep(candidate.target, candidate.entry.clone(), verdict)?;
        let (target, cost) = (&mut self.targets[candidate.target], verdict.cost());
        let spent = &mut self.spent[candidate.source as usize];
        *spent = *spent - ASSUMED_COST + cost;
        candidate.block.into_iter().for_each(|block| self.corpus.reach.charge(block, cost));
        if candidate.source == Source::Broad {
            // A scenario that still finds something new gets up to twice its share, and one that misses the focus less.
            let worth = self.corpus.reach.relevance(&verdict.executed).powi(3).max(0.02)
                * if is_new { 2.0 } else { 1.0 };
            target.spent = target.spent - ASSUMED_COST + (cost as f64 / worth) as u64;
        }
        if let Some(path) = &candidate.replaces {
            // Another machine may have been first.
            let _ = std::fs::remove_file(path);
        }
        Ok(self.is_failure(candidate, verdict))
    }

    pub fn is_failure(&self, candidate: &Candidate, verdict: &Verdict) -> bool {
        !verdict.is_good() && !is_expected(&self.targets[candidate.target].scenario, verdict)
    }

    /// Learns from the futures of a run. Returns the last one if it has failed or crashed.
    pub fn learn_from_futures(
        &mut self,
        candidate: &Candidate,
        forked: &Forked,
    ) -> Result<Option<Entry>, String> {
        let (mut spent, mut failed) = (forked.cost, None);
        for ((future, block), outcome) in candidate.futures.iter().zip(&forked.outcomes) {
            let entry = || Entry { plan: future.plan(&candidate.entry.plan), ..candidate.entry.clone() };
            let whole_cost = match outcome {
                Outcome::Uneventful { cost } => *cost,
                Outcome::Judged(verdict) if verdict.is_good() => {
                    self.keep(candidate.target, entry(), verdict)?;
                    verdict.cost()
                }
                Outcome::Judged(_) | Outcome::Crashed => {
                    failed = Some(entry());
                    forked.cost
                }
            };
            let cost = FORK_COST + whole_cost - forked.cost;
            self.corpus.reach.charge(*block, cost);
            spent += cost;
        }
        let total = &mut self.spent[candidate.source as usize];
        *total = *total - ASSUMED_COST + spent;
        Ok(failed)
    }

    /// Adds a run to the corpus if it has passed and has reached something new, which is the result.
    fn keep(&mut self, target: usize, run: Entry, verdict: &Verdict) -> Result<bool, String> {
        let saved = Saved {
            features: features(&run.plan, verdict),
            run,
            cost: verdict.cost(),
            executed: verdict.executed.clone(),
            moments: BTreeMap::new(),
            probes: verdict.marks.keys().cloned().collect(),
            is_steerable: is_steerable(&self.targets[target].scenario),
        };
        Ok(verdict.is_good() && self.corpus.add(saved, &verdict.moments)?)
    }
}

/// Adds the probes outside of members, the exercises and the outcomes of requests. Their times are not known.
fn features(plan: &Plan, verdict: &Verdict) -> Vec<Feature> {
    let marks = verdict.marks.keys().chain(&plan.exercises).map(feature_id);
    let outcomes = verdict.histogram.iter().map(|(outcome, _)| feature_id(outcome));
    verdict.features.iter().copied().chain(marks.chain(outcomes).map(|id| Feature(id, 0))).collect()
}
