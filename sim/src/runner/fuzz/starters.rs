//! The starting corpus: a few cheap runs that together reach what a long search has reached, and `cargo sim distill`,
//! which selects them.
//!
//! Any change to the code turns a plan into another run, but one with the same settings, clients and faults. So a starter
//! names no blocks, only the files and probes that it is good for, and the search varies it until it hits them again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sim_drills::drill::exercise_names;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;

use super::corpus::{Corpus, Saved};
use super::reach::Reach;
use crate::runner::verdict::{GOOD, VACUOUS};
use crate::{build_info, scenario_files};

const FILE: &str = "sim/data/starting-corpus.jsonl";
/// A probe that more starters hit needs no second attempt.
const RARE_PROBE_RUNS: usize = 6;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Starter {
    pub scenario: String,
    pub seed: u64,
    /// The files for which it is among the best starters.
    pub files: BTreeSet<String>,
    /// The rare probes that it has hit.
    pub probes: BTreeSet<String>,
    pub plan: Plan,
}

/// The most productive first.
pub fn built_in() -> Vec<Starter> {
    let lines = include_str!("../../../data/starting-corpus.jsonl").lines();
    lines.map(|line| serde_json::from_str(line).expect("saved plans stay readable")).collect()
}

/// A starter for a script, or for each exercise of a drill, that none of the `known` ones has.
pub fn missing(name: &str, scenario: &Scenario, known: &[Starter]) -> Vec<Starter> {
    let whole = || Starter { scenario: name.to_owned(), ..Starter::default() };
    if !scenario.steps.is_empty() && known.iter().all(|it| it.scenario != name) {
        return vec![whole()];
    }
    let exercises = scenario.drill.into_iter().flat_map(exercise_names);
    let new = exercises.filter(|exercise| known.iter().all(|it| it.plan.exercises != [*exercise]));
    let starter = |exercise: &str| Starter {
        plan: Plan { exercises: vec![exercise.to_owned()], ..Plan::default() },
        ..whole()
    };
    new.map(starter).collect()
}

/// Replaces the checkout's starting corpus by the essence of the search in `folder`.
pub fn distill(folder: &Path) -> Result<i32, String> {
    let path = build_info::checkout().unwrap_or(Path::new(".")).join(FILE);
    if !path.is_file() || !folder.join("corpus").is_dir() {
        return Err(format!(
            "distill needs a checkout with {FILE}, and the directory of a search; run `fuzz DIR` first"
        ));
    }
    let corpus =
        Corpus::open(&folder.join("corpus"), Reach::new(etched::mutants::blocks::all(), BTreeSet::new()))?;
    print!("{}", corpus.reach.report(true));
    let (lost, known) = (corpus.reach.missed_probes(), built_in());
    if corpus.runs().next().is_none()
        || lost.iter().any(|(_, probe)| known.iter().any(|it| it.probes.contains(*probe)))
    {
        println!("{FILE} is unchanged, because it reaches more; continue the search with this build");
        return Ok(VACUOUS);
    }
    let runs: Vec<&Saved> =
        corpus.runs().filter(|saved| !scenario_files::is_path(&saved.run.scenario)).collect();
    let starters = describe(&select(&runs, &corpus.reach), &corpus.reach);
    let lines = starters.iter().map(|starter| serde_json::to_string(starter).expect("plain data") + "\n");
    crate::files::replace(&path, lines.collect::<String>())?;
    println!("{} of {} runs are in {FILE}", starters.len(), runs.len());
    Ok(GOOD)
}

/// Runs that cover every block, probe, exercise and scenario. The last two have checks of their own even if they execute nothing new.
fn select<'a>(runs: &[&'a Saved], reach: &Reach) -> Vec<&'a Saved> {
    let mut numbers = BTreeMap::new();
    let mut number = |name: &'a String| {
        let next = reach.blocks.len() + numbers.len();
        *numbers.entry(name).or_insert(next)
    };
    let sets = runs.iter().map(|saved| {
        let named = saved
            .probes
            .iter()
            .chain(&saved.run.plan.exercises)
            .chain([&saved.run.scenario])
            .map(&mut number);
        (saved.cost, saved.executed.blocks().chain(named).collect())
    });
    cover(sets.collect()).into_iter().map(|position| runs[position]).collect()
}

