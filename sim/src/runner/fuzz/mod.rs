//! `cargo sim fuzz`: searches for failures by mutating the runs that reached something new.
//!
//! The search shares its time among the [starting corpus](starters), runs that aim at a rare block, most of them [futures](super::futures) of one that has reached it, and all scenarios by
//! their `fuzz_weight`. In a scenario, it either draws a short run with dense faults, or mutates a run of the corpus
//! around the moment of a rare feature. With the same seed, directory and number of jobs it makes the same choices,
//! because it counts the events of runs instead of their CPU time.
//!
//! A search with a focus first gives a small share of its time to the [components](super::component) there.

mod branch;
mod corpus;
mod distill;
mod findings;
mod focus;
mod mutate;
mod reach;
mod search;
mod starters;
mod weighted;

use std::collections::VecDeque;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use etched::mutants::Mutant;
use sim_world::rng::RandomStream;

use self::corpus::Corpus;
pub use self::distill::distill;
use self::findings::Findings;
use self::reach::Reach;
use self::search::{Candidate, Search};
use super::SweepOptions;
use super::budget::Budget;
use super::component::Component;
use super::entry::Entry;
use super::futures::Outcome;
use super::process::{SeedProcess, children_cpu_ms};
use super::progress::Progress;
use super::sweep::Stop;
use super::unjudged::Unjudged;
use super::verdict::{DETERMINISM, GOOD, VACUOUS, Verdict};

/// Processes between two looks for files that other machines have added to the corpus.
const MERGE_INTERVAL: u64 = 200;
/// The components in focus together get this fraction of the time, up to [`MAX_COMPONENT_TIME`].
const COMPONENT_DIVISOR: u32 = 12;
const MAX_COMPONENT_TIME: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct FuzzOptions {
    /// Names of scenarios; empty for all built-in ones.
    pub scenarios: Vec<String>,
    /// Those in focus are fuzzed first.
    pub(crate) components: Vec<Component>,
    /// Seed of the search's own choices.
    pub seed: u64,
    pub stop: Stop,
    pub limit: Option<Duration>,
    /// Time to shrink each failure. Without any, failures are not explained either.
    pub shrink_limit: Duration,
    /// The code to spend the time on: `PATH`, `PATH:LINE` or `PATH:FIRST-LAST`.
    pub focus: Vec<String>,
    /// The same for the lines that have changed since this commit.
    pub since: Option<String>,
    /// Whether to ignore the built-in starting corpus.
    pub is_cold: bool,
    /// Whether a coverage probe that is never hit fails the search.
    pub requires_probes: bool,
}

/// Searches until a limit ends it. Returns the exit code of the worst failure.
pub fn run(folder: &Path, options: &FuzzOptions, sweep: SweepOptions) -> Result<i32, String> {
    let blocks = etched::mutants::blocks::all();
    let focus = focus::select(&blocks, &options.focus, options.since.as_deref())?;
    let corpus = Corpus::open(&folder.join("corpus"), Reach::new(blocks, focus))?;
    let mut search = Search::new(options, corpus, sweep.mutant)?;

    println!("search {} in {}: {}", options.seed, folder.display(), search.corpus);
    // `cargo run` passes on the time of the compiler.
    let (cpu_at_start, budget) = (children_cpu_ms(), Budget::new(options.limit, options.stop.cpu_seconds));
    let mut findings = Findings::open(folder.join("failures"), options.shrink_limit, budget, sweep)?;
    fuzz_components(options, &search.corpus.reach, budget, &mut findings)?;
    let cpu_ms = || children_cpu_ms() - cpu_at_start;
    let (mut running, mut progress, mut tally) = (VecDeque::new(), Progress::start(), Tally::default());
    for processes in 1_u64.. {
        let status =
            format!("{tally}, {:.1} CPU seconds; {}; {findings}", cpu_ms() as f64 / 1e3, search.corpus);
        if budget.is_spent() || options.stop.at_failure && !findings.is_empty() {
            progress.clear();
            print!("{}{}", tally.unjudged, search.corpus.reach.report(options.requires_probes));
            println!("{}{status}", findings.list());
            break;
        }
        progress.show(&status);
        // Verdicts are collected in order, so spare processes keep the cores busy behind a slow run.
        while running.len() < 2 * sweep.jobs - 1 {
            let candidate = search.next();
            let process = search.launch(&candidate, sweep.mutant)?;
            running.push_back((candidate, process));
        }
        let (candidate, process) = running.pop_front().expect("one was started");
        if let Some((entry, verdict)) = collect(&mut search, candidate, process, sweep.mutant, &mut tally)? {
            progress.clear();
            findings.add(entry, &verdict, tally.runs, cpu_ms())?;
        }
        if processes.is_multiple_of(MERGE_INTERVAL) {
            search.corpus.merge()?;
        }
    }
    let (code, reach) = (findings.code(tally.runs), &search.corpus.reach);
    let has_missed = !reach.focus.is_empty() && reach.reached_in_focus() == 0
        || options.requires_probes && !reach.missed_probes().is_empty();
    Ok(if code == GOOD && has_missed { VACUOUS } else { code })
}

