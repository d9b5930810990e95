//! The file of a campaign's part: what it runs, and the results so far.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::CampaignOptions;
use crate::runner::summary::Summary;
use crate::scenario_files;

/// A part of a campaign.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Part {
    /// Results of different commits are not summed up.
    pub commit: String,
    scenarios: Vec<String>,
    seeds: RangeInclusive<u64>,
    /// Which part it is, and the number of parts.
    pub part: (u64, u64),
    /// Batches that have run.
    pub batches: u64,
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
    pub fn open(folder: &Path, commit: &str, options: &CampaignOptions) -> Result<Part, String> {
        let (number, parts) = options.part;
        let path = path(folder, options.part);
        let known = path.exists().then(|| read(&path)).transpose()?;
        let scenarios = match (&known, options.scenarios.is_empty()) {
            (_, false) => options.scenarios.clone(),
            (Some(known), true) => known.scenarios.clone(),
            (None, true) => scenario_files::all()?.into_iter().map(|file| file.name).collect(),
        };
        for scenario in &scenarios {
            scenario_files::load(scenario)?;
        }
        let new = Part {
            commit: commit.to_owned(),
            scenarios,
            seeds: options.seeds.clone(),
            part: (number, parts),
            batches: 0,
            summaries: BTreeMap::new(),
            failures: Vec::new(),
        };
        match known {
            None => Ok(new),
            Some(known) if known.settings() == new.settings() => Ok(known),
            Some(known) => Err(format!(
                "{} belongs to a campaign of commit {} with other seeds or scenarios; go on with the same, or give \
                 another folder",
                path.display(),
                known.commit
            )),
        }
    }

    fn settings(&self) -> (&str, &[String], &RangeInclusive<u64>) {
        (&self.commit, &self.scenarios, &self.seeds)
    }

    /// The scenario and the seeds of the next batch; `None` at the end.
    pub fn next_batch(&self, size: u64) -> Option<(String, RangeInclusive<u64>)> {
        let (number, parts) = self.part;
        let batch = self.batches.checked_mul(parts)?.checked_add(number)?;
        let scenarios = self.scenarios.len() as u64;
        let first = (batch / scenarios).checked_mul(size)?.checked_add(*self.seeds.start())?;
        let last = first.saturating_add(size - 1).min(*self.seeds.end());
        let scenario = self.scenarios.get((batch % scenarios) as usize)?;
        (first <= last).then(|| (scenario.clone(), first..=last))
    }

    pub fn seeds_done(&self) -> u64 {
        self.summaries.values().map(|summary| summary.seeds).sum()
    }

    /// Replaces the part's file as a whole.
    pub fn write(&self, folder: &Path) -> Result<(), String> {
        let content = serde_json::to_string(self).map_err(|error| error.to_string())?;
        replace(&path(folder, self.part), &content)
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
    files.iter().filter(|path| name(path).starts_with("part-")).map(|path| read(path)).collect()
}

/// Writes a file under another name first, so that a reader never sees a half.
pub(super) fn replace(path: &Path, content: &str) -> Result<(), String> {
    let next = path.with_extension("next");
    let written = std::fs::write(&next, content).and_then(|()| std::fs::rename(&next, path));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(number: u64, parts: u64) -> Part {
        Part {
            commit: "c".into(),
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
                    found.extend(seeds.map(|seed| (scenario.clone(), seed)));
                    part.batches += 1;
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
        let mut part = Part::open(&folder, "c", &options(&["calm"])).expect("new");
        part.batches = 1;
        part.write(&folder).expect("written");
        let part = Part::open(&folder, "c", &options(&[])).expect("continued");
        assert_eq!(part.next_batch(50), Some(("calm".to_owned(), 50..=99)));
        for (commit, scenarios) in [("d", &["calm"][..]), ("c", &["leases"]), ("c", &["clam"])] {
            assert!(Part::open(&folder, commit, &options(scenarios)).is_err(), "{commit} {scenarios:?}");
        }
        assert_eq!(read_all(&folder).expect("readable").len(), 1);
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
