//! `cargo sim campaign`: runs seeds for hours, on one machine or on many, and sums them up on one page.
//!
//! The seeds of all scenarios are cut into batches. Part K of N runs every N-th batch, beginning with batch K, so the
//! parts need to know nothing of each other. After each batch a part writes its file in the campaign's folder, and
//! continues from there when it is started again. The page sums up the files of all parts that are in the folder.

mod page;
mod part;

use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;
use std::time::Duration;

use sim_world::RealDeadline;

use self::part::{Failure, Part};
use super::entry::Entry;
use super::process::run_seeds;
use super::summary::is_expected;
use super::verdict::{GOOD, Verdict};
use super::{SweepOptions, failure, shrink};
use crate::build_info::Build;
use crate::scenario_files;

/// Seeds of one scenario that run between two writes of the part's file.
const BATCH: u64 = 50;
/// Time to make the first plan that fails a check minimal.
const SHRINK_LIMIT: Duration = Duration::from_secs(120);

/// What a campaign runs.
#[derive(Debug)]
pub struct CampaignOptions {
    /// Names of scenarios; empty for those of the campaign so far, or all.
    pub scenarios: Vec<String>,
    /// Seeds of each scenario.
    pub seeds: RangeInclusive<u64>,
    /// Which part of the batches runs here, and the number of parts.
    pub part: (u64, u64),
    /// When to stop before all seeds have run.
    pub limit: Option<Duration>,
}

/// Runs a part of the campaign in `folder` until its seeds or the time end. Returns the code of the worst failure.
pub fn run(folder: &Path, options: &CampaignOptions, sweep: SweepOptions) -> Result<i32, String> {
    std::fs::create_dir_all(folder)
        .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
    let commit = Build::current().commit;
    let mut part = Part::open(folder, &commit, options)?;
    let deadline = options.limit.map(RealDeadline::after);
    while !deadline.is_some_and(RealDeadline::has_passed)
        && let Some((scenario, seeds)) = part.next_batch(BATCH)
    {
        run_batch(folder, &mut part, &scenario, seeds, sweep)?;
        part.batches += 1;
        part.write(folder)?;
        let page = page::write(folder)?;
        eprintln!(
            "{scenario}: {} seeds, {} failed; {}",
            part.seeds_done(),
            part.failures.len(),
            page.display()
        );
    }
    println!("{}", page::write(folder)?.display());
    Ok(part.failures.iter().map(|failure| failure.code).max().unwrap_or(GOOD))
}

fn run_batch(
    folder: &Path,
    part: &mut Part,
    name: &str,
    seeds: RangeInclusive<u64>,
    options: SweepOptions,
) -> Result<(), String> {
    let scenario = scenario_files::load(name)?;
    let mut failed = Vec::new();
    let summary = part.summaries.entry(name.to_owned()).or_default();
    run_seeds(name, seeds, options, |verdict| {
        summary.add(&scenario, &verdict);
        if !verdict.is_good() && !is_expected(&scenario, &verdict) {
            failed.push(verdict);
        }
        Ok(ControlFlow::Continue(()))
    })?;
    for verdict in failed {
        let is_known = part.failures.iter().any(|failure| failure.checker == verdict.checker);
        let shrunk = if is_known { None } else { shrink(folder, &verdict, options)? };
        let Verdict { scenario, seed, code, checker, message, .. } = verdict;
        part.failures.push(Failure { scenario, seed, code, checker, message, shrunk });
    }
    Ok(())
}

/// Makes the plan of a failed seed minimal, and keeps it in the campaign's folder. Returns the file's name.
fn shrink(folder: &Path, verdict: &Verdict, options: SweepOptions) -> Result<Option<String>, String> {
    let Verdict { scenario, seed, .. } = verdict;
    shrink::run(Entry::draw(scenario, *seed, options.mutant)?, SHRINK_LIMIT, options)?;
    let entry = Entry::read(&failure::folder(scenario, *seed)?.join("shrunk.json"))?;
    let name = format!("{}-{seed}.json", scenario_files::short_name(scenario));
    entry.write(&folder.join(&name))?;
    Ok(Some(name))
}
