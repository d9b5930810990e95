//! `cargo sim coverage`: which `sometimes!` marks a sweep hits. A mark that no seed hits shows a missing
//! workload.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::{ControlFlow, RangeInclusive};

use etched::mutants::blocks::{Block, Kind};
use serde::{Deserialize, Serialize};

use super::SweepOptions;
use super::process::run_seeds;
use super::verdict::{GOOD, VACUOUS, Verdict};

/// A sweep with fewer seeds may miss any mark by chance.
const MIN_SEEDS: u64 = 2000;

/// Marks that were hit, with the number of seeds that hit them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    seeds: u64,
    hits: BTreeMap<String, u64>,
}

impl Coverage {
    /// Adds one seed.
    pub fn add(&mut self, verdict: &Verdict) {
        self.seeds += 1;
        for mark in verdict.marks.keys() {
            *self.hits.entry(mark.clone()).or_default() += 1;
        }
    }

    /// Adds the seeds of another sweep.
    pub fn merge(&mut self, other: &Coverage) {
        self.seeds += other.seeds;
        other.hits.iter().for_each(|(mark, seeds)| *self.hits.entry(mark.clone()).or_default() += seeds);
    }

    /// All marks of the source by file, with the number of seeds that hit each.
    pub fn text(&self) -> String {
        self.report(&declared()).0
    }

    /// The number of marks that were hit.
    pub fn len(&self) -> usize {
        self.hits.len()
    }

    /// The marks by file, with the number of seeds that hit each, and how many no seed hit.
    fn report(&self, declared: &[Mark]) -> (String, usize) {
        let mut text = String::new();
        let (mut file, mut missed) = ("", 0);
        for mark in declared {
            if file != mark.file {
                file = &mark.file;
                // Writing into a string cannot fail.
                let _ = writeln!(text, "{file}");
            }
            let seeds = self.hits.get(&mark.text).copied().unwrap_or(0);
            missed += usize::from(seeds == 0);
            let seeds = if seeds == 0 { "never".to_owned() } else { seeds.to_string() };
            let _ = writeln!(text, "  {seeds:>6}  {}", mark.text);
        }
        let _ =
            write!(text, "{} coverage probes, {missed} never hit in {} seeds", declared.len(), self.seeds);
        (text, missed)
    }
}

/// Runs the seeds of each scenario and lists all marks. Fails if many seeds leave out a mark.
pub fn run(scenarios: &[String], seeds: &RangeInclusive<u64>, options: SweepOptions) -> Result<i32, String> {
    let (mut coverage, mut worst) = (Coverage::default(), GOOD);
    let mut executed = BTreeSet::new();
    for scenario in scenarios {
        run_seeds(scenario, seeds.clone(), SweepOptions { with_features: true, ..options }, |verdict| {
            executed.extend(verdict.executed.blocks());
            coverage.add(&verdict);
            worst = worst.max(super::failure::report_unexpected(&verdict, options.mutant)?);
            Ok(ControlFlow::Continue(()))
        })?;
    }
    let (text, missed) = coverage.report(&declared());
    println!("{}{text}", report_code(&executed));
    Ok(if worst == GOOD && missed > 0 && coverage.seeds >= MIN_SEEDS { VACUOUS } else { worst })
}

/// The functions that no seed has entered, and the share of each module's blocks that one has.
fn report_code(executed: &BTreeSet<usize>) -> String {
    let (blocks, mut text, mut modules) = (etched::mutants::blocks::all(), String::new(), BTreeMap::new());
    let is_code = |(_, block): &(usize, &Block)| block.kind != Kind::Outcome;
    for (position, block) in blocks.iter().enumerate().filter(is_code) {
        let (reached, all) =
            modules.entry(block.file.split('/').nth(1).unwrap_or_default()).or_insert((0, 0));
        (*reached, *all) = (*reached + usize::from(executed.contains(&position)), *all + 1);
        if block.number == 0 && !executed.contains(&position) {
            text += &format!("not executed: {}:{}: {}\n", block.file, block.lines.start(), block.function);
        }
    }
    text.extend(
        modules.iter().map(|(module, (reached, all))| format!("{module:14} {reached:5} of {all:5}\n")),
    );
    let (reached, all) = modules.values().fold((0, 0), |sums, module| (sums.0 + module.0, sums.1 + module.1));
    text + &format!("{reached} of {all} blocks outside os/ were executed\n")
}

/// A mark in the source.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Mark {
    file: String,
    text: String,
}

/// All marks in the source of the product and of the simulator.
fn declared() -> Vec<Mark> {
    let marks = crate::build_info::get().marks.iter();
    marks.map(|(file, text)| Mark { file: file.to_string(), text: text.to_string() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mark_has_a_text_of_its_own() {
        let marks = declared();
        let texts: BTreeSet<&str> = marks.iter().map(|mark| mark.text.as_str()).collect();
        assert_eq!(texts.len(), marks.len());
    }

    #[test]
    fn marks_without_hits_are_reported() {
        let marks = ["a", "b"].map(|text| Mark { file: "f".into(), text: text.into() });
        let mut coverage = Coverage::default();
        let marks_of_seed = BTreeMap::from([("a".to_owned(), 7)]);
        coverage.add(&Verdict { marks: marks_of_seed, ..Verdict::default() });
        let (text, missed) = coverage.report(&marks);
        assert_eq!(missed, 1);
        assert_eq!(text, "f\n       1  a\n   never  b\n2 coverage probes, 1 never hit in 1 seeds");
    }
}
