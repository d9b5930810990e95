//! The file of a campaign's part: what it runs, and the results so far.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use etched::mutants::Mutant;
use serde::{Deserialize, Serialize};
use sim_world::rng::label_hash;

use super::CampaignOptions;
use crate::build_info::Build;
use crate::runner::summary::Summary;
use crate::{files, scenario_files};

/// A part of a campaign.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Part {
    /// Results of different commits are not summed up.
    pub commit: String,
    /// Covers the code and the scenarios' texts, committed or not.
    #[serde(default)]
    hash: u64,
    #[serde(default)]
    pub mutant: Option<String>,
    scenarios: Vec<String>,
    seeds: RangeInclusive<u64>,
    /// Which part it is, and the number of parts.
    pub part: (u64, u64),
    /// Batches that have run.
    batches: u64,
    /// Seeds of the next batch that have run.
    #[serde(default)]
    begun: u64,
    /// Results by scenario.
    pub summaries: BTreeMap<String, Summary>,
    pub failures: Vec<Failure>,
}

/// A seed that failed unexpectedly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failure {
    pub scenario: String,
    pub seed: u64,
    pub code: i32,
    pub checker: String,
    pub message: String,
    /// The file of the minimal plan, in the campaign's folder. Only the first failure of a check has one.
    pub shrunk: Option<String>,
}

impl Part {
    /// Continues the part whose file is in `folder`, or begins it.
    pub fn open(
        folder: &Path,
        build: &Build,
        mutant: Option<Mutant>,
        options: &CampaignOptions,
    ) -> Result<Part, String> {
        let (number, parts) = options.part;
        let path = path(folder, options.part);
        let known = path.exists().then(|| read(&path)).transpose()?;
        let scenarios = match (&known, options.scenarios.is_empty()) {
            (_, false) => options.scenarios.clone(),
            (Some(known), true) => known.scenarios.clone(),
            (None, true) => scenario_files::all()?.into_iter().map(|file| file.name).collect(),
        };
        let mut inputs = build.source_hash.clone();
        for scenario in &scenarios {
            let file = scenario_files::find(scenario)?;
            file.read()?;
            inputs += &file.text;
        }
        let new = Part {
            commit: build.commit.clone(),
            hash: label_hash(&inputs),
            mutant: mutant.map(|mutant| mutant.id().to_owned()),
            scenarios,
            seeds: options.seeds.clone(),
            part: (number, parts),
            batches: 0,
            begun: 0,
            summaries: BTreeMap::new(),
            failures: Vec::new(),
        };
        let others = if folder.is_dir() { read_all(folder)? } else { Vec::new() };
        match others.iter().find_map(|other| new.difference(other)) {
            None => Ok(known.unwrap_or(new)),
            Some(difference) => Err(format!(
                "{} has a campaign with {difference}; go on with the same, or give another folder",
                folder.display()
            )),
        }
    }

    /// What keeps the results of a saved part from counting for this one.
    fn difference(&self, saved: &Part) -> Option<String> {
        let (is_own, Part { commit, mutant, seeds, scenarios, .. }) = (self.part == saved.part, saved);
        let differences = [
            (self.commit != *commit, format!("commit {commit}")),
            (
                self.mutant != *mutant,
                mutant.as_ref().map_or("no mutant".to_owned(), |id| format!("--mutant {id}")),
            ),
            (is_own && self.seeds != *seeds, format!("--seeds {}..{}", seeds.start(), seeds.end())),
            (is_own && self.scenarios != *scenarios, format!("the scenarios {}", scenarios.join(" "))),
            (is_own && self.hash != saved.hash, "code or scenario files that have changed since".to_owned()),
        ];
        differences.into_iter().find_map(|(differs, text)| differs.then_some(text))
    }

    /// The name of the file for a seed's minimal plan.
    pub fn plan_name(&self, scenario: &str, seed: u64) -> String {
        let name = scenario_files::short_name(scenario);
        match self.scenarios.iter().filter(|other| scenario_files::short_name(other) == name).count() {
            1 => format!("{name}-{seed}.json"),
            _ => format!("{name}-{:08x}-{seed}.json", label_hash(scenario) as u32),
        }
    }

