//! The runs that reached something new. Each is one file, named by its content and never changed, so the corpora of
//! several machines merge by sharing a directory or by copying one into another.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sim_world::coverage::read_moments;
use sim_world::rng::{RandomStream, label_hash};

use super::reach::Reach;
use super::weighted::weighted;
use crate::runner::entry::Entry;
use crate::runner::executed::Executed;
use crate::runner::features::Feature;
use crate::scenario_files;

/// A run's file.
#[derive(Debug, Serialize, Deserialize)]
pub struct Saved {
    pub run: Entry,
    /// The features that were new.
    pub features: Vec<Feature>,
    pub cost: u64,
    #[serde(default)]
    pub executed: Executed,
    /// When it has executed the blocks in focus, and those for which it has set a record, in ms.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moments: BTreeMap<usize, u64>,
    #[serde(default)]
    pub probes: BTreeSet<String>,
    /// Whether the search controls its faults. Those of drills, scripts and runbooks follow from the seed.
    #[serde(default)]
    pub is_steerable: bool,
}

#[derive(Debug)]
struct Parent {
    saved: Saved,
    /// The number of runs that were made from it.
    children: u64,
}

#[derive(Debug)]
pub struct Corpus {
    pub reach: Reach,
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
    pub fn open(folder: &Path, reach: Reach) -> Result<Corpus, String> {
        std::fs::create_dir_all(folder)
            .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let mut corpus = Corpus {
            reach,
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
        for path in scenario_files::files_in(&self.folder, "json")? {
            if !self.files.insert(path.clone()) {
                continue;
            }
            // Another machine may just have retired it.
            let Ok(text) = std::fs::read(&path) else { continue };
            match serde_json::from_slice::<Saved>(&text) {
                Ok(saved) if saved.run.is_of_this_build() => {
                    self.reach.add(&saved.executed, saved.cost, saved.is_steerable);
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
        self.reach.probes.extend(saved.probes.iter().cloned());
        saved.features.iter().for_each(|Feature(id, _)| _ = self.hits.entry(*id).or_insert(1));
        self.parents.entry(saved.run.scenario.clone()).or_default().push(Parent { saved, children: 0 });
    }

    /// Counts what a run has reached, and keeps it if any of that is new. Returns whether it was kept.
    pub fn add(&mut self, mut saved: Saved, moments: &str) -> Result<bool, String> {
        let records = self.reach.add(&saved.executed, saved.cost, saved.is_steerable);
        saved
            .features
            .retain(|Feature(id, _)| *self.hits.entry(*id).and_modify(|hits| *hits += 1).or_insert(1) == 1);
        if saved.features.is_empty() && records.is_empty() {
            return Ok(false);
        }
        let moments = read_moments(moments);
        let moment = |block: &usize| Some((*block, *moments.get(*block).filter(|at_ms| **at_ms > 0)?));
        saved.moments = records.iter().chain(&self.reach.focus).filter_map(moment).collect();

        let text = serde_json::to_string(&saved).map_err(|error| error.to_string())?;
        let path = self.folder.join(format!(
            "{}-{:016x}.json",
            scenario_files::short_name(&saved.run.scenario),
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

    /// A run of an allowed scenario that has executed `block`: preferably often, at a known time, at little cost, and with few children.
    pub fn choose_for(
        &mut self,
        block: usize,
        is_allowed: impl Fn(&Entry) -> bool,
        random: &mut RandomStream,
    ) -> Option<&Saved> {
        let all = self.parents.values_mut().flatten();
        let mut parents: Vec<_> =
            all.filter(|it| it.saved.executed.count(block) > 0 && is_allowed(&it.saved.run)).collect();
        let promise = |Parent { saved, children }: &Parent| {
            let yield_per_cost = saved.executed.count(block) as f64 / saved.cost.max(1) as f64;
            let control = if saved.moments.contains_key(&block) { 4.0 } else { 1.0 };
            yield_per_cost.sqrt() / (2 + children) as f64 * if saved.is_steerable { control } else { 0.25 }
        };
        let parent =
            parents.swap_remove(weighted(&parents.iter().map(|it| promise(it)).collect::<Vec<_>>(), random)?);
        parent.children += 1;
        Some(&parent.saved)
    }

    /// The runs of this build.
    pub fn runs(&self) -> impl Iterator<Item = &Saved> {
        self.parents.values().flatten().map(|parent| &parent.saved)
    }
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
        let open = || Corpus::open(&folder, Reach::new(Vec::new(), BTreeSet::new())).expect("opened");
        let (mut own, mut other) = (open(), open());
        let run = |seed, feature| Saved {
            run: Entry::draw("calm", seed, None).expect("a scenario"),
            features: vec![feature],
            cost: 5,
            executed: Executed::default(),
            moments: BTreeMap::new(),
            probes: BTreeSet::new(),
            is_steerable: true,
        };
        assert_eq!(own.add(run(1, Feature(1, 100)), ""), Ok(true));
        for _ in 0..99 {
            assert_eq!(own.add(run(2, Feature(1, 200)), ""), Ok(false));
        }
        assert_eq!(other.add(run(3, Feature(2, 300)), ""), Ok(true));
        let mut older = run(4, Feature(3, 400));
        older.run.build = None;
        assert_eq!(other.add(older, ""), Ok(true));
        std::fs::write(folder.join("notes.json"), "{}").expect("written");

        own.merge().expect("readable");
        assert_eq!(own.to_string(), "corpus of 2 with 2 features, and 1 of other builds");
        let chosen = own.choose("calm", &mut RandomStream::new(1, "test", 0, 0, 0));
        assert_eq!(chosen.map(|(run, at_ms)| (run.seed, at_ms)), Some((3, 300)));
        assert_eq!(own.take_outdated("calm").map(|(_, run)| run.seed), Some(4));
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