fn describe(runs: &[&Saved], reach: &Reach) -> Vec<Starter> {
    let is_rare = |probe: &&String| {
        runs.iter().filter(|saved| saved.probes.contains(*probe)).count() <= RARE_PROBE_RUNS
    };
    let starter = |Saved { run, probes, .. }: &Saved| Starter {
        scenario: run.scenario.clone(),
        seed: run.seed,
        files: BTreeSet::new(),
        probes: probes.iter().filter(is_rare).cloned().collect(),
        plan: Plan { steps: Vec::new(), ..run.plan.clone() },
    };
    let mut starters: Vec<Starter> = runs.iter().map(|saved| starter(saved)).collect();
    let mut first = 0;
    for file in reach.blocks.chunk_by(|one, next| one.file == next.file) {
        for at in best_for(runs, first..first + file.len()) {
            starters[at].files.insert(file[0].file.to_owned());
        }
        first += file.len();
    }
    starters
}

/// The positions of the runs with which a search in these blocks begins.
fn best_for(runs: &[&Saved], blocks: Range<usize>) -> Vec<usize> {
    let mut best = Vec::new();
    // Drills know the exact answers, and only the other runs can be steered, so a focus needs both.
    for is_steerable in [true, false] {
        let count = |at: usize, block| {
            if runs[at].is_steerable == is_steerable { runs[at].executed.count(block) } else { 0 }
        };
        let executed = |at| blocks.clone().filter(|block| count(at, *block) > 0).collect();
        best.extend(cover((0..runs.len()).map(|at| (runs[at].cost, executed(at))).collect()));
        // To execute a block is not yet to notice its bug. So add the runs with the greatest share of all executions, and all
        // of the few that reach a rare block, because each has other checks.
        let mut shares = vec![0.0; runs.len()];
        for block in blocks.clone() {
            let reaching: Vec<usize> = (0..runs.len()).filter(|at| count(*at, block) > 0).collect();
            let total: u64 = reaching.iter().map(|at| count(*at, block)).sum();
            reaching
                .iter()
                .for_each(|at| shares[*at] += count(*at, block) as f64 / (total * runs[*at].cost) as f64);
            best.extend(reaching.iter().filter(|_| reaching.len() <= if is_steerable { 2 } else { 4 }));
        }
        let mut ranked: Vec<usize> = (0..runs.len()).filter(|at| shares[*at] > 0.0).collect();
        ranked.sort_by(|one, other| shares[*other].total_cmp(&shares[*one]));
        best.extend(ranked.iter().take(2));
    }
    best
}

/// The greedy weighted set cover: positions of the sets that add the most for their cost, until none adds anything.
fn cover(mut sets: Vec<(u64, Vec<usize>)>) -> Vec<usize> {
    let mut is_covered = vec![false; sets.iter().flat_map(|(_, set)| set).max().map_or(0, |last| last + 1)];
    let mut chosen = Vec::new();
    loop {
        let useful = sets.iter().enumerate().filter(|(_, (_, set))| !set.is_empty());
        let Some((best, (_, set))) = useful.min_by_key(|(_, (cost, set))| 1000 * cost / set.len() as u64)
        else {
            return chosen;
        };
        set.iter().for_each(|element| is_covered[*element] = true);
        sets.iter_mut().for_each(|(_, set)| set.retain(|element| !is_covered[*element]));
        chosen.push(best);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cover_takes_the_cheap_sets_and_misses_nothing() {
        assert_eq!(
            cover(vec![(50, vec![0, 1, 2]), (3, vec![2]), (1, vec![0, 1]), (99, vec![1, 7])]),
            [2, 1, 3]
        );
    }

    #[test]
    fn starters_name_built_in_scenarios() {
        let names: BTreeSet<String> = built_in().into_iter().map(|starter| starter.scenario).collect();
        assert!(names.len() > 20, "{names:?}");
        names.iter().for_each(|name| drop(scenario_files::load(name).expect("built in")));
    }
}
