//! `cargo sim campaign`: runs seeds for hours, on one machine or on many, and sums them up on one page.
//!
//! The seeds of all scenarios are cut into batches. Part K of N runs every N-th batch, beginning with batch K, so the
//! parts need to know nothing of each other. After each batch and each failure a part writes its file in the
//! campaign's folder, and continues from there when it is started again. The page sums up all parts in the folder.

mod page;
mod part;

use std::collections::BTreeSet;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;
use std::time::Duration;

use self::part::{Failure, Part};
use super::budget::Budget;
use super::entry::Entry;
use super::process::run_seeds;
use super::summary::is_expected;
use super::verdict::{GOOD, Verdict};
use super::{SweepOptions, failure, shrink};
use crate::build_info::Build;
use crate::{files, scenario_files};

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

/// Runs a part of the campaign in `folder` until its seeds or the time end. Returns the code of the worst failure of
/// any part.
pub fn run(folder: &Path, options: &CampaignOptions, sweep: SweepOptions) -> Result<i32, String> {
    let mut part = Part::open(folder, &Build::current(), sweep.mutant, options)?;
    files::create_folder(folder)?;
    let budget = Budget::new(options.limit, None);
    shrink_first_failures(folder, &mut part, budget, sweep)?;
    while !budget.is_spent()
        && let Some((scenario, seeds)) = part.next_batch(BATCH)
    {
        run_batch(folder, &mut part, &scenario, seeds.take_while(|_| !budget.is_spent()), sweep)?;
        shrink_first_failures(folder, &mut part, budget, sweep)?;
        let page = page::write(folder)?;
        eprintln!(
            "{scenario}: {} seeds, {} failed; {}",
            part.seeds_done(),
            part.failures.len(),
            page.display()
        );
    }
    let parts = part::read_all(folder)?;
    let codes: Vec<i32> = parts.iter().flat_map(|part| &part.failures).map(|failure| failure.code).collect();
    eprintln!("in all: {} seeds, {} failed", parts.iter().map(Part::seeds_done).sum::<u64>(), codes.len());
    println!("{}", page::write(folder)?.display());
    let otherwise = || if part.seeds_done() == 0 { failure::nothing_ran() } else { GOOD };
    Ok(codes.into_iter().max().unwrap_or_else(otherwise))
}

fn run_batch(
    folder: &Path,
    part: &mut Part,
    name: &str,
    seeds: impl Iterator<Item = u64>,
    options: SweepOptions,
) -> Result<(), String> {
    let scenario = scenario_files::load(name)?;
    run_seeds(name, seeds, options, |verdict| {
        part.summaries.entry(name.to_owned()).or_default().add(&scenario, &verdict);
        part.advance(BATCH);
        if !verdict.is_good() && !is_expected(&scenario, &verdict) {
            let Verdict { scenario, seed, code, checker, message, .. } = verdict;
            let replay = failure::replay_command(name, seed, options.mutant);
            eprintln!("{name} seed {seed} failed: {checker}: {message:.400}\n  {replay}");
            part.failures.push(Failure { scenario, seed, code, checker, message, shrunk: None });
            part.write(folder)?;
        }
        Ok(ControlFlow::Continue(()))
    })?;
    part.write(folder)
}

/// Shrinks the first failure of each check, unless that is done. What the budget cuts short is left to the next start.
fn shrink_first_failures(
    folder: &Path,
    part: &mut Part,
    budget: Budget,
    options: SweepOptions,
) -> Result<(), String> {
    let mut checkers = BTreeSet::new();
    for position in 0..part.failures.len() {
        let Failure { scenario, seed, checker, shrunk, .. } = &part.failures[position];
        if !checkers.insert(checker.clone())
            || shrunk.is_some()
            || !shrink::is_possible(checker)
            || budget.is_spent()
        {
            continue;
        }
        let name = part.plan_name(scenario, *seed);
        let path = folder.join(&name);
        let entry = Entry::read(&path).or_else(|_| Entry::draw(scenario, *seed, options.mutant))?;
        let shrunk = shrink::confirm(&entry).and_then(|verdict| {
            shrink::into_file(entry, verdict, &path, budget.at_most(SHRINK_LIMIT), options.jobs)
        });
        match shrunk {
            // The seed is recorded, so the campaign goes on.
            Err(error) => eprintln!("warning: {error}"),
            Ok(()) if budget.is_spent() => {}
            Ok(()) => {
                part.failures[position].shrunk = Some(name);
                part.write(folder)?;
            }
        }
    }
    Ok(())
}
