//! `cargo sim corpus`: proves that each regression in `scenarios/corpus/` passes without its bug and fails with it.
//! `cargo sim promote` adds one.
//!
//! A regression is a script, which survives changes of the code, or the plan of one seed, which may not.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use etched::mutants::Mutant;

use super::entry::Entry;
use super::failure;
use super::process::SeedProcess;
use super::verdict::{GOOD, INVARIANT, Verdict};
use crate::scenario_files::{self, ScenarioFile};
use crate::{build_info, files};

/// The seeds in which a script must hit its bug. A good script hits it in most of them.
const SEEDS: RangeInclusive<u64> = 0..=7;

/// A file of the corpus, ready to run.
struct Case {
    /// Name or path of the scenario.
    scenario: String,
    /// Replaces the plan that a seed draws.
    plan: Option<Entry>,
    mutant: Option<Mutant>,
    /// The mutant must violate one of these invariants; `None` for any.
    violates: Option<Vec<String>>,
}

/// Why a case is not as it should be, with the run that shows it.
struct Refutation {
    reason: String,
    verdict: Verdict,
    mutant: Option<Mutant>,
}

impl Case {
    /// `operand` names a script on the command line.
    fn new(file: &ScenarioFile, operand: &str) -> Result<Case, String> {
        if file.is_plan() {
            let entry = Entry::parse(file)?;
            let (scenario, mutant) = (entry.scenario.clone(), entry.mutant()?);
            return Ok(Case { scenario, plan: Some(entry), mutant, violates: None });
        }
        let missing =
            || format!("{} needs a [regression] table with `mutant` and `violates`", file.path.display());
        let regression = file.read()?.regression.ok_or_else(missing)?;
        let mutant = Some(regression.mutant()?);
        Ok(Case { scenario: operand.to_owned(), plan: None, mutant, violates: Some(regression.violates) })
    }

    fn run(&self, seed: u64, mutant: Option<Mutant>) -> Result<Verdict, String> {
        let Some(entry) = &self.plan else {
            return SeedProcess::start(&self.scenario, seed, mutant, &[])?.wait();
        };
        entry.start(mutant, &[])?.wait()
    }

    /// Runs seeds with and without the mutant until one fails as expected. All must pass without it.
    fn prove(&self, seeds: RangeInclusive<u64>) -> Result<Result<String, Refutation>, String> {
        let mut verdict = Verdict::default();
        for seed in self.plan.as_ref().map_or(seeds, |entry| entry.seed..=entry.seed) {
            verdict = self.run(seed, None)?;
            if !verdict.is_good() {
                return Ok(Err(Refutation {
                    reason: "fails without a mutant".to_owned(),
                    verdict,
                    mutant: None,
                }));
            }
            let Some(mutant) = self.mutant else { return Ok(Ok("passes, but has no mutant".to_owned())) };
            verdict = self.run(seed, Some(mutant))?;
            if !verdict.is_good()
                && self.violates.as_ref().is_none_or(|names| names.contains(&verdict.checker))
            {
                return Ok(Ok(format!(
                    "seed {seed} passes, and violates {} with {}",
                    verdict.checker,
                    mutant.id()
                )));
            }
        }
        let expected = self.violates.as_ref().map_or("anything".to_owned(), |names| names.join(" or "));
        let reason = format!("does not violate {} with its mutant", expected);
        Ok(Err(Refutation { reason, verdict, mutant: self.mutant }))
    }

    fn describe(&self, refutation: &Refutation) -> Result<String, String> {
        let Refutation { reason, verdict, mutant } = refutation;
        let replay = match &self.plan {
            // A plan that is compiled in has no file.
            Some(entry) => {
                let entry = Entry { mutant: mutant.map(|mutant| mutant.id().to_owned()), ..entry.clone() };
                failure::replay_file_command(&failure::save(
                    &failure::path(&self.scenario, entry.seed),
                    &entry,
                )?)
            }
            None => failure::replay_command(&self.scenario, verdict.seed, *mutant),
        };
        let outcome = match verdict.is_good() {
            true => "passes".to_owned(),
            false => format!("violates {}: {}", verdict.checker, verdict.message),
        };
        Ok(format!("{reason}; seed {} {outcome}\n  {replay} --trace", verdict.seed))
    }
}

