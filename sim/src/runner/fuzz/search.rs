//! Chooses the next run, and learns from its verdict.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use etched::mutants::Mutant;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;
use sim_world::rng::RandomStream;

use super::FuzzOptions;
use super::corpus::{Corpus, Saved};
use super::mutate::{Mutator, is_steerable};
use super::starters::{self, Starter};
use crate::runner::entry::Entry;
use crate::runner::features::{Feature, feature_id};
use crate::runner::summary::is_expected;
use crate::runner::verdict::Verdict;
use crate::scenario_files;

/// The cost of a process and its start, in events of a trace.
const START_COST: u64 = 2000;
/// Moving this many bytes takes about as long as an event.
const BYTES_PER_EVENT: u64 = 5000;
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
    /// The other starters, and then relatives of those whose probes are still missing.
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
            (Source::Starters, true) | (Source::Aimed, false) => 1,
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
    near_starters: VecDeque<Starter>,
    starters: VecDeque<Starter>,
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
        let mut starters = if options.is_cold { Vec::new() } else { starters::built_in() };
        starters.retain(|starter| targets.iter().any(|target| target.template.scenario == starter.scenario));
        for Target { scenario, template, .. } in &targets {
            // What is newer than the corpus was probably written for the latest change.
            starters.splice(..0, starters::missing(&template.scenario, scenario, &starters));
        }
        let (near_starters, starters) = split(starters, &corpus.reach.focused_files());
        Ok(Search {
            corpus,
            targets,
            near_starters,
            starters,
            started: VecDeque::new(),
            spent: [0; 4],
            random,
        })
    }

    /// The next run of the source that is furthest behind its share.
    pub fn next(&mut self) -> Candidate {
        let mut sources = [Source::NearStarters, Source::Starters, Source::Aimed, Source::Broad];
        let has_focus = !self.corpus.reach.focus.is_empty();
        sources.sort_by_key(|source| (self.spent[*source as usize] + ASSUMED_COST) / source.share(has_focus));
        let candidate = sources.into_iter().find_map(|source| match source {
            Source::NearStarters => self.near_starters.pop_front().map(|starter| self.start(starter, source)),
            Source::Starters => {
                self.starters.pop_front().map(|starter| self.start(starter, source)).or_else(|| self.retry())
            }
            Source::Aimed => self.aim(),
            Source::Broad => Some(self.explore()),
        });
        let candidate = candidate.expect("scenarios never run out");
        self.spent[candidate.source as usize] += ASSUMED_COST;
        candidate
    }

    fn candidate(&self, target: usize, source: Source, (seed, plan): (u64, Plan)) -> Candidate {
        let entry = Entry { seed, plan, ..self.targets[target].template.clone() };
        Candidate { entry, target, source, block: None, replaces: None }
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
        let (target, mut mutator) = self.mutator(&run.scenario);
        let run = mutator.aim(run.seed, run.plan, &name, count);
        Some(Candidate { block: Some(block), ..self.candidate(target, Source::Aimed, run) })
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

    /// Returns whether the run is a failure.
    pub fn learn(&mut self, candidate: &Candidate, verdict: &Verdict) -> Result<bool, String> {
        let target = &mut self.targets[candidate.target];
        let cost = START_COST + verdict.trace_events + verdict.moved_bytes / BYTES_PER_EVENT;
        let saved = Saved {
            run: candidate.entry.clone(),
            features: features(&candidate.entry.plan, verdict),
            cost,
            executed: verdict.executed.clone(),
            probes: verdict.marks.keys().cloned().collect(),
            is_steerable: is_steerable(&target.scenario),
        };
        let is_new = verdict.is_good() && self.corpus.add(saved)?;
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
        Ok(!verdict.is_good() && !is_expected(&target.scenario, verdict))
    }
}

/// The starters for these files, and the others. A new file gets those of its directory.
fn split(starters: Vec<Starter>, files: &BTreeSet<&str>) -> (VecDeque<Starter>, VecDeque<Starter>) {
    let is_known = |file: &str| starters.iter().any(|starter| starter.files.contains(file));
    let folders: Vec<_> =
        files.iter().filter(|file| !is_known(file)).map(|file| Path::new(file).parent()).collect();
    let is_near =
        |file: &String| files.contains(file.as_str()) || folders.contains(&Path::new(file).parent());
    starters.into_iter().partition(|starter| starter.files.iter().any(is_near))
}

/// Adds the probes outside of members, the exercises and the outcomes of requests. Their times are not known.
fn features(plan: &Plan, verdict: &Verdict) -> Vec<Feature> {
    let marks = verdict.marks.keys().chain(&plan.exercises).map(feature_id);
    let outcomes = verdict.histogram.iter().map(|(outcome, _)| feature_id(outcome));
    verdict.features.iter().copied().chain(marks.chain(outcomes).map(|id| Feature(id, 0))).collect()
}