    /// Counts the first seed of the next batch as done.
    pub fn advance(&mut self, size: u64) {
        match self.next_batch(size) {
            Some((_, seeds)) if seeds.start() < seeds.end() => self.begun += 1,
            _ => (self.batches, self.begun) = (self.batches + 1, 0),
        }
    }

    /// The scenario and the remaining seeds of the next batch; `None` at the end.
    pub fn next_batch(&self, size: u64) -> Option<(String, RangeInclusive<u64>)> {
        let (number, parts) = self.part;
        let batch = self.batches.checked_mul(parts)?.checked_add(number)?;
        let scenarios = self.scenarios.len() as u64;
        let first = (batch / scenarios).checked_mul(size)?.checked_add(*self.seeds.start())?;
        let last = first.saturating_add(size - 1).min(*self.seeds.end());
        let scenario = self.scenarios.get((batch % scenarios) as usize)?;
        (first <= last).then(|| (scenario.clone(), first + self.begun..=last))
    }

    pub fn seeds_done(&self) -> u64 {
        self.summaries.values().map(|summary| summary.seeds).sum()
    }

    /// Replaces the part's file as a whole.
    pub fn write(&self, folder: &Path) -> Result<(), String> {
        let content = serde_json::to_string(self).map_err(|error| error.to_string())?;
        files::replace(&path(folder, self.part), &content)
    }
}

fn path(folder: &Path, (number, parts): (u64, u64)) -> PathBuf {
    folder.join(format!("part-{number}-of-{parts}.json"))
}

fn read(path: &Path) -> Result<Part, String> {
    let text =
        std::fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    serde_json::from_str(&text)
        .map_err(|error| format!("{} is not a part of a campaign: {error}", path.display()))
}

/// All parts in the folder.
pub(super) fn read_all(folder: &Path) -> Result<Vec<Part>, String> {
    let files = scenario_files::files_in(folder, "json")?;
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    files
        .iter()
        .filter(|path| name(path).starts_with("part-") && name(path).contains("-of-"))
        .map(|path| read(path))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(number: u64, parts: u64) -> Part {
        Part {
            commit: "c".into(),
            hash: 0,
            mutant: None,
            begun: 0,
            scenarios: vec!["calm".into(), "leases".into(), "members".into()],
            seeds: 10..=119,
            part: (number, parts),
            batches: 0,
            summaries: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    #[test]
    fn parts_run_every_seed_once() {
        for parts in [1, 2, 3, 5, 20] {
            let mut found = Vec::new();
            for number in 0..parts {
                let mut part = part(number, parts);
                while let Some((scenario, seeds)) = part.next_batch(50) {
                    found.push((scenario, *seeds.start()));
                    part.advance(50);
                }
            }
            found.sort();
            let all = ["calm", "leases", "members"].into_iter();
            let all: Vec<_> =
                all.flat_map(|name| (10..=119).map(move |seed| (name.to_owned(), seed))).collect();
            assert_eq!(found, all, "{parts} parts");
        }
    }

    #[test]
    fn a_part_goes_on_where_it_stopped() {
        let folder = std::env::temp_dir().join(format!("campaign-{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder");
        let options = |scenarios: &[&str]| CampaignOptions {
            scenarios: scenarios.iter().map(|name| (*name).to_owned()).collect(),
            seeds: 0..=99,
            part: (0, 1),
            limit: None,
        };
        let open = |commit: &str, scenarios: &[&str]| {
            let build = Build { version: None, commit: commit.to_owned(), source_hash: String::new() };
            Part::open(&folder, &build, None, &options(scenarios))
        };
        let mut part = open("c", &["calm"]).expect("new");
        (0..53).for_each(|_| part.advance(50));
        part.write(&folder).expect("written");
        let part = open("c", &[]).expect("continued");
        assert_eq!(part.next_batch(50), Some(("calm".to_owned(), 53..=99)));
        for (commit, scenarios) in [("d", &["calm"][..]), ("c", &["leases"]), ("c", &["clam"])] {
            assert!(open(commit, scenarios).is_err(), "{commit} {scenarios:?}");
        }
        assert_eq!(read_all(&folder).expect("readable").len(), 1);
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