/// Proves all regressions, or those of one mutant.
pub fn run(mutant: Option<Mutant>, seeds: Option<RangeInclusive<u64>>) -> Result<i32, String> {
    let (mut worst, mut expected, mut unexpected) = (GOOD, 0, 0);
    for file in scenario_files::corpus()? {
        let case = Case::new(&file, &file.name)?;
        if mutant.is_some() && mutant != case.mutant {
            continue;
        }
        match case.prove(seeds.clone().unwrap_or(SEEDS))? {
            Ok(proof) => {
                expected += 1;
                println!("{:30} {proof}", file.name);
            }
            Err(refutation) => {
                unexpected += 1;
                println!("{:30} FAILED: {}", file.name, case.describe(&refutation)?);
                worst = worst.max(refutation.verdict.code.max(INVARIANT));
            }
        }
    }
    if let Some(mutant) = mutant.filter(|_| expected + unexpected == 0) {
        return Err(format!("the corpus has no script for the mutant {}", mutant.id()));
    }
    if expected + unexpected == 0 {
        return Err(
            "scenarios/corpus/ is empty, so nothing was tested; `promote` adds a regression".to_owned()
        );
    }
    println!("corpus: {expected} as expected, {unexpected} not");
    Ok(worst)
}

/// Copies a script or a plan into the corpus. It must fail with its mutant, and only with it. A plan that names no
/// mutant must fail without one.
pub fn promote(path: &Path, about: Option<String>) -> Result<i32, String> {
    let folder = build_info::checkout().unwrap_or(Path::new(".")).join("scenarios/corpus");
    if !folder.is_dir() {
        return Err("promote writes to scenarios/corpus/; run it in a checkout of Etched".to_owned());
    }
    let (file, shown) = (ScenarioFile::open(path)?, path.display().to_string());
    let case = Case::new(&file, &shown)?;
    let name = match (case.prove(SEEDS)?, case.mutant) {
        (Ok(_), Some(mutant)) => mutant.id().to_owned(),
        (Ok(_), None) => return Err(format!("{shown} does not fail, so it proves nothing")),
        (Err(refutation), Some(_)) => return Err(format!("{shown} {}", case.describe(&refutation)?)),
        (Err(Refutation { verdict, .. }), None) => {
            let invariant = verdict.checker.rsplit(':').next().unwrap_or_default();
            format!("{invariant}-{}", scenario_files::short_name(&case.scenario))
        }
    };
    let promoted;
    if let Some(entry) = case.plan {
        promoted = free_path(&folder, &name, "json");
        Entry { about: about.unwrap_or(entry.about), build: None, ..entry }.write(&promoted)?;
    } else {
        promoted = free_path(&folder, &file.name, "toml");
        if about.is_some() {
            eprintln!("warning: --about has no effect on a script; set `about` in {shown}");
        }
        files::replace(&promoted, file.text)?;
    }
    println!("written to {}", promoted.display());
    Ok(GOOD)
}

/// The path of a new regression. A number follows the name if it is taken.
fn free_path(folder: &Path, name: &str, extension: &str) -> PathBuf {
    let name = name.replace('.', "-");
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    let names =
        std::iter::once(name.clone()).chain(numbered).filter(|name| scenario_files::find(name).is_err());
    names
        .map(|name| folder.join(name).with_extension(extension))
        .find(|path| !path.exists())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_regression_is_valid() {
        for file in scenario_files::corpus().expect("readable") {
            let case = Case::new(&file, &file.name).expect("valid");
            case.plan.iter().for_each(|entry| drop(entry.load_scenario().expect("its scenario")));
        }
    }
}