/// The runs of a search so far.
#[derive(Default)]
struct Tally {
    runs: u64,
    /// Those of them that were futures of another, and those futures that had a recovery.
    forked: usize,
    recovered: usize,
    unjudged: Unjudged,
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { runs, forked, recovered, .. } = self;
        write!(f, "{runs} runs ({forked} forked, {recovered} of those with a recovery)")
    }
}

/// Waits for a process, and lets the search learn from it. Returns its failure.
fn collect(
    search: &mut Search,
    candidate: Candidate,
    process: SeedProcess,
    mutant: Option<Mutant>,
    tally: &mut Tally,
) -> Result<Option<(Entry, Verdict)>, String> {
    let forked = match process.wait_for_futures()? {
        Ok(forked) => forked,
        Err(verdict) => {
            tally.runs += 1;
            tally.unjudged.add(&verdict);
            return Ok(search.learn(&candidate, &verdict)?.then_some((candidate.entry, verdict)));
        }
    };
    tally.runs += forked.outcomes.len() as u64;
    tally.forked += forked.outcomes.len();
    for outcome in &forked.outcomes {
        if let Outcome::Judged(verdict) = outcome {
            tally.recovered += 1;
            tally.unjudged.add(verdict);
        }
    }
    let Some(entry) = search.learn_from_futures(&candidate, &forked)? else { return Ok(None) };
    // Only a failure that its plan repeats from the start is of use.
    let mut verdict = entry.start(mutant, &[])?.wait()?;
    if let Some(Outcome::Judged(first)) = forked.outcomes.last()
        && first.digest != verdict.digest
    {
        let message = format!("a forked run failed, but its plan gives another run: {}", first.message);
        verdict = Verdict { code: DETERMINISM, checker: "determinism".to_owned(), message, ..verdict };
    }
    Ok(search.is_failure(&candidate, &verdict).then_some((entry, verdict)))
}

fn fuzz_components(
    options: &FuzzOptions,
    reach: &Reach,
    budget: Budget,
    findings: &mut Findings,
) -> Result<(), String> {
    let (files, mut components) = (reach.focused_files(), options.components.clone());
    components.retain(|component| files.iter().any(|file| component.covers(file)));
    let time =
        budget.left().map_or(MAX_COMPONENT_TIME, |left| MAX_COMPONENT_TIME.min(left / COMPONENT_DIVISOR));
    let first_seed = RandomStream::new(options.seed, "first component seed", 0, 0, 0).word() >> 24;
    for component in &components {
        findings.try_component(component.name, first_seed..=u64::MAX, time / components.len() as u32)?;
    }
    Ok(())
}
