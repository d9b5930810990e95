//! The starting corpus: a few cheap runs that together reach what a long search has reached.
//!
//! Any change to the code turns a plan into another run, but one with the same settings, clients and faults. So the corpus
//! names no blocks, only the files and probes that a starter is good for, and the search varies it until it hits them again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;

use serde::{Deserialize, Serialize};
use sim_drills::drill::exercise_names;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;

/// Its first line is an [`Index`], and each further one a [`Starter`], the most productive first.
pub const FILE: &str = "sim/data/starting-corpus.jsonl";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Starter {
    pub scenario: String,
    pub seed: u64,
    /// The rare probes that it has hit.
    pub probes: BTreeSet<String>,
    pub plan: Plan,
}

/// The positions of the starters that suit a file of the server.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Suited {
    /// Together they execute all of it that any starter does.
    pub near: Vec<usize>,
    /// Further drills, scripts and runbooks, those most concerned with the file first.
    pub further: Vec<usize>,
}

pub type Index = BTreeMap<String, Suited>;

pub fn built_in() -> (Index, Vec<Starter>) {
    let (index, lines) =
        include_str!("../../../data/starting-corpus.jsonl").split_once('\n').expect("an index");
    let starters = lines.lines().map(|line| serde_json::from_str(line).expect("saved plans stay readable"));
    (serde_json::from_str(index).expect("an index"), starters.collect())
}

/// The starters in the order in which a search runs them.
#[derive(Default)]
pub struct Queues {
    pub near: VecDeque<Starter>,
    pub others: VecDeque<Starter>,
}

impl Queues {
    /// For a search whose focus is in these files. A new file gets the starters of its directory.
    pub fn new(files: &BTreeSet<&str>) -> Queues {
        let (index, starters) = built_in();
        let new_files = files.iter().filter(|file| !index.contains_key(**file));
        let folders: Vec<_> = new_files.map(|file| Path::new(file).parent()).collect();
        let is_meant = |file: &str| files.contains(file) || folders.contains(&Path::new(file).parent());
        let suited = || index.iter().filter(|(file, _)| is_meant(file)).map(|(_, suited)| suited);
        let near: BTreeSet<usize> = suited().flat_map(|it| it.near.iter().copied()).collect();
        let rank = |at: usize| suited().filter_map(|it| it.further.iter().position(|it| *it == at)).min();
        let (near, mut others): (Vec<_>, Vec<_>) =
            starters.into_iter().enumerate().partition(|(at, _)| near.contains(at));
        others.sort_by_cached_key(|(at, _)| rank(*at).unwrap_or(usize::MAX));
        let [near, others] = [near, others].map(|all| all.into_iter().map(|(_, starter)| starter).collect());
        Queues { near, others }
    }

    /// Adds a starter for a script, or for each exercise of a drill, that is newer than the corpus. They come first,
    /// because they were probably written for the latest change.
    pub fn add_missing(&mut self, name: &str, scenario: &Scenario) {
        let known = || self.near.iter().chain(&self.others);
        let exercises = scenario.drill.into_iter().flat_map(exercise_names);
        let new = exercises.filter(|exercise| known().all(|it| it.plan.exercises != [*exercise]));
        let mut plans: Vec<Plan> =
            new.map(|exercise| Plan { exercises: vec![exercise.to_owned()], ..Plan::default() }).collect();
        if !scenario.steps.is_empty() && known().all(|it| it.scenario != name) {
            plans.push(Plan::default());
        }
        for plan in plans {
            self.others.push_front(Starter { scenario: name.to_owned(), plan, ..Starter::default() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario_files;

    #[test]
    fn starters_name_built_in_scenarios() {
        let names: BTreeSet<String> = built_in().1.into_iter().map(|starter| starter.scenario).collect();
        assert!(names.len() > 20, "{names:?}");
        names.iter().for_each(|name| drop(scenario_files::load(name).expect("built in")));
    }

    #[test]
    fn the_drills_of_the_focus_come_early() {
        let Queues { near, others } = Queues::new(&BTreeSet::from(["src/api/v2/response.rs"]));
        let mut first = near.iter().chain(others.iter().take(10));
        assert!(first.any(|starter| starter.plan.exercises == ["budgets::http_reads"]));
        assert_eq!(near.len() + others.len(), built_in().1.len());
    }
}
