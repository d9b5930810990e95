//! `cargo sim corpus`: runs the plans in `scenarios/corpus/`, each of which once found a bug. `cargo sim
//! promote` adds a plan.
//!
//! A plan outlasts a seed: a seed means another run after every change of its random choices.

use std::path::{Path, PathBuf};

use etched::mutants::Mutant;
use serde::{Deserialize, Serialize};

use super::process::SeedProcess;
use super::verdict::{GOOD, INVARIANT};
use crate::scenario::files;
use crate::scenario::plan::Plan;

/// A plan with its context, as in `plan.json` of a failure's folder.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    /// The bug in a sentence.
    pub about: String,
    pub scenario: String,
    /// Seed of all choices that the plan leaves open.
    pub seed: u64,
    /// The mutant that has the same bug.
    #[serde(default)]
    pub mutant: Option<String>,
    pub plan: Plan,
}

impl Entry {
    /// The mutant that the entry names.
    pub fn mutant(&self) -> Result<Option<Mutant>, String> {
        let Some(id) = &self.mutant else { return Ok(None) };
        let found = Mutant::find(id);
        found.map(Some).ok_or_else(|| format!("Etched has no mutant {id:?} any more"))
    }

    /// Writes the entry to a file that [`read`] accepts.
    pub fn write(&self, path: &Path) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).map_err(|error| error.to_string())?;
        std::fs::write(path, text + "\n").map_err(|error| format!("cannot write {}: {error}", path.display()))
    }
}

/// Reads one entry.
pub fn read(path: &Path) -> Result<Entry, String> {
    let shown = path.display();
    let text = std::fs::read_to_string(path).map_err(|error| format!("cannot read {shown}: {error}"))?;
    serde_json::from_str(&text).map_err(|error| format!("{shown}: {error}"))
}

/// Starts a process that runs the entry in the file `path`.
pub fn start(entry: &Entry, path: &Path, mutant: Option<Mutant>) -> Result<SeedProcess, String> {
    SeedProcess::start(&entry.scenario, entry.seed, mutant, &["--plan", &path.display().to_string()])
}

/// Copies the plan of a file into the corpus. The plan must fail with its mutant, and only with it, or fail
/// without a mutant if the file names none.
pub fn promote(path: &Path, about: Option<String>) -> Result<i32, String> {
    let mut entry = read(path)?;
    let mutant = entry.mutant()?;
    let verdict = start(&entry, path, mutant)?.wait()?;
    if verdict.is_good() {
        let condition = mutant.map_or(String::new(), |mutant| format!(" with the mutant {}", mutant.id()));
        return Err(format!("{} does not fail{condition}, so it proves nothing", path.display()));
    }
    if mutant.is_some() && !start(&entry, path, None)?.wait()?.is_good() {
        return Err(format!(
            "{} also fails without its mutant: remove \"mutant\" from the file if it shows a bug of Etched",
            path.display()
        ));
    }
    entry.about = about.unwrap_or(entry.about);
    let promoted = free_path(&files::folder().join("corpus"), &entry_name(&entry, &verdict.checker));
    entry.write(&promoted)?;
    println!("{}: {}\nwritten to {}", verdict.checker, entry.about, promoted.display());
    Ok(GOOD)
}

/// The mutant's name, or that of the violated invariant and the scenario: `no-stale-read-partitions`.
fn entry_name(entry: &Entry, invariant: &str) -> String {
    let invariant = invariant.rsplit(':').next().unwrap_or(invariant);
    entry.mutant.clone().unwrap_or_else(|| format!("{invariant}-{}", entry.scenario))
}

/// The path of a new entry. A number follows the name if it is taken.
fn free_path(folder: &Path, name: &str) -> PathBuf {
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    let mut paths = std::iter::once(name.to_string()).chain(numbered).map(|name| folder.join(name + ".json"));
    paths.find(|path| !path.exists()).unwrap_or_default()
}

/// The files of the entries in `folder` and its subfolders, sorted.
fn entries_below(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let failed = |error: std::io::Error| format!("cannot read {}: {error}", folder.display());
    let mut paths = files::files_in(folder, "json")?;
    for child in std::fs::read_dir(folder).map_err(failed)? {
        let child = child.map_err(failed)?.path();
        if child.is_dir() {
            paths.extend(entries_below(&child)?);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Runs all entries, which must succeed. With a mutant, runs the entries of its bug, which must fail.
pub fn run(mutant: Option<Mutant>) -> Result<i32, String> {
    let mut worst = GOOD;
    let (mut expected, mut unexpected) = (0, 0);
    for path in entries_below(&files::folder().join("corpus"))? {
        let entry = read(&path)?;
        if mutant.is_some_and(|mutant| entry.mutant.as_deref() != Some(mutant.id())) {
            continue;
        }
        let verdict = start(&entry, &path, mutant)?.wait()?;
        let outcome = match verdict.is_good() {
            true => "good".to_string(),
            false => format!("{}: {}", verdict.checker, verdict.message),
        };
        println!("{:30} {outcome}", path.file_stem().unwrap_or_default().to_string_lossy());
        if verdict.is_good() == mutant.is_none() {
            expected += 1;
        } else {
            unexpected += 1;
            println!("  cargo sim replay {} --trace", path.display());
            worst = worst.max(verdict.code.max(INVARIANT));
        }
    }
    println!("corpus: {expected} as expected, {unexpected} not");
    Ok(worst)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_is_valid_and_names_a_scenario_and_a_mutant_that_exist() {
        for path in entries_below(&files::folder().join("corpus")).expect("a folder") {
            let entry = read(&path).expect("valid");
            files::load(&entry.scenario).expect("its scenario");
            entry.mutant().expect("its mutant");
        }
    }
}
