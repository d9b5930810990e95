//! `cargo sim fuzz`: searches for failures by mutating the runs that reached something new.
//!
//! The search shares its time among the [starting corpus](starters), runs that aim at a rare block, and all scenarios by
//! their `fuzz_weight`. In a scenario, it either draws a short run with dense faults, or mutates a run of the corpus
//! around the moment of a rare feature. With the same seed, directory and number of jobs it makes the same choices,
//! because it counts the events of runs instead of their CPU time.
//!
//! A search with a focus first gives a small share of its time to the [components](super::component) there.

mod corpus;
mod findings;
mod focus;
mod mutate;
mod reach;
mod search;
mod starters;
mod weighted;

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use sim_world::rng::RandomStream;

use self::corpus::Corpus;
use self::findings::Findings;
use self::reach::Reach;
use self::search::Search;
pub use self::starters::distill;
use super::SweepOptions;
use super::budget::Budget;
use super::component::Component;
use super::process::children_cpu_ms;
use super::progress::Progress;
use super::sweep::Stop;
use super::unjudged::Unjudged;
use super::verdict::{GOOD, VACUOUS};

/// Runs between two looks for files that other machines have added to the corpus.
const MERGE_INTERVAL: u64 = 200;
/// The components in focus together get this fraction of the time, up to [`MAX_COMPONENT_TIME`].
const COMPONENT_DIVISOR: u32 = 20;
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
    let (mut search, mut unjudged) = (Search::new(options, corpus, sweep.mutant)?, Unjudged::default());

    println!("search {} in {}: {}", options.seed, folder.display(), search.corpus);
    // `cargo run` passes on the time of the compiler.
    let (cpu_at_start, budget) = (children_cpu_ms(), Budget::new(options.limit, options.stop.cpu_seconds));
    let mut findings = Findings::open(folder.join("failures"), options.shrink_limit, budget, sweep)?;
    fuzz_components(options, &search.corpus.reach, budget, &mut findings)?;
    let cpu_ms = || children_cpu_ms() - cpu_at_start;
    let (mut running, mut progress, mut runs) = (VecDeque::new(), Progress::start(), 0_u64);
    loop {
        let status =
            format!("{runs} runs, {:.1} CPU seconds; {}; {findings}", cpu_ms() as f64 / 1e3, search.corpus);
        if budget.is_spent() || options.stop.at_failure && !findings.is_empty() {
            progress.clear();
            print!("{unjudged}{}", search.corpus.reach.report(options.requires_probes));
            println!("{}{status}", findings.list());
            let (code, reach) = (findings.code(runs), &search.corpus.reach);
            let has_missed = !reach.focus.is_empty() && reach.reached_in_focus() == 0
                || options.requires_probes && !reach.missed_probes().is_empty();
            return Ok(if code == GOOD && has_missed { VACUOUS } else { code });
        }
        progress.show(&status);
        // Verdicts are collected in order, so spare processes keep the cores busy behind a slow run.
        while running.len() < 2 * sweep.jobs - 1 {
            let candidate = search.next();
            let process = candidate.entry.start(sweep.mutant, &["--features"])?;
            running.push_back((candidate, process));
        }
        let (candidate, process) = running.pop_front().expect("one was started");
        let verdict = process.wait()?;
        runs += 1;
        unjudged.add(&verdict);
        if search.learn(&candidate, &verdict)? {
            progress.clear();
            findings.add(candidate.entry, &verdict, runs, cpu_ms())?;
        }
        if runs.is_multiple_of(MERGE_INTERVAL) {
            search.corpus.merge()?;
        }
    }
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
