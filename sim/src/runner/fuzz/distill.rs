//! `cargo sim distill`: selects the [starting corpus](super::starters) from the runs of a long search.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;
use std::ops::Range;
use std::path::Path;

use sim_workloads::scenario::plan::Plan;

use super::corpus::{Corpus, Saved};
use super::reach::Reach;
use super::starters::{FILE, Index, Starter, Suited, built_in};
use crate::runner::verdict::{GOOD, VACUOUS};
use crate::{build_info, scenario_files};

/// A probe that more starters hit needs no second attempt.
const RARE_PROBE_RUNS: usize = 6;
/// About as many drills as a search of a minute has time for.
const FURTHER_RUNS: usize = 40;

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
    let (lost, known) = (corpus.reach.missed_probes(), built_in().1);
    if corpus.runs().next().is_none()
        || lost.iter().any(|(_, probe)| known.iter().any(|it| it.probes.contains(*probe)))
    {
        println!("{FILE} is unchanged, because it reaches more; continue the search with this build");
        return Ok(VACUOUS);
    }
    let runs: Vec<&Saved> =
        corpus.runs().filter(|saved| !scenario_files::is_path(&saved.run.scenario)).collect();
    let selected = select(&runs, &corpus.reach);
    let (index, starters) = (index(&selected, &corpus.reach), describe(&selected));
    let lines = starters.iter().map(serde_json::to_string);
    let lines = once(serde_json::to_string(&index)).chain(lines).map(|line| line.expect("plain data") + "\n");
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

fn describe(runs: &[&Saved]) -> Vec<Starter> {
    let is_rare = |probe: &&String| {
        runs.iter().filter(|saved| saved.probes.contains(*probe)).count() <= RARE_PROBE_RUNS
    };
    let starter = |Saved { run, probes, .. }: &Saved| Starter {
        scenario: run.scenario.clone(),
        seed: run.seed,
        probes: probes.iter().filter(is_rare).cloned().collect(),
        plan: Plan { steps: Vec::new(), ..run.plan.clone() },
    };
    runs.iter().map(|saved| starter(saved)).collect()
}

fn index(runs: &[&Saved], reach: &Reach) -> Index {
    let (mut index, mut first) = (Index::new(), 0);
    for file in reach.blocks.chunk_by(|one, next| one.file == next.file) {
        let suited = suited(runs, first..first + file.len());
        index.extend((!suited.near.is_empty()).then(|| (file[0].file.to_owned(), suited)));
        first += file.len();
    }
    index
}

/// The runs with which a search in these blocks begins.
fn suited(runs: &[&Saved], blocks: Range<usize>) -> Suited {
    let (mut near, mut further) = (BTreeSet::new(), Vec::new());
    // Drills know the exact answers, and only the other runs can be steered, so a focus needs both.
    for is_steerable in [true, false] {
        let count = |at: usize, block| {
            if runs[at].is_steerable == is_steerable { runs[at].executed.count(block) } else { 0 }
        };
        let executed = |at| blocks.clone().filter(|block| count(at, *block) > 0).collect();
        near.extend(cover((0..runs.len()).map(|at| (runs[at].cost, executed(at))).collect()));
        // To execute a block is not yet to notice its bug. So add all of the few runs that reach a rare block, because each
        // has other checks, and rank the rest by their share of the executions. Its square favours a large share of one
        // block over a small one of many.
        let mut concern = vec![0.0; runs.len()];
        for block in blocks.clone() {
            let reaching: Vec<usize> = (0..runs.len()).filter(|at| count(*at, block) > 0).collect();
            let total: u64 = reaching.iter().map(|at| count(*at, block)).sum();
            for at in &reaching {
                concern[*at] += (count(*at, block) as f64 / total as f64).powi(2) / runs[*at].cost as f64;
            }
            near.extend(reaching.iter().filter(|_| reaching.len() <= if is_steerable { 2 } else { 4 }));
        }
        let mut ranked: Vec<usize> = (0..runs.len()).filter(|at| concern[*at] > 0.0).collect();
        ranked.sort_by(|one, other| concern[*other].total_cmp(&concern[*one]));
        near.extend(ranked.iter().take(2));
        if !is_steerable {
            // Another seed of the same exercise has the same checks.
            let subject = |at: &usize| (&runs[*at].run.scenario, &runs[*at].run.plan.exercises);
            let mut seen: BTreeSet<_> = near.iter().map(subject).collect();
            further.extend(ranked.into_iter().filter(|at| seen.insert(subject(at))).take(FURTHER_RUNS));
        }
    }
    Suited { near: near.into_iter().collect(), further }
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

#[test]
fn a_cover_takes_the_cheap_sets_and_misses_nothing() {
    assert_eq!(cover(vec![(50, vec![0, 1, 2]), (3, vec![2]), (1, vec![0, 1]), (99, vec![1, 7])]), [2, 1, 3]);
}
