//! `cargo sim fuzz`: searches for failures by mutating the runs that reached something new.
//!
//! The search shares its time among the scenarios by their `fuzz_weight`. In each, it either draws a short run with
//! dense faults, or mutates a run of the corpus around the moment of a rare feature. With the same seed, directory and
//! number of jobs it makes the same choices, because it counts the events of runs instead of their CPU time.

mod corpus;
mod findings;
mod focus;
mod mutate;
mod reach;
mod search;
mod starters;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sim_world::RealDeadline;

use self::corpus::Corpus;
use self::findings::Findings;
use self::reach::Reach;
use self::search::{Candidate, Search};
pub use self::starters::distill;
use super::SweepOptions;
use super::process::{SeedProcess, children_cpu_ms};
use super::progress::Progress;
use super::sweep::Stop;
use super::unjudged::Unjudged;
use super::verdict::{GOOD, VACUOUS};

/// Runs between two looks for files that other machines have added to the corpus.
const MERGE_INTERVAL: u64 = 200;

#[derive(Debug)]
pub struct FuzzOptions {
    /// Names of scenarios; empty for all built-in ones.
    pub scenarios: Vec<String>,
    /// Seed of the search's own choices.
    pub seed: u64,
    pub stop: Stop,
    pub limit: Option<Duration>,
    /// Time to shrink each failure. Without any, failures are not explained either.
    pub shrink_limit: Duration,
    pub focus: Vec<String>,
    pub since: Option<String>,
    pub is_cold: bool,
    pub requires_probes: bool,
}

/// Searches until a limit ends it. Returns the exit code of the worst failure.
pub fn run(folder: &Path, options: &FuzzOptions, sweep: SweepOptions) -> Result<i32, String> {
    let blocks = etched::mutants::blocks::all();
    let focus = focus::select(&blocks, &options.focus, options.since.as_deref())?;
    let corpus = Corpus::open(&folder.join("corpus"), Reach::new(blocks, focus))?;
    let (mut search, mut unjudged) = (Search::new(options, corpus, sweep.mutant)?, Unjudged::default());
    let mut findings = Findings::new(folder.join("failures"), options.shrink_limit, sweep);
    println!("search {} in {}: {}", options.seed, folder.display(), search.corpus);
    // `cargo run` passes on the time of the compiler.
    let (cpu_at_start, deadline) = (children_cpu_ms(), options.limit.map(RealDeadline::after));
    let cpu_ms = || children_cpu_ms() - cpu_at_start;
    let (mut running, mut progress, mut runs) = (Running::new()?, Progress::start(), 0_u64);
    loop {
        let status =
            format!("{runs} runs, {:.1} CPU seconds; {}; {findings}", cpu_ms() as f64 / 1e3, search.corpus);
        let is_over = deadline.is_some_and(RealDeadline::has_passed)
            || options.stop.cpu_seconds.is_some_and(|limit| cpu_ms() / 1000 >= limit)
            || options.stop.at_failure && !findings.is_empty();
        if is_over {
            progress.clear();
            print!("{unjudged}{}", search.corpus.reach.report(options.requires_probes));
            println!("{}{status}", findings.list());
            return Ok(findings.code());
        }
        progress.show(&status);
        // Verdicts are collected in order, so spare processes keep the cores busy behind a slow run.
        while running.processes.len() < 2 * sweep.jobs - 1 {
            running.start(search.next(), sweep)?;
        }
        let (candidate, process) = running.processes.pop_front().expect("one was started");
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

/// The processes of runs, and a directory for their plans. Dropping it ends them.
struct Running {
    processes: VecDeque<(Candidate, SeedProcess)>,
    folder: PathBuf,
    started: usize,
}

impl Running {
    fn new() -> Result<Running, String> {
        let folder = std::env::temp_dir().join(format!("etched-fuzz-{}", std::process::id()));
        std::fs::create_dir_all(&folder)
            .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        Ok(Running { processes: VecDeque::new(), folder, started: 0 })
    }

    fn start(&mut self, candidate: Candidate, sweep: SweepOptions) -> Result<(), String> {
        // Fewer processes than this run at a time, so no file is written while it is read.
        let path = self.folder.join(format!("{}.json", self.started % (2 * sweep.jobs)));
        self.started += 1;
        let entry = &candidate.entry;
        entry.write(&path)?;
        let arguments = ["--plan", &path.display().to_string(), "--features"];
        let process = SeedProcess::start(&entry.scenario, entry.seed, sweep.mutant, &arguments)?;
        self.processes.push_back((candidate, process));
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Nobody is left to tell of an error.
        self.processes.drain(..).for_each(|(_, process)| _ = process.stop());
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
