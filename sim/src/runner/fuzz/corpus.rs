//! The runs that reached something new. Each is one file, named by its content and never changed, so the corpora of
//! several machines merge by sharing a directory or by copying one into another.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sim_world::rng::{RandomStream, label_hash};

use crate::build_info::Build;
use crate::runner::entry::Entry;
use crate::runner::features::Feature;
use crate::scenario_files;

/// A run's file.
#[derive(Debug, Serialize, Deserialize)]
struct Saved {
    run: Entry,
    /// The features that were new.
    features: Vec<Feature>,
    cost: u64,
}

#[derive(Debug)]
struct Parent {
    saved: Saved,
    /// The number of runs that were made from it.
    children: u64,
}

#[derive(Debug)]
pub struct Corpus {
    folder: PathBuf,
    /// The files that were read or written.
    files: BTreeSet<PathBuf>,
    /// By scenario.
    parents: BTreeMap<String, Vec<Parent>>,
    /// The number of runs that have reached each feature, since this process began.
    hits: BTreeMap<u32, u64>,
    /// Runs of other builds, which may reach other features in this one.
    outdated: Vec<(PathBuf, Entry)>,
}

impl Corpus {
    pub fn open(folder: &Path) -> Result<Corpus, String> {
        std::fs::create_dir_all(folder)
            .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let mut corpus = Corpus {
            folder: folder.to_owned(),
            files: BTreeSet::new(),
            parents: BTreeMap::new(),
            hits: BTreeMap::new(),
            outdated: Vec::new(),
        };
        corpus.merge().map(|()| corpus)
    }

    /// Reads the files that are new in the directory.
    pub fn merge(&mut self) -> Result<(), String> {
        let current = Build::current().source_hash;
        for path in scenario_files::files_in(&self.folder, "json")? {
            if !self.files.insert(path.clone()) {
                continue;
            }
            // Another machine may just have retired it.
            let Ok(text) = std::fs::read(&path) else { continue };
            match serde_json::from_slice::<Saved>(&text) {
                Ok(saved) if saved.run.build.as_ref().is_some_and(|build| build.source_hash == current) => {
                    self.keep(saved)
                }
                Ok(saved) => self.outdated.push((path, saved.run)),
                Err(error) => {
                    eprintln!("warning: ignoring {}, which is no run of a corpus: {error}", path.display())
                }
            }
        }
        Ok(())
    }

    fn keep(&mut self, saved: Saved) {
        saved.features.iter().for_each(|Feature(id, _)| _ = self.hits.entry(*id).or_insert(1));
        self.parents.entry(saved.run.scenario.clone()).or_default().push(Parent { saved, children: 0 });
    }

    /// Counts the features of a run, and keeps it if one is new. Returns whether it was kept.
    pub fn add(&mut self, run: &Entry, mut features: Vec<Feature>, cost: u64) -> Result<bool, String> {
        features
            .retain(|Feature(id, _)| *self.hits.entry(*id).and_modify(|hits| *hits += 1).or_insert(1) == 1);
        if features.is_empty() {
            return Ok(false);
        }
        let saved = Saved { run: run.clone(), features, cost };
        let text = serde_json::to_string(&saved).map_err(|error| error.to_string())?;
        let path = self.folder.join(format!(
            "{}-{:016x}.json",
            scenario_files::short_name(&run.scenario),
            label_hash(&text)
        ));
        crate::files::replace(&path, text)?;
        self.files.insert(path);
        self.keep(saved);
        Ok(true)
    }

    /// A run of `scenario` that another build has saved, with its file.
    pub fn take_outdated(&mut self, scenario: &str) -> Option<(PathBuf, Entry)> {
        let position = self.outdated.iter().position(|(_, run)| run.scenario == scenario)?;
        Some(self.outdated.swap_remove(position))
    }

    /// A run of `scenario`, and the time of one of its features. Rare features, cheap runs and runs with few children
    /// are preferred.
    pub fn choose(&mut self, scenario: &str, random: &mut RandomStream) -> Option<(&Entry, u64)> {
        let parents = self.parents.get_mut(scenario)?;
        let rarity = |Feature(id, _): &Feature| 1.0 / (self.hits[id] as f64).powi(2);
        let promise = |parent: &Parent| {
            let rarity: f64 = parent.saved.features.iter().map(rarity).sum();
            rarity.sqrt() / (parent.saved.cost.max(1) * (2 + parent.children)) as f64
        };
        let chosen = weighted(&parents.iter().map(promise).collect::<Vec<_>>(), random)?;
        let parent = &mut parents[chosen];
        parent.children += 1;
        let features = &parent.saved.features;
        let Feature(_, at_ms) = features[weighted(&features.iter().map(rarity).collect::<Vec<_>>(), random)?];
        Some((&parent.saved.run, at_ms.into()))
    }
}

/// A position, with a chance in proportion to its weight.
fn weighted(weights: &[f64], random: &mut RandomStream) -> Option<usize> {
    let mut left = weights.iter().sum::<f64>() * random.word() as f64 / u64::MAX as f64;
    let last = weights.len().checked_sub(1)?;
    let found = weights.iter().position(|weight| {
        left -= weight;
        left < 0.0
    });
    Some(found.unwrap_or(last))
}

impl fmt::Display for Corpus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs: usize = self.parents.values().map(Vec::len).sum();
        write!(f, "corpus of {runs} with {} features", self.hits.len())?;
        match self.outdated.len() {
            0 => Ok(()),
            outdated => write!(f, ", and {outdated} of other builds"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corpora_keep_what_is_new_merge_and_prefer_the_rare() {
        let folder = std::env::temp_dir().join(format!("corpus-{}", std::process::id()));
        let (mut own, mut other) =
            (Corpus::open(&folder).expect("created"), Corpus::open(&folder).expect("opened"));
        let run = |seed| Entry::draw("calm", seed, None).expect("a scenario");
        assert_eq!(own.add(&run(1), vec![Feature(1, 100)], 5), Ok(true));
        for _ in 0..99 {
            assert_eq!(own.add(&run(2), vec![Feature(1, 200)], 5), Ok(false));
        }
        assert_eq!(other.add(&run(3), vec![Feature(2, 300)], 5), Ok(true));
        let older = Entry { build: None, ..run(4) };
        assert_eq!(other.add(&older, vec![Feature(3, 400)], 5), Ok(true));
        std::fs::write(folder.join("notes.json"), "{}").expect("written");

        own.merge().expect("readable");
        assert_eq!(own.to_string(), "corpus of 2 with 2 features, and 1 of other builds");
        let chosen = own.choose("calm", &mut RandomStream::new(1, "test", 0, 0, 0));
        assert_eq!(chosen.map(|(run, at_ms)| (run.seed, at_ms)), Some((3, 300)));
        assert_eq!(own.take_outdated("calm").map(|(_, run)| run.seed), Some(4));
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
